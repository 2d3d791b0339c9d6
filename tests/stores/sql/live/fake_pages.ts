/** Builds B-tree pages for the tests of hints, without SQLite. */
import { PAGE_BYTES } from "../../../../src/stores/sql/protocol/sql_limits.ts";

/** Returns the leaf page of a table with one row for each number. The number is its only value. */
export function leafOf(numbers: readonly number[]): Uint8Array {
  const page = new Uint8Array(PAGE_BYTES);
  const view = new DataView(page.buffer);
  page[0] = 13;
  view.setUint16(3, numbers.length);
  numbers.forEach((number, at) => {
    const start = PAGE_BYTES - 8 * (at + 1);
    view.setUint16(8 + 2 * at, start);
    // The record has 6 bytes and the rowid 0. Its header has 2 bytes, and announces 32 bits.
    page.set([6, 0, 2, 4], start);
    view.setInt32(start + 4, number);
  });
  return page;
}
