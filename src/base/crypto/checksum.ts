/**
 * CRC-32 with the polynomial of zlib and Ethernet.
 *
 * @module
 */
import { zlib } from "../runtime/lazy_builtins.ts";

type Crc32 = (bytes: Uint8Array, seed: number) => number;

/** Bun's own function is as fast as that of node:zlib, which takes 10 ms to load there. */
let nativeCrc32 = (globalThis as { Bun?: { hash: { crc32: Crc32 } } }).Bun?.hash.crc32;

/** Returns an unsigned integer. `seed` is the checksum of the preceding bytes. */
export function crc32(bytes: Uint8Array, seed = 0): number {
  nativeCrc32 ??= zlib.crc32;
  return nativeCrc32(bytes, seed) >>> 0;
}

/** Up to this length, JavaScript is faster than creating a subarray and calling zlib. */
const SHORT_BYTES_MAX = 128;

/** The slicing-by-8 table. Row N holds the contribution of a byte that N more bytes follow. */
let table: Int32Array | null = null;

/** Building the table takes longer than all the checksums of a short command. */
let callsBeforeTable = 100;

/**
 * Computes the CRC-32 of the bytes from `start` to `end`, with a fast path for short ranges. The
 * length of the range must be a multiple of 8 bytes.
 */
export function crc32OfWords(bytes: Uint8Array, start: number, end: number, seed = 0): number {
  const rows = end - start > SHORT_BYTES_MAX ? null : table ??= makeTableIfWorthwhile();
  if (rows === null) return crc32(bytes.subarray(start, end), seed);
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

function makeTableIfWorthwhile(): Int32Array | null {
  callsBeforeTable -= 1;
  // Loading node:zlib would take longer than building the table.
  return callsBeforeTable > 0 && nativeCrc32 !== undefined ? null : makeCrc32Table();
}

function makeCrc32Table(): Int32Array {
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
