/**
 * Parses the output of `consul kv export` and `etcdctl get -w json`. Both are a single JSON
 * document with an array of all keys, often on one line. The parser is streaming, so the document
 * may be larger than memory.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { IMPORT_FRAME_BYTES_MAX, IMPORT_LINE_BYTES_MAX } from "../../../base/limits.ts";
import { findRoundedNumber } from "../../../base/text/json_source.ts";
import { isJsonObject, type Json, type JsonObject } from "../../format/json.ts";
import { checkSizes, decodeBytesField, type ImportedItem, parseObject } from "./key_line.ts";

/** `bytes` is null if the document is malformed or truncated at this point. */
export interface ListElement {
  readonly bytes: Uint8Array | null;
  /** Offset of the element's end from the start of the input. */
  readonly endBytes: number;
}

const [QUOTE, BACKSLASH] = [0x22, 0x5c];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];
const SPACE = 0x20;

const ETCD_FIELDS: ReadonlySet<string> = new Set(["header", "kvs", "count", "more"]);

/** Scans JSON documents byte by byte, to find where each array element starts and ends. */
class ListScanner {
  /** The text of the current document so far, with all array elements replaced by a single `{}`. */
  #documentSkeleton = "";
  /** The first character of the input, `[` or `{`. Every document must start with it. */
  #firstCharacter = "";
  #depth = 0;
  #isInString = false;
  #isEscaped = false;
  /** Nesting depth at which the current element started, or -1 outside an element. */
  #elementDepth = -1;
  /** The number of elements in the current document so far. */
  #elementCount = 0;
  /** The number of keys after the last document. Null unless that has `"more": true`. */
  #remainingKeyCount: number | null = null;
  #hasMissingPage = false;

  /** True if an etcd export has `"more": true`, and no document with the remaining keys follows. */
  get isIncomplete(): boolean {
    return this.#hasMissingPage || this.#remainingKeyCount !== null;
  }

  get isBetweenDocuments(): boolean {
    return this.#documentSkeleton === "";
  }

  get isInElement(): boolean {
    return this.#elementDepth >= 0;
  }

