/**
 * Detects the format of the input of `raft import`, and splits the input into records.
 *
 * The formats are the lines of `raft export`, a Consul export, an etcd export, and a JSON object
 * that maps keys to values. The text is UTF-8, or UTF-16 with a byte order mark.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { HAS_NUL } from "../../../base/text/decode_text.ts";
import { IMPORT_HELD_BYTES_MAX } from "../../../base/limits.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import { INTEGER_MAX } from "../../../base/types.ts";
import { markedToUtf8 } from "../../decode_chunks.ts";
import {
  type ListElement,
  parseConsulKey,
  parseEtcdKey,
  splitJsonArray,
} from "./foreign_export.ts";
import { type ImportedItem, parseKeyLine } from "./key_line.ts";
import { type KeyMap, readKeyMap } from "./key_map.ts";
import { MAGIC_BYTES, refuseBinary, refuseNonJson } from "../snapshot/wrong_format.ts";
import { numberLines } from "./number_lines.ts";

/** One line of the input, or one key of a JSON document. */
export interface ImportRecord {
  readonly number: number;
  /** Byte offset of the record's end, for the progress bar. */
  readonly endBytes: number;
  /** Throws a {@linkcode UsageError} if the record is invalid. */
  readonly parse: () => ImportedItem;
}

export interface ImportFile {
  /** The word that messages use for one record. */
  readonly recordNoun: "line" | "key";
  readonly records: AsyncIterable<ImportRecord>;
  /** The revision in the header of an etcd export. */
  readonly revision?: number | undefined;
}

/** The starts of input that cannot be decoded, for an error that names the cause. */
const UTF_32_MARK = /^(?:\xff\xfe\0\0|\0\0\xfe\xff)/;
const EARLY_NUL = /^[^]?\0/;

/** Format detection stops reading after this many bytes. */
const HEAD_BYTES = 1024;

