/**
 * Finds the pages whose content a SQLite connection caches across transactions: the schema, the
 * query planner's statistics, and the settings of FTS5 tables. If one of these pages changes, a
 * follower replaces its connections (follower_database.ts).
 *
 * SQLite normally notices an outdated cache through _cookies_, which are counters in the database.
 * That is not enough here: an imported database can have the same cookies as the one it replaces,
 * and `ANALYZE` can change the statistics without changing a cookie.
 *
 * The search walks the B-tree of the schema table, whose root is page 1. Its rows name the root
 * pages of the other cached tables, which are walked too. The layout is that of
 * https://sqlite.org/fileformat2.html. A malformed page must cause no exception or endless loop.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

const FILE_HEADER_BYTES = 100;
const RESERVED_BYTES_AT = 20;
/**
 * The parts of page 1 that ordinary writes leave unchanged. Counters and sizes lie between them.
 */
const SCHEMA_RANGES = [
  [0, 24], // The file format and the page size
  [40, 60], // From the schema cookie to the text encoding
  [FILE_HEADER_BYTES, PAGE_BYTES], // The root of the schema table
];

// A page of a table starts with its type. The offsets are relative to that byte.
const INTERIOR_PAGE = 5;
const LEAF_PAGE = 13;
const CELL_COUNT_AT = 3;
const POINTERS_AT = 8;
const PAGE_NUMBER_BYTES = 4;
/**
 * Pages are numbered from 1. The search adds this value like any other, and removes it at the end.
 */
const NO_PAGE = 0;

/** In a row of the schema, `type`, `name` and `tbl_name` precede `rootpage`. */
const COLUMNS_BEFORE_ROOT = 3;
/**
 * Recognizes the schema row of a cached table. A record stores its values without separators, so
 * the type `table` and the name `sqlite_stat1` appear as one word. The second alternative is a part
 * of the `CREATE TABLE` text with which FTS5 creates its table of settings. Renaming the table
 * changes the single quotes around its name to double quotes.
 */
const CACHED_TABLE = /^tablesqlite_stat1|_config['"]\(k PRIMARY KEY, v\)/;

const decoder = new TextDecoder();

/** Leaves out the counters and sizes, which ordinary writes change. */
export function schemaPartOf(firstPage: Uint8Array): Uint8Array {
  return joinBytes(SCHEMA_RANGES.map(([start, end]) => firstPage.subarray(start, end)));
}

/** The result includes page 1. `read` must return zeros for a page after the end of the file. */
export function findSchemaPages(read: (number: number) => Uint8Array): Set<number> {
  const usableBytes = PAGE_BYTES - read(1)[RESERVED_BYTES_AT]!;
  // A loop over a set also visits the elements that it adds, and each of them only once.
  const treePages = new Set([1]);
  const overflowPages = new Set<number>();
  for (const number of treePages) {
    if (number === NO_PAGE) continue;
    const page = read(number);
    const headerAt = number === 1 ? FILE_HEADER_BYTES : 0;
    const isLeaf = page[headerAt] === LEAF_PAGE;
    const isInterior = page[headerAt] === INTERIOR_PAGE;
    // Other pages stay in the result, but are not searched. For example, FTS5's settings are a
    // WITHOUT ROWID table, which has the page types of an index.
    if (!isLeaf && !isInterior) continue;
    const cellCount = readCellCount(page, headerAt);
    const pointers = new Cursor(page, headerAt + POINTERS_AT);
    // An interior page names its rightmost child before the offsets of its cells.
    if (isInterior) treePages.add(pointers.pageNumber());
    for (let count = 0; count < cellCount; count += 1) {
      const cell = new Cursor(page, pointers.integer(2));
      if (isInterior) {
        treePages.add(cell.pageNumber());
      } else {
        const { record, overflowPage } = readLeafCell(cell, usableBytes);
        treePages.add(rootOfCachedTable(record));
        overflowPages.add(overflowPage);
      }
    }
  }
  // Each overflow page starts with the number of the next one.
  for (const number of overflowPages) {
    if (number !== NO_PAGE) overflowPages.add(new Cursor(read(number), 0).pageNumber());
  }
  return new Set([...treePages, ...overflowPages].filter((number) => number !== NO_PAGE));
}

/** A malformed page can claim any count. Each cell needs a two-byte offset, which gives a limit. */
function readCellCount(page: Uint8Array, headerAt: number): number {
  return Math.min(new Cursor(page, headerAt + CELL_COUNT_AT).integer(2), PAGE_BYTES / 2);
}

/** `record` is only the part in the cell. A longer record continues on `overflowPage`. */
function readLeafCell(
  cell: Cursor,
  usableBytes: number,
): { record: Uint8Array; overflowPage: number } {
  const recordBytes = cell.varint();
  cell.varint(); // Skips the rowid.
  const localBytes = bytesInCell(recordBytes, usableBytes);
  const record = cell.bytes(localBytes);
  return { record, overflowPage: localBytes < recordBytes ? cell.pageNumber() : NO_PAGE };
}

/** The file format's formula for how much of a record stays in the leaf page of a table. */
function bytesInCell(recordBytes: number, usableBytes: number): number {
  const localMax = usableBytes - 35;
  if (recordBytes <= localMax) return recordBytes;
  const localMin = Math.floor((usableBytes - 12) * 32 / 255) - 23;
  const rest = localMin + (recordBytes - localMin) % (usableBytes - PAGE_NUMBER_BYTES);
  return rest <= localMax ? rest : localMin;
}

/** A _serial type_ encodes the type and size of a value. For text of N bytes, it is 2N + 13. */
function textBytes(serialType: number): number {
  return (serialType - 13) / 2;
}

/**
 * Returns the root page if `record` is the schema row of a cached table, and otherwise `NO_PAGE`. A
 * record has the size of its header, a serial type for each column, and then the values.
 */
function rootOfCachedTable(record: Uint8Array): number {
  const header = new Cursor(record, 0);
  let valueAt = header.varint();
  // The database may use UTF-16. Removing the zero bytes lets the ASCII pattern match that too.
  const values = decoder.decode(record.subarray(valueAt)).replaceAll("\0", "");
  if (!CACHED_TABLE.test(values)) return NO_PAGE;
  for (let column = 0; column < COLUMNS_BEFORE_ROOT; column += 1) {
    valueAt += textBytes(header.varint());
  }
  // The serial types 1 to 4 are integers with that many bytes.
  const rootBytes = Math.min(header.varint(), PAGE_NUMBER_BYTES);
  return new Cursor(record, valueAt).integer(rootBytes);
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