  /** Consumes the next byte. Returns false if the input cannot be a Consul or etcd export. */
  consumeByte(byte: number): boolean {
    if (this.#isInString) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === BACKSLASH) this.#isEscaped = true;
      else if (byte === QUOTE) this.#isInString = false;
      return this.isInElement || this.#appendToSkeleton(byte);
    }
    if (byte <= SPACE) return true;
    if (byte === QUOTE) this.#isInString = true;
    if (byte === OPEN_OBJECT && !this.isInElement && /(\[|\[\{\},)$/.test(this.#documentSkeleton)) {
      this.#documentSkeleton = this.#documentSkeleton.replace(/\{\},$/, "");
      this.#elementDepth = this.#depth;
    }
    if (byte === OPEN_OBJECT || byte === OPEN_LIST) this.#depth += 1;
    if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) this.#depth -= 1;
    if (this.isInElement) {
      if (this.#depth > this.#elementDepth) return true;
      this.#elementDepth = -1;
      this.#documentSkeleton += "{}";
      this.#elementCount += 1;
      return true;
    }
    if (!this.#appendToSkeleton(byte)) return false;
    if (this.#depth > 0) return true;
    const isList = isListOfKeys(this.#documentSkeleton);
    if (isList) this.#endPage(JSON.parse(this.#documentSkeleton));
    this.#documentSkeleton = "";
    return isList;
  }

  /** etcd's `count` includes the keys of all later pages. */
  #endPage({ count = 0, more }: JsonObject): void {
    const expectedCount = this.#remainingKeyCount;
    if (expectedCount !== null && Number(count) !== expectedCount) this.#hasMissingPage = true;
    this.#remainingKeyCount = more === true ? Number(count) - this.#elementCount : null;
    this.#elementCount = 0;
  }

  #appendToSkeleton(byte: number): boolean {
    this.#documentSkeleton += String.fromCharCode(byte);
    this.#firstCharacter ||= this.#documentSkeleton;
    return this.#documentSkeleton.startsWith(this.#firstCharacter) &&
      this.#documentSkeleton.length <= IMPORT_FRAME_BYTES_MAX;
  }
}

/** True if `frame` has the structure of a Consul or etcd export. */
function isListOfKeys(frame: string): boolean {
  let document: Json;
  try {
    document = JSON.parse(frame) as Json;
  } catch {
    return false;
  }
  if (!isJsonObject(document)) return isObjectArray(document);
  // An empty etcd export and a line of `raft export` both lack `kvs`. Check the field names, so
  // that such a line is not silently skipped.
  return Object.keys(document).every((field) => ETCD_FIELDS.has(field)) &&
    isObjectArray(document["kvs"] ?? []);
}

function isObjectArray(elements: Json): boolean {
  return Array.isArray(elements) && (elements.length === 0 || isJsonObject(elements[0]));
}

/** Yields the array elements of one or more concatenated documents. */
export async function* splitJsonArray(
  chunks: AsyncIterable<Uint8Array>,
  onIncomplete?: () => void,
): AsyncGenerator<ListElement, void> {
  const scanner = new ListScanner();
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  let before = 0;
  for await (const chunk of chunks) {
    let start = 0;
    for (let at = 0; at < chunk.length; at += 1) {
      const wasInElement = scanner.isInElement;
      if (!scanner.consumeByte(chunk[at]!)) return yield { bytes: null, endBytes: before + at };
      if (scanner.isInElement === wasInElement) continue;
      if (!wasInElement) start = at;
      else {
        const bytes = joinBytes([...held, chunk.subarray(start, at + 1)]);
        yield { bytes, endBytes: before + at + 1 };
        held = [];
        heldBytes = 0;
      }
    }
    before += chunk.length;
    if (!scanner.isInElement) continue;
    held.push(chunk.subarray(start));
    heldBytes += chunk.length - start;
    if (heldBytes > IMPORT_LINE_BYTES_MAX) return yield { bytes: null, endBytes: before };
  }
  if (!scanner.isBetweenDocuments) yield { bytes: null, endBytes: before };
  if (scanner.isIncomplete) onIncomplete?.();
}

/**
 * Parses one key from `consul kv export` or from Consul's HTTP API, which capitalizes the field
 * names. Throws a `UsageError` if the key is invalid.
 */
export function parseConsulKey(text: string): ImportedItem {
  const named = Object.entries(parseObject(text)).map((
    [name, value],
  ) => [name.toLowerCase(), value]);
  const document = Object.fromEntries(named) as JsonObject;
  const flags = document["flags"];
  // Require `flags`, so that the plain text values of `raft export` records are not decoded as
  // base64.
  if (flags === undefined) {
    // Report a long number first, because the jq command below would round it.
    if (findRoundedNumber(text) !== undefined) {
      decodeBytesField(document, { field: "key", encoding: "", source: text });
      decodeBytesField(document, { field: "value", encoding: "", source: text });
    }
    throw new UsageError(
      'it has no "flags" field, which a Consul export always has; if the list holds raft ' +
        'export records, convert it to lines: jq -c ".[]"',
    );
  }
  const key = decodeBytesField(document, { field: "key", encoding: "", source: text });
  const value = decodeBase64Field(document, { field: "value", source: text });
  checkSizes({ key, value });
  const hadLease = (document["session"] ?? null) !== null;
  return { key, value, ttlMs: null, etcdLease: null, hadLease, hadFlags: flags !== 0 };
}

/**
 * Parses one key from `etcdctl get -w json` or etcd's JSON gateway. Throws a `UsageError` if it is
 * invalid.
 */
export function parseEtcdKey(text: string): ImportedItem {
  const document = parseObject(text);
  const key = decodeBase64Field(document, { field: "key", source: text });
  const value = decodeBase64Field(document, { field: "value", source: text });
  checkSizes({ key, value });
  const hasUnknownTtl = Number(document["lease"] ?? 0) !== 0;
  return {
    key,
    value,
    ttlMs: null,
    etcdLease: null,
    hadLease: false,
    hasUnknownTtl,
    hadFlags: false,
  };
}

/** etcd and Consul write an empty value as a missing or null field. */
function decodeBase64Field(
  document: JsonObject,
  { field, source }: { readonly field: string; readonly source: string },
): Uint8Array {
  const text = document[field] ?? "";
  return decodeBytesField({ [field]: text, encoding: "base64" }, {
    field,
    encoding: "encoding",
    source,
  });
}