/** Patterns for the start of the input. `UNDECIDED` matches if more input is needed. */
const CONSUL = /^\s*\[/;
const ETCD = /^\s*\{\s*"(header|kvs|count|more)"(?!\s*:\s*")/;
const ETCD_REVISION = /"header"\s*:\s*\{[^}]*"revision"\s*:\s*"?(\d+)["\s,}]/;
const UNDECIDED = /^\s*(\{\s*("[^"]*("\s*(:\s*)?)?)?)?$/;

export interface ImportOptions {
  /** True to accept an etcd export in which no key has a value. */
  readonly allowEmpty: boolean;
  /** Called after the last record, if an etcd export declares that it lacks keys. */
  readonly onIncomplete?: () => void;
}

/**
 * Detects the format of the input, and returns its records. Throws a `UsageError` if the input is
 * not in a supported format.
 */
export async function openImport(
  chunks: AsyncIterable<Uint8Array>,
  { allowEmpty, onIncomplete }: ImportOptions,
): Promise<ImportFile> {
  const { head: start, all } = await peekHead(chunks, (head) => head.length >= MAGIC_BYTES);
  refuseBinary(start);
  if (UTF_32_MARK.test(start)) {
    throw new UsageError("Cannot import UTF-32 text", {
      fix: ["iconv -f UTF-32 -t UTF-8 FILE | raft import"],
    });
  }
  if (EARLY_NUL.test(start)) {
    throw new UsageError(`Cannot import input that ${HAS_NUL}`, { fix: ["save it in UTF-8"] });
  }
  const text = markedToUtf8(all, notTextError);
  const { head, all: records } = await peekHead(text, (head) => !UNDECIDED.test(head));
  if (CONSUL.test(head)) {
    return {
      recordNoun: "key",
      records: recordsFromJsonList(splitJsonArray(records), parseConsulKey),
    };
  }
  if (ETCD.test(head)) {
    const { head: opening, all: list } = await peekHead(records, (head) => head.includes('"kvs"'));
    const digits = ETCD_REVISION.exec(opening)?.[1];
    const revision = digits === undefined ? undefined : Math.min(Number(digits), INTEGER_MAX);
    const keys = recordsFromJsonList(splitJsonArray(list, onIncomplete), parseEtcdKey);
    return {
      recordNoun: "key",
      records: allowEmpty ? keys : await rejectKeysOnlyExport(keys),
      revision,
    };
  }
  refuseNonJson(head);
  const { chunks: again, map } = await readKeyMap(records);
  if (map === null) return { recordNoun: "line", records: recordsFromLines(again) };
  return { recordNoun: "key", records: recordsFromKeyMap(map) };
}

/**
 * Rejects an etcd export in which no key has a value. It probably comes from `--keys-only`, and
 * would store empty values.
 */
async function rejectKeysOnlyExport(
  records: AsyncGenerator<ImportRecord, void>,
): Promise<AsyncIterable<ImportRecord>> {
  const held: ImportRecord[] = [];
  let heldBytes = 0;
  while (heldBytes <= IMPORT_HELD_BYTES_MAX) {
    const { value: record, done } = await records.next();
    if (done && held.length === 0) return records;
    if (done) break;
    const isGood = isValidRecord(record);
    // Drop the empty records before an invalid one, because they may also come from `--keys-only`.
    if (!isGood) held.length = 0;
    held.push(record);
    heldBytes = record.endBytes;
    if (isGood && record.parse().value.length === 0) continue;
    return (async function* () {
      yield* held;
      yield* records;
    })();
  }
  const keys = held.length === 1
    ? "the only key has no value"
    : `none of the first ${held.length} keys has a value`;
  throw new UsageError("Cannot import a list of keys without their values", {
    why: [`${keys}, as in the output of etcdctl get --keys-only`],
    fix: [
      'export the values too: etcdctl get --prefix "" -w json',
      "if the values really are empty: raft import --yes",
    ],
  });
}

function isValidRecord({ parse }: ImportRecord): boolean {
  try {
    parse();
    return true;
  } catch (error) {
    if (error instanceof UsageError) return false;
    throw error;
  }
}

/**
 * Reads until `isEnough` accepts the head, or `HEAD_BYTES` have been read. `all` still yields the
 * whole input.
 */
async function peekHead(
  chunks: AsyncIterable<Uint8Array>,
  isEnough: (head: string) => boolean,
): Promise<{ readonly head: string; readonly all: AsyncIterable<Uint8Array> }> {
  const rest = chunks[Symbol.asyncIterator]();
  const buffered: Uint8Array[] = [];
  let head = "";
  while (!isEnough(head) && head.length < HEAD_BYTES) {
    const { value, done } = await rest.next();
    if (done) break;
    buffered.push(value);
    head += String.fromCharCode(...value.subarray(0, HEAD_BYTES));
  }
  const all = async function* (): AsyncGenerator<Uint8Array, void> {
    yield* buffered;
    yield* { [Symbol.asyncIterator]: () => rest };
  };
  return { head, all: all() };
}

function notTextError(reason: string): UsageError {
  return new UsageError(`the rest of the input ${reason}; the file may be truncated`);
}

async function* recordsFromLines(
  chunks: AsyncIterable<Uint8Array>,
): AsyncGenerator<ImportRecord, void> {
  for await (const { number, text, fault, endBytes } of numberLines(chunks)) {
    const parse = (): ImportedItem => {
      if (fault !== null) throw new UsageError(fault);
      return parseKeyLine(text);
    };
    yield { number, endBytes, parse };
  }
}

async function* recordsFromKeyMap({ items, bytes }: KeyMap): AsyncGenerator<ImportRecord, void> {
  for (const [at, item] of items.entries()) {
    yield { number: at + 1, endBytes: bytes * (at + 1) / items.length, parse: () => item };
  }
}

async function* recordsFromJsonList(
  elements: AsyncIterable<ListElement>,
  parse: (text: string) => ImportedItem,
): AsyncGenerator<ImportRecord, void> {
  let number = 0;
  for await (const { bytes, endBytes } of elements) {
    number += 1;
    const read = (): ImportedItem => {
      if (bytes === null) {
        throw new UsageError(
          "the list of keys is incomplete or malformed at this point; the file may be truncated",
        );
      }
      const text = toText(bytes);
      if (text === null) throw new UsageError("it is not UTF-8");
      return parse(text);
    };
    yield { number, endBytes, parse: read };
  }
}
