/**
 * Parses the import format `{"KEY": "VALUE", …}`. The whole document is validated in memory first,
 * so that nothing is imported from an unrelated JSON file.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { IMPORT_LINE_BYTES_MAX } from "../../../base/limits.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import { printable, toBytes } from "../../bytes_text.ts";
import { describeJsonFault } from "../../../base/text/json_fault.ts";
import { findRoundedNumber } from "../../../base/text/json_source.ts";
import { isJsonObject, type JsonObject } from "../../format/json.ts";
import { LINE_END } from "../../terminal.ts";
import { checkSizes, decodeBytesField, type ImportedItem } from "./key_line.ts";

export interface KeyMap {
  readonly items: readonly ImportedItem[];
  /** Size of the document. */
  readonly bytes: number;
}

const SPACE = 0x20;

/** Recognizes a line of `raft export` by its field names, even if the line is not valid JSON. */
const LINE_FIELD = /"(?:key|value)"\s*:/;

/** A suggested command that imports a nested JSON document, with each value's path as its key. */
const FLATTEN = `jq -c 'paths(type != "object" and type != "array") as $p | ` +
  `{key: ($p | join("/")), value: (getpath($p) | tostring)}' FILE | raft import`;

const SHOWN_NUMBER_LENGTH_MAX = 60;

/** Replaces the commands with other advice if jq would round a number in the document. */
function jqAdvice(source: string, commands: readonly string[]): readonly string[] {
  const rounded = findRoundedNumber(source);
  if (rounded === undefined) return commands;
  const { text, line } = rounded;
  const example = text.length > SHOWN_NUMBER_LENGTH_MAX ? "" : `: "${text}"`;
  return [
    `put the long number on line ${line} in quotes, so that no digit is lost${example}`,
    "do the same for all numbers with more than 15 digits, then import the file again",
  ];
}

function parseMap(text: string): JsonObject {
  try {
    return JSON.parse(text);
  } catch (cause) {
    if (/^\s*\{[^{}]*"key"\s*:/.test(text)) throw multilineError(text);
    throw new UsageError(`Cannot import the document: ${describeJsonFault(text, cause)}`, {
      why: ["nothing was imported"],
      fix: [
        'use one object, {"KEY": "VALUE", …}, or one {"key": "KEY", "value": "VALUE"} per line',
      ],
      cause,
    });
  }
}

function multilineError(source: string): UsageError {
  return new UsageError("Cannot import raft export records that span several lines", {
    fix: jqAdvice(source, ["put each record on one line: jq -c . FILE | raft import"]),
  });
}

function parseMapEntry(
  name: string,
  { document, source }: { readonly document: JsonObject; readonly source: string },
): ImportedItem {
  const value = document[name];
  const shown = `"${printable(toBytes(name.toWellFormed()))}"`;
  if (typeof value !== "string") {
    const what = isJsonObject(value!)
      ? "an object"
      : Array.isArray(value)
      ? "a list"
      : "a number, boolean or null";
    throw new UsageError(`Cannot import ${shown}: its value is ${what}, expected a string`, {
      why: ["nothing was imported"],
      fix: jqAdvice(source, [
        "to keep each value as JSON: jq 'map_values(tostring)' FILE | raft import",
        `to create one key per path, such as app/url: ${FLATTEN}`,
      ]),
    });
  }
  try {
    const texts = { key: name, value };
    const [key, bytes] = ["key", "value"].map((field) =>
      decodeBytesField(texts, { field, encoding: "" })
    );
    const item = { key: key!, value: bytes! };
    checkSizes(item);
    return { ...item, ttlMs: null, etcdLease: null, hadLease: false, hadFlags: false };
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    throw new UsageError(`Cannot import ${shown.slice(0, 80)}: ${cause.message}`, {
      why: ["nothing was imported"],
      fix: ["fix or remove that key, then run the import again"],
      cause,
    });
  }
}

function decodeKeyMap(bytes: Uint8Array): KeyMap {
  const text = toText(bytes);
  if (text === null) {
    throw new UsageError("Cannot import text that is not UTF-8", {
      fix: [
        "convert it from its encoding, for example: iconv -f WINDOWS-1252 -t UTF-8 FILE | " +
        "raft import",
      ],
    });
  }
  const document = parseMap(text);
  if ("key" in document && "value" in document) throw multilineError(text);
  if (Array.isArray(document["items"]) && "more" in document) {
    throw new UsageError("Cannot import the output of raft ls", {
      fix: ["raft export | raft import"],
    });
  }
  return {
    items: Object.keys(document).map((name) => parseMapEntry(name, { document, source: text })),
    bytes: bytes.length,
  };
}

/** True if the line looks like a line of `raft export`, even a malformed one. */
function looksLikeExportLine(line: Uint8Array): boolean {
  const text = new TextDecoder().decode(line);
  if (text.trim() === "") return true;
  try {
    const document: JsonObject = JSON.parse(text);
    return "key" in document || "value" in document;
  } catch {
    return LINE_FIELD.test(text);
  }
}

/**
 * Reads the input as a key map, unless its first line looks like a line of `raft export`. In that
 * case `map` is null, and the returned iterable yields the whole input again.
 *
 * @throws {UsageError} If the input is in neither format, or the key map is too large.
 */
export async function readKeyMap(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ readonly map: KeyMap | null; readonly chunks: AsyncIterable<Uint8Array> }> {
  const rest = chunks[Symbol.asyncIterator]();
  const buffered: Uint8Array[] = [];
  const again = (async function* (): AsyncGenerator<Uint8Array, void> {
    yield* buffered;
    yield* { [Symbol.asyncIterator]: () => rest };
  })();
  let [count, isMap, hasBegun] = [0, false, false];
  for (;;) {
    const { value: chunk, done } = await rest.next();
    const start = done || hasBegun ? 0 : chunk.findIndex((byte: number) => byte > SPACE);
    hasBegun ||= start >= 0;
    const lineEnd = done ? 0 : start < 0 ? -1 : chunk.indexOf(LINE_END, start);
    if (!isMap && lineEnd >= 0) {
      const line = joinBytes(done ? buffered : [...buffered, chunk.subarray(0, lineEnd)]);
      isMap = !looksLikeExportLine(line);
      if (!isMap) {
        if (!done) buffered.push(chunk);
        return { map: null, chunks: again };
      }
    }
    if (done) return { map: decodeKeyMap(joinBytes(buffered)), chunks: again };
    buffered.push(chunk);
    count += chunk.length;
    if (count <= IMPORT_LINE_BYTES_MAX) continue;
    if (!isMap) return { map: null, chunks: again };
    throw new UsageError(
      `Cannot import a single JSON document larger than ${IMPORT_LINE_BYTES_MAX} bytes`,
      {
        fix: [
          "put numbers with more than 15 digits in quotes first, because jq rounds them",
          "convert it to one key per line: jq -c 'to_entries[]' FILE | raft import",
        ],
      },
    );
  }
}
