/**
 * Encodes JSON whose long strings are escaped only as fast as the client reads them. Escaping can
 * make a value six times as large, which for one large value is more than a small node has free.
 *
 * @module
 */
import { fromByteString, toByteString } from "../../../base/text/byte_string.ts";
import type { BodyPart, LazyChunk } from "../http/calls.ts";

const LONG_STRING_LENGTH = 4 * 1024;
const CHUNK_BYTES = 64 * 1024;

/** The size of each UTF-8 byte inside a JSON string. */
const ESCAPED_SIZES = Uint8Array.from(
  { length: 256 },
  (_, byte) => JSON.stringify(String.fromCharCode(byte)).length - '""'.length,
);

const encoder = new TextEncoder();

/** Returns the text of `JSON.stringify` in parts. The value must be plain data. */
export function jsonParts(value: unknown): BodyPart[] {
  if (!hasLongString(value)) return [JSON.stringify(value)];
  if (typeof value === "string") return ['"', ...escapedChunks(encoder.encode(value)), '"'];
  if (Array.isArray(value)) return ["[", ...withCommas(value.map(jsonParts)), "]"];
  const fields = Object.entries(value as object)
    .filter(([, field]) => field !== undefined)
    .map(([name, field]) => [`${JSON.stringify(name)}:`, ...jsonParts(field)]);
  return ["{", ...withCommas(fields), "}"];
}

function hasLongString(value: unknown): boolean {
  if (typeof value === "string") return value.length > LONG_STRING_LENGTH;
  return typeof value === "object" && value !== null && Object.values(value).some(hasLongString);
}

function withCommas(items: readonly BodyPart[][]): BodyPart[] {
  return items.flatMap((item, at) => at === 0 ? item : [",", ...item]);
}

function* escapedChunks(utf8: Uint8Array): Generator<LazyChunk> {
  for (let start = 0; start < utf8.length; start += CHUNK_BYTES) {
    const bytes = utf8.subarray(start, start + CHUNK_BYTES);
    const length = escapedSize(bytes);
    const encode = () => length === bytes.length ? bytes : escape(bytes);
    yield { length, heldBytes: bytes.length, encode };
  }
}

function escapedSize(bytes: Uint8Array): number {
  let size = 0;
  for (let at = 0; at < bytes.length; at += 1) size += ESCAPED_SIZES[bytes[at]!]!;
  return size;
}

/** JSON escapes only ASCII, so the bytes may start or end within a character. */
function escape(bytes: Uint8Array): Uint8Array {
  return fromByteString(JSON.stringify(toByteString(bytes))).subarray(1, -1);
}
