/**
 * CRC-32 (the polynomial of zlib and Ethernet), by the one built-in that Node, Deno and Bun share.
 *
 * @module
 */
// A named import would fail on an unsupported runtime before its version is checked.
import zlib from "node:zlib";

/**
 * The CRC-32 of `bytes`, an unsigned 32-bit integer.
 *
 * @param bytes What to sum up.
 * @param seed The checksum of the bytes before them, to sum up in parts.
 */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return zlib.crc32(bytes, seed) >>> 0;
}

/** Up to so many bytes are summed here sooner than a view of them is made and handed over. */
const SHORT_BYTES_MAX = 128;

/** Eight rows of 256: what a byte adds that is followed by 0 to 7 others. Made when first used. */
let table: Int32Array | null = null;

/** The same of the bytes from `start` up to `end`, which are whole words of 8 bytes. */
export function crc32OfWords(bytes: Uint8Array, start: number, end: number, seed = 0): number {
  if (end - start > SHORT_BYTES_MAX) return crc32(bytes.subarray(start, end), seed);
  const rows = table ??= makeTable();
  let sum = ~seed;
  for (let at = start; at < end; at += 8) {
    sum = rows[1792 + ((sum ^ bytes[at]!) & 255)]! ^
      rows[1536 + (((sum >>> 8) ^ bytes[at + 1]!) & 255)]! ^
      rows[1280 + (((sum >>> 16) ^ bytes[at + 2]!) & 255)]! ^
      rows[1024 + ((sum >>> 24) ^ bytes[at + 3]!)]! ^
      rows[768 + bytes[at + 4]!]! ^ rows[512 + bytes[at + 5]!]! ^
      rows[256 + bytes[at + 6]!]! ^ rows[bytes[at + 7]!]!;
  }
  return ~sum >>> 0;
}

function makeTable(): Int32Array {
  const rows = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte += 1) {
    let sum = byte;
    for (let bit = 0; bit < 8; bit += 1) sum = (sum >>> 1) ^ (sum & 1 ? 0xedb88320 : 0);
    rows[byte] = sum;
  }
  for (let at = 256; at < rows.length; at += 1) {
    rows[at] = (rows[at - 256]! >>> 8) ^ rows[rows[at - 256]! & 255]!;
  }
  return rows;
}
