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
import {
  bytesInCell,
  Cursor,
  NO_PAGE,
  PAGE_NUMBER_BYTES,
  POINTERS_AT,
  readCellCount,
  TABLE_INTERIOR,
  TABLE_LEAF,
  usableBytesOf,
} from "../pages/btree_page.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

const FILE_HEADER_BYTES = 100;
/**
 * The parts of page 1 that ordinary writes leave unchanged. Counters and sizes lie between them.
 */
const SCHEMA_RANGES = [
  [0, 24], // The file format and the page size
  [40, 60], // From the schema cookie to the text encoding
  [FILE_HEADER_BYTES, PAGE_BYTES], // The root of the schema table
];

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

/** Returns the bytes of page 1 without the counters and sizes, which ordinary writes change. */
export function schemaPartOf(firstPage: Uint8Array): Uint8Array {
  return joinBytes(SCHEMA_RANGES.map(([start, end]) => firstPage.subarray(start, end)));
}

/**
 * Returns the numbers of the pages whose content a connection caches, such as the schema. The
 * result includes page 1. `read` must return zeros for a page after the end of the file.
 */
export function findSchemaPages(read: (number: number) => Uint8Array): Set<number> {
  const usableBytes = usableBytesOf(read(1));
  // A loop over a set also visits the elements that it adds, and each of them only once.
  // The search adds `NO_PAGE` like any other number, and removes it at the end.
  const treePages = new Set([1]);
  const overflowPages = new Set<number>();
  for (const number of treePages) {
    if (number === NO_PAGE) continue;
    const page = read(number);
    const headerAt = number === 1 ? FILE_HEADER_BYTES : 0;
    const isLeaf = page[headerAt] === TABLE_LEAF;
    const isInterior = page[headerAt] === TABLE_INTERIOR;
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

/** `record` is only the part in the cell. A longer record continues on `overflowPage`. */
function readLeafCell(
  cell: Cursor,
  usableBytes: number,
): { record: Uint8Array; overflowPage: number } {
  const recordBytes = cell.varint();
  cell.varint(); // Skips the rowid.
  const localBytes = bytesInCell(recordBytes, usableBytes, TABLE_LEAF);
  const record = cell.bytes(localBytes);
  return { record, overflowPage: localBytes < recordBytes ? cell.pageNumber() : NO_PAGE };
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
