/**
 * Finds the pages whose content a SQLite connection caches across transactions: the schema, the
 * query planner's statistics, and the settings of FTS5 tables. SQLite relies on cookies to notice
 * their changes, but an imported database can have the same cookies, and `ANALYZE` changes none.
 *
 * The layout is that of https://sqlite.org/fileformat2.html. The pages may be malformed.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

const FILE_HEADER_BYTES = 100;
const RESERVED_BYTES_AT = 20;
const INTERIOR_PAGE = 5;
const LEAF_PAGE = 13;
/** Matches the concatenated columns of a row of the schema. */
const CACHED_TABLE = /^tablesqlite_stat1|_config'\(k PRIMARY KEY, v\)/;

const decoder = new TextDecoder();

/** Leaves out the counters and sizes, which ordinary writes change. */
export function schemaPartOf(firstPage: Uint8Array): Uint8Array {
  const ranges = [[0, 24], [40, 60], [FILE_HEADER_BYTES, PAGE_BYTES]];
  return joinBytes(ranges.map(([start, end]) => firstPage.subarray(start, end)));
}

/** The result includes page 1. `read` must return zeros for a page after the end of the file. */
export function findSchemaPages(read: (number: number) => Uint8Array): Set<number> {
  const usableBytes = PAGE_BYTES - read(1)[RESERVED_BYTES_AT]!;
  // A loop over a set also visits the elements that it adds, and each of them only once.
  const [treePages, overflowPages] = [new Set([1]), new Set<number>()];
  for (const number of treePages) {
    if (number === 0) continue;
    const page = read(number);
    const start = number === 1 ? FILE_HEADER_BYTES : 0;
    const isLeaf = page[start] === LEAF_PAGE;
    if (!isLeaf && page[start] !== INTERIOR_PAGE) continue;
    const cellCount = Math.min(new Cursor(page, start + 3).integer(2), PAGE_BYTES / 2);
    const pointers = new Cursor(page, start + 8);
    if (!isLeaf) treePages.add(pointers.integer(4));
    for (let count = 0; count < cellCount; count += 1) {
      const cell = new Cursor(page, pointers.integer(2));
      if (isLeaf) {
        const { record, overflowPage } = readLeafCell(cell, usableBytes);
        treePages.add(rootOfCachedTable(record));
        overflowPages.add(overflowPage);
      } else treePages.add(cell.integer(4));
    }
  }
  for (const number of overflowPages) {
    if (number !== 0) overflowPages.add(new Cursor(read(number), 0).integer(4));
  }
  return new Set([...treePages, ...overflowPages].filter((number) => number !== 0));
}

/** `record` is only the part in the cell. `overflowPage` is 0 if that is the whole record. */
function readLeafCell(
  cell: Cursor,
  usableBytes: number,
): { record: Uint8Array; overflowPage: number } {
  const [length, _rowid] = [cell.varint(), cell.varint()];
  const localMax = usableBytes - 35;
  if (length <= localMax) return { record: cell.bytes(length), overflowPage: 0 };
  const localMin = Math.floor((usableBytes - 12) * 32 / 255) - 23;
  const rest = localMin + (length - localMin) % (usableBytes - 4);
  return { record: cell.bytes(rest <= localMax ? rest : localMin), overflowPage: cell.integer(4) };
}

/** Returns 0 for any other row. The root page follows three text columns. */
function rootOfCachedTable(record: Uint8Array): number {
  const header = new Cursor(record, 0);
  let at = header.varint();
  // Without its zeros, ASCII text is the same in UTF-16 and in UTF-8.
  if (!CACHED_TABLE.test(decoder.decode(record.subarray(at)).replaceAll("\0", ""))) return 0;
  for (let column = 0; column < 3; column += 1) at += (header.varint() - 13) / 2;
  return new Cursor(record, at).integer(Math.min(header.varint(), 4));
}

/** Reads big-endian numbers. Bytes outside the array count as zeros. */
class Cursor {
  readonly #bytes: Uint8Array;
  #at: number;

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes;
    this.#at = at;
  }

  bytes(length: number): Uint8Array {
    return this.#bytes.subarray(this.#at, this.#at += length);
  }

  integer(length: number): number {
    let value = 0;
    for (let left = length; left > 0; left--) value = 256 * value + (this.#bytes[this.#at++] ?? 0);
    return value;
  }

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
