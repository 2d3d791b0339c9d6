/**
 * The output of `consul kv export` and `etcdctl get -w json`: one JSON document with all keys in a
 * list, often on one line. It is taken apart as it comes, so that it may be larger than memory.
 *
 * @module
 */
import { joinBytes } from "../../../../base/bytes.ts";
import { UsageError } from "../../../../core/config/usage_error.ts";
import { IMPORT_FRAME_BYTES_MAX, IMPORT_LINE_BYTES_MAX } from "../../../../base/limits.ts";
import { findRoundedNumber } from "../../json_source.ts";
import { isJsonObject, type Json, type JsonObject } from "../../format/json.ts";
import { bytesOf, checkSizes, type ImportedItem, parseObject } from "./key_line.ts";

/** An element of the list, or null where the document is wrong from here on. */
export interface ListElement {
  readonly bytes: Uint8Array | null;
  /** The bytes up to its end, of the whole input. */
  readonly endBytes: number;
}

const [QUOTE, BACKSLASH] = [0x22, 0x5c];
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];
const SPACE = 0x20;

/** What a document of etcd's has around its keys. */
const ETCD_FIELDS: ReadonlySet<string> = new Set(["header", "kvs", "count", "more"]);

/** Takes documents apart, at any cut of their bytes. */
class ListScanner {
  /** The document at hand, with one empty object in place of all elements of its list. */
  #frame = "";
  /** How the first document opens: those behind it are of the same kind. */
  #opening = "";
  #depth = 0;
  #isInText = false;
  #isEscaped = false;
  /** The depth at which the element at hand began, or -1 between them. */
  #elementDepth = -1;

  /** Whether nothing is open: the input may end. */
  get isBetweenDocuments(): boolean {
    return this.#frame === "";
  }

  /** Whether an element is at hand. */
  get isInElement(): boolean {
    return this.#elementDepth >= 0;
  }

  /** Takes the next byte; false where the document cannot be one of those that are read here. */
  take(byte: number): boolean {
    if (this.#isInText) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === BACKSLASH) this.#isEscaped = true;
      else if (byte === QUOTE) this.#isInText = false;
      return this.isInElement || this.#keep(byte);
    }
    if (byte <= SPACE) return true;
    if (byte === QUOTE) this.#isInText = true;
    if (byte === OPEN_OBJECT && !this.isInElement && /(\[|\[\{\},)$/.test(this.#frame)) {
      this.#frame = this.#frame.replace(/\{\},$/, "");
      this.#elementDepth = this.#depth;
    }
    if (byte === OPEN_OBJECT || byte === OPEN_LIST) this.#depth += 1;
    if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) this.#depth -= 1;
    if (this.isInElement) {
      if (this.#depth > this.#elementDepth) return true;
      this.#elementDepth = -1;
      this.#frame += "{}";
      return true;
    }
    if (!this.#keep(byte)) return false;
    if (this.#depth > 0) return true;
    const isList = isListOfKeys(this.#frame);
    this.#frame = "";
    return isList;
  }

  #keep(byte: number): boolean {
    this.#frame += String.fromCharCode(byte);
    this.#opening ||= this.#frame;
    return this.#frame.startsWith(this.#opening) && this.#frame.length <= IMPORT_FRAME_BYTES_MAX;
  }
}

/** Whether what was around the elements is a whole document of one of the two kinds. */
function isListOfKeys(frame: string): boolean {
  let document: Json;
  try {
    document = JSON.parse(frame) as Json;
  } catch {
    return false;
  }
  if (!isJsonObject(document)) return isList(document);
  // One without any key has no list. A line of raft export has none either, and is not passed over.
  return Object.keys(document).every((field) => ETCD_FIELDS.has(field)) &&
    isList(document["kvs"] ?? []);
}

function isList(elements: Json): boolean {
  return Array.isArray(elements) && (elements.length === 0 || isJsonObject(elements[0]));
}

/**
 * The elements of the lists in one or more documents.
 *
 * @param pieces The bytes, cut at any place.
 */
export async function* splitList(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<ListElement, void> {
  const scanner = new ListScanner();
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  let before = 0;
  for await (const piece of pieces) {
    let start = 0;
    for (let at = 0; at < piece.length; at += 1) {
      const wasInElement = scanner.isInElement;
      if (!scanner.take(piece[at]!)) return yield { bytes: null, endBytes: before + at };
      if (scanner.isInElement === wasInElement) continue;
      if (!wasInElement) start = at;
      else {
        const bytes = joinBytes([...held, piece.subarray(start, at + 1)]);
        yield { bytes, endBytes: before + at + 1 };
        held = [];
        heldBytes = 0;
      }
    }
    before += piece.length;
    if (!scanner.isInElement) continue;
    held.push(piece.subarray(start));
    heldBytes += piece.length - start;
    if (heldBytes > IMPORT_LINE_BYTES_MAX) return yield { bytes: null, endBytes: before };
  }
  if (!scanner.isBetweenDocuments) yield { bytes: null, endBytes: before };
}

/**
 * Reads a key of `consul kv export`, or of its HTTP API, which writes the names with capitals.
 *
 * @throws {UsageError} That says what is wrong with it.
 */
export function parseConsulKey(text: string): ImportedItem {
  const named = Object.entries(parseObject(text)).map((
    [name, value],
  ) => [name.toLowerCase(), value]);
  const document = Object.fromEntries(named) as JsonObject;
  const flags = document["flags"];
  // A list of our own lines would have text where consul has base64, and much text is also that.
  if (flags === undefined) {
    // Report a long number first, because the jq command below would round it.
    if (findRoundedNumber(text) !== undefined) {
      bytesOf(document, { field: "key", encoding: "", source: text });
      bytesOf(document, { field: "value", encoding: "", source: text });
    }
    throw new UsageError(
      'it has no "flags" field, which a Consul export always has; if the list holds raft ' +
        'export records, convert it to lines: jq -c ".[]"',
    );
  }
  const key = bytesOf(document, { field: "key", encoding: "", source: text });
  const value = base64Of(document, { field: "value", source: text });
  checkSizes({ key, value });
  const hadLease = (document["session"] ?? null) !== null;
  return { key, value, ttlMs: null, etcdLease: null, hadLease, hadFlags: flags !== 0 };
}

/**
 * Reads a key of `etcdctl get -w json`, or of etcd's JSON gateway.
 *
 * @throws {UsageError} That says what is wrong with it.
 */
export function parseEtcdKey(text: string): ImportedItem {
  const document = parseObject(text);
  const key = base64Of(document, { field: "key", source: text });
  const value = base64Of(document, { field: "value", source: text });
  checkSizes({ key, value });
  const hadLease = Number(document["lease"] ?? 0) !== 0;
  return { key, value, ttlMs: null, etcdLease: null, hadLease, hadFlags: false };
}

/** Both leave out what is empty, or write null. */
function base64Of(
  document: JsonObject,
  { field, source }: { readonly field: string; readonly source: string },
): Uint8Array {
  const text = document[field] ?? "";
  return bytesOf({ [field]: text, encoding: "base64" }, { field, encoding: "encoding", source });
}
