/**
 * The first pass of a CSV import. It validates the whole file and infers the column types, before
 * any row is sent to the cluster.
 *
 * It also saves the parsed rows in a temporary file, from which the second pass (import_csv.ts)
 * inserts them. Reading the input again would not work for a pipe, and a file could have changed
 * since the check.
 *
 * @module
 */
import type { File } from "../../../../base/runtime/runtime.ts";
import {
  type PackedValues,
  packValues,
  unpackValues,
} from "../../../../stores/sql/protocol/packed_values.ts";
import { toBytes } from "../../../bytes_text.ts";
import type { CommandContext } from "../../../command.ts";
import { decodeChunks } from "../../../decode_chunks.ts";
import { withProgress } from "../../../output/progress_bar.ts";
import { splitLines } from "../../../terminal.ts";
import { notTextError } from "./csv_errors.ts";
import { type CsvField, fieldText } from "./csv_fields.ts";
import { type CsvOptions, CsvReader, type CsvRow } from "./csv_reader.ts";
import { InferredType } from "./csv_types.ts";
import { readUnchanged } from "../read_unchanged.ts";

/** One batch becomes one `INSERT`. These values keep it within the limits of a request. */
const BATCH_FIELDS = 4_000;
const BATCH_LENGTH = 512 * 1024;

export interface CsvSource extends CsvOptions {
  readonly file: string;
  readonly encoding?: string | undefined;
  readonly detectTypes?: boolean;
  readonly signal: AbortSignal;
}

export interface CheckedCsv {
  /** The finished reader, which has the column names and the warnings. */
  readonly reader: CsvReader;
  /** The column types for a new table, by position. A file without rows has none. */
  readonly types: readonly InferredType[];
  readonly rowCount: number;
  readonly batches: AsyncIterable<CsvRow[]>;
}

/** Parses a whole CSV file, infers its column types, and copies its rows to `copyPath`. */
export async function checkCsv(
  context: CommandContext,
  source: CsvSource,
  copyPath: string,
): Promise<CheckedCsv> {
  const { files } = await context.runtime();
  const reader = new CsvReader(source);
  const copy = await files.open(copyPath, "create");
  const writer = new BatchWriter(copy);
  const types: InferredType[] = [];
  const addRow = (row: CsvRow): void => {
    row.fields.forEach((field, at) => {
      types[at] ??= new InferredType(source.detectTypes ?? false, reader.mayGroupWithDots);
      types[at].add(field, row.line);
    });
    writer.add(row);
  };
  try {
    await readText(context, source, (texts) => reader.read(texts, addRow));
    writer.flush();
  } finally {
    await copy.close();
  }
  const batches = readBatches(context.host.files.chunks(copyPath));
  return { reader, types, rowCount: writer.rowCount, batches };
}

/** Passes the decoded file to `read`, and shows the progress. */
async function readText(
  context: CommandContext,
  { file, encoding, signal }: CsvSource,
  read: (texts: AsyncGenerator<string, void>) => Promise<void>,
): Promise<void> {
  const { files } = await context.runtime();
  // The size serves only the progress bar. For a pipe it is null or 0, and the bar uses the bytes
  // read so far.
  const size = await files.size(file).catch(() => null);
  await withProgress(context, "checking", async (progress) => {
    async function* track(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
      let done = 0;
      for await (const chunk of chunks) {
        signal.throwIfAborted();
        yield chunk;
        done += chunk.length;
        progress(done, size || done);
      }
    }
    await readUnchanged(context, { file }, (chunks) => {
      const texts = decodeChunks(track(chunks), { encoding, refuse: notTextError });
      // Ending the generator closes the input, even if `read` has failed before the end.
      return read(texts).finally(() => texts.return());
    });
  });
}

/** All rows have the same number of fields. */
interface SavedBatch {
  readonly lines: readonly number[];
  readonly fields: PackedValues<CsvField>;
}

/** Saves each batch of rows as one line of JSON. */
class BatchWriter {
  rowCount = 0;
  readonly #file: File;
  #position = 0;
  #lines: number[] = [];
  #fields: CsvField[] = [];
  #textLength = 0;

  constructor(file: File) {
    this.#file = file;
  }

  add(row: CsvRow): void {
    this.rowCount += 1;
    this.#lines.push(row.line);
    for (const field of row.fields) {
      this.#fields.push(field);
      this.#textLength += fieldText(field).length;
    }
    if (this.#fields.length >= BATCH_FIELDS || this.#textLength > BATCH_LENGTH) this.flush();
  }

  flush(): void {
    if (this.#lines.length === 0) return;
    const batch: SavedBatch = { lines: this.#lines, fields: packValues(this.#fields) };
    const bytes = toBytes(`${JSON.stringify(batch)}\n`);
    this.#file.write([bytes], this.#position);
    this.#position += bytes.length;
    this.#lines = [];
    this.#fields = [];
    this.#textLength = 0;
  }
}

async function* readBatches(chunks: AsyncIterable<Uint8Array>): AsyncIterable<CsvRow[]> {
  for await (const json of splitLines(chunks)) {
    const batch: SavedBatch = JSON.parse(new TextDecoder().decode(json));
    const fields = unpackValues(batch.fields);
    const width = fields.length / batch.lines.length;
    yield batch.lines.map((line, at) => ({
      line,
      fields: fields.slice(at * width, (at + 1) * width),
    }));
  }
}
