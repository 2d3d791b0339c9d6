/**
 * The layout and the checksum of SQLite's write-ahead log (WAL), as described in
 * https://sqlite.org/fileformat.html#the_write_ahead_log. A _frame_ is one page with its header.
 *
 * @module
 */
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
export const FRAME_BYTES: number = FRAME_HEADER_BYTES + PAGE_BYTES;
/** The WAL's header and each frame's header end with a checksum of two big-endian words. */
export const CHECKSUM_BYTES = 8;
/** A frame's checksum covers its page, and this many bytes at the start of its header. */
export const COVERED_HEADER_BYTES = 8;

/** Returns the index of a frame's header among the WAL's blocks. `frame` counts from 0. */
export function headerBlockOf(frame: number): number {
  return 2 * frame + 1;
}

/** The blocks of the page check are the WAL's header, and the header and the page of each frame. */
export function walBlockAt(position: number): { index: number; start: number; length: number } {
  if (position < WAL_HEADER_BYTES) return { index: 0, start: 0, length: WAL_HEADER_BYTES };
  const frame = Math.floor((position - WAL_HEADER_BYTES) / FRAME_BYTES);
  const index = headerBlockOf(frame);
  const start = WAL_HEADER_BYTES + frame * FRAME_BYTES;
  const pageStart = start + FRAME_HEADER_BYTES;
  if (position < pageStart) return { index, start, length: FRAME_HEADER_BYTES };
  return { index: index + 1, start: pageStart, length: PAGE_BYTES };
}

export type WalChecksum = readonly [first: number, second: number];

/**
 * Continues a checksum over `bytes`, which must be aligned to 4 bytes. SQLite reads the words in
 * the byte order of the machine that has created the WAL, which is always this machine.
 */
export function walChecksum(bytes: Uint8Array, previous: WalChecksum = [0, 0]): WalChecksum {
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);
  let first = previous[0] | 0;
  let second = previous[1] | 0;
  for (let at = 0; at < words.length; at += 2) {
    first = (first + words[at]! + second) | 0;
    second = (second + words[at + 1]! + first) | 0;
  }
  return [first >>> 0, second >>> 0];
}
