/**
 * Checks a whole CSV file, and saves its rows in a temporary file. The import loads only that copy,
 * so it can read a pipe, and a later change of the file has no effect.
 *
 * @module
 */
import { toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { withProgress } from "../../output/progress_bar.ts";
import { splitLines } from "../../terminal.ts";
import { type CsvOptions, CsvReader, type CsvRow } from "./csv_reader.ts";
import { fieldText, INFERRED_TYPES, printsBack, resemblesNumber } from "./csv_values.ts";
import { decodeText } from "./decode_text.ts";
import { readUnchanged } from "./read_unchanged.ts";

/** One batch becomes one `INSERT`. These values keep it within the limits of a request. */
const BATCH_FIELDS = 4_000;
const BATCH_LENGTH = 512 * 1024;
/** These first rows decide whether the user probably expects a numeric column. */
const SAMPLE_ROWS = 20;

export interface CsvSource extends CsvOptions {
  readonly file: string;
  readonly encoding?: string | undefined;
  readonly signal: AbortSignal;
}

export interface CheckedCsv {
  readonly reader: CsvReader;
  /** The column types for a new table. */
  readonly types: readonly string[];
  /** Explains each of these types that is TEXT although its column has numbers. */
  readonly typeWarnings: readonly string[];
  readonly rowCount: number;
  readonly batches: AsyncIterable<CsvRow[]>;
}

export async function checkCsv(
  context: CommandContext,
  source: CsvSource,
  copyPath: string,
): Promise<CheckedCsv> {
  const { files } = await context.runtime();
  const reader = new CsvReader(source);
  const copy = await files.open(copyPath, "create");
  const candidates: (readonly string[])[] = [];
  const hasNumbers: boolean[] = [];
  const textReasons: string[] = [];
  const batch: CsvRow[] = [];
  let [rowCount, batchLength, position] = [0, 0, 0];
  const saveBatch = (): void => {
    const bytes = toBytes(`${JSON.stringify(batch.splice(0))}\n`);
    copy.write([bytes], position);
    position += bytes.length;
    batchLength = 0;
  };
  const addRow = (row: CsvRow): void => {
    row.fields.forEach((field, at) => {
      if (!field) return;
      const text = fieldText(field);
      batchLength += text.length;
      if (rowCount < SAMPLE_ROWS) hasNumbers[at] ||= resemblesNumber(text);
      if (candidates[at]?.length === 0) return;
      candidates[at] = (candidates[at] ?? INFERRED_TYPES).filter((type) => printsBack(field, type));
      // A leading zero marks an identifier, such as a postal code.
      if (candidates[at].length > 0 || /^0\d+$/.test(text)) return;
      textReasons[at] = `line ${row.line}: the column "${reader.names[at]}" is TEXT, to keep ` +
        `"${text.slice(0, 40)}" unchanged`;
    });
    rowCount += 1;
    batch.push(row);
    if (batch.length * row.fields.length >= BATCH_FIELDS || batchLength > BATCH_LENGTH) saveBatch();
  };
  await withProgress(context, "checking", async (progress) => {
    async function* track(chunks: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
      const size = await files.size(source.file).catch(() => null);
      let done = 0;
      for await (const chunk of chunks) {
        source.signal.throwIfAborted();
        yield chunk;
        done += chunk.length;
        progress(done, size || done);
      }
    }
    await readUnchanged(context, { file: source.file }, (chunks) => {
      const texts = decodeText(track(chunks), source.encoding);
      return reader.read(texts, addRow).finally(() => texts.return());
    });
    if (batch.length > 0) saveBatch();
  }).finally(() => copy.close());
  const types = reader.names.map((_, at) => candidates[at]?.[0] ?? "TEXT");
  const typeWarnings = textReasons.filter((_, at) => hasNumbers[at]);
  const batches = readBatches(context.host.files.chunks(copyPath));
  return { reader, types, typeWarnings, rowCount, batches };
}

async function* readBatches(chunks: AsyncIterable<Uint8Array>): AsyncIterable<CsvRow[]> {
  for await (const line of splitLines(chunks)) yield JSON.parse(new TextDecoder().decode(line));
}
