/**
 * The few fields of a SQLite database's first page that the store reads or sets.
 *
 * @module
 */
import { getUint32BigEndian, isSameBytes, putUint32BigEndian } from "../../../base/bytes.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

/** The magic text, followed by the page size. */
const START = Uint8Array.of(...new TextEncoder().encode("SQLite format 3\0"), PAGE_BYTES >> 8, 0);
const JOURNAL_MODE_AT = 18;
const PAYLOAD_FRACTIONS_AT = 21;
const PAGE_COUNT_AT = 28;
const FREE_LIST_AT = 32;
const FREE_PAGES_AT = 36;
/** The root of the schema table follows the file header. */
const SCHEMA_AT = 100;
const EMPTY_LEAF = Uint8Array.of(0x0d, 0, 0, 0, 0);

/** Returns the only page of an empty database in WAL mode. */
export function emptyDatabase(): Uint8Array {
  const page = new Uint8Array(PAGE_BYTES);
  page.set(START);
  setJournalMode(page, "wal");
  page.set([64, 32, 32], PAYLOAD_FRACTIONS_AT);
  putUint32BigEndian(page, PAGE_COUNT_AT, 1);
  page.set([...EMPTY_LEAF, PAGE_BYTES >> 8], SCHEMA_AT);
  return page;
}

/** True if the page starts with the header of a SQLite database. */
export function isFirstPage(page: Uint8Array): boolean {
  return isSameBytes(page.subarray(0, START.length), START);
}

export function hasSchema(firstPage: Uint8Array): boolean {
  return !isSameBytes(firstPage.subarray(SCHEMA_AT, SCHEMA_AT + EMPTY_LEAF.length), EMPTY_LEAF);
}

export function databaseBytes(firstPage: Uint8Array): number {
  return getUint32BigEndian(firstPage, PAGE_COUNT_AT) * PAGE_BYTES;
}

export function freePageCount(firstPage: Uint8Array): number {
  return getUint32BigEndian(firstPage, FREE_PAGES_AT);
}

/** Returns the only page that a database without a schema needs. Its settings are kept. */
export function withoutFreePages(firstPage: Uint8Array): Uint8Array {
  const page = firstPage.slice().fill(0, FREE_LIST_AT, FREE_PAGES_AT + 4);
  putUint32BigEndian(page, PAGE_COUNT_AT, 1);
  return page;
}

export function setJournalMode(firstPage: Uint8Array, mode: "wal" | "rollback"): void {
  firstPage.fill(mode === "wal" ? 2 : 1, JOURNAL_MODE_AT, JOURNAL_MODE_AT + 2);
}
