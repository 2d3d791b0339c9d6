/**
 * The layout of SQLite's B-tree pages, from https://sqlite.org/fileformat2.html. A page has a
 * header, an array of offsets, and _cells_. A cell holds the _record_ of a row or an index entry.
 * These helpers accept any bytes, because a page can be malformed.
 *
 * @module
 */
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

/** A page starts with its type. A WITHOUT ROWID table has the types of an index. */
export const INDEX_INTERIOR = 2;
export const TABLE_INTERIOR = 5;
export const INDEX_LEAF = 10;
export const TABLE_LEAF = 13;
// These offsets are relative to the type.
const CELL_COUNT_AT = 3;
export const POINTERS_AT = 8;
export const PAGE_NUMBER_BYTES = 4;
/** Pages are numbered from 1. */
export const NO_PAGE = 0;
const RESERVED_BYTES_AT = 20;

/** Returns the page size without the bytes that the database reserves at the end of every page. */
export function usableBytesOf(firstPage: Uint8Array): number {
  return PAGE_BYTES - firstPage[RESERVED_BYTES_AT]!;
}

/**
 * Returns the number of cells in a B-tree page. A malformed page can claim any count. Each cell
 * needs a two-byte offset, which gives a limit.
 */
export function readCellCount(page: Uint8Array, headerAt: number): number {
  return Math.min(new Cursor(page, headerAt + CELL_COUNT_AT).integer(2), PAGE_BYTES / 2);
}

/**
 * The file format's formula for how much of a record stays in its cell. The rest is in a chain of
 * _overflow pages_, each of which starts with the number of the next.
 */
export function bytesInCell(recordBytes: number, usableBytes: number, pageType: number): number {
  const localMax = pageType === TABLE_LEAF
    ? usableBytes - 35
    : Math.floor((usableBytes - 12) * 64 / 255) - 23;
  if (recordBytes <= localMax) return recordBytes;
  const localMin = Math.floor((usableBytes - 12) * 32 / 255) - 23;
  const rest = localMin + (recordBytes - localMin) % (usableBytes - PAGE_NUMBER_BYTES);
  return rest <= localMax ? rest : localMin;
}

/** Reads big-endian numbers. Bytes outside the array count as zeros. */
export class Cursor {
  readonly #bytes: Uint8Array;
  #at: number;

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes;
    this.#at = at;
  }

  get at(): number {
    return this.#at;
  }

  bytes(length: number): Uint8Array {
    const start = this.#at;
    this.#at += length;
    return this.#bytes.subarray(start, this.#at);
  }

  integer(length: number): number {
    let value = 0;
    for (let left = length; left > 0; left--) value = 256 * value + (this.#bytes[this.#at++] ?? 0);
    return value;
  }

  pageNumber(): number {
    return this.integer(PAGE_NUMBER_BYTES);
  }

  /** Each byte adds seven bits, and its high bit announces another byte. The ninth adds eight. */
  varint(): number {
    let value = 0;
    for (let count = 0; count < 8; count += 1) {
      const byte = this.integer(1);
      value = 128 * value + (byte & 127);
      if (byte < 128) return value;
    }
    return 256 * value + this.integer(1);
  }
}
