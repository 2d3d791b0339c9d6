/**
 * The statements with which the stand-in for SQLite changes many pages. The used pages come first
 * in the file, and the free pages follow them. STAMP is the byte that fills each written page.
 *
 * - `UPDATE rows STAMP COUNT OFFSET` overwrites COUNT used pages.
 * - `UPDATE grow STAMP COUNT BYTES LIMIT` uses COUNT more pages, up to LIMIT in all. Only the first
 *   BYTES of each are not zero, as with `zeroblob`.
 * - `UPDATE delete STAMP KEPT` frees all but KEPT pages.
 * - `UPDATE vacuum STAMP` writes all used pages, and removes the free ones.
 */
import { putUint32BigEndian } from "../../src/base/bytes.ts";
import { databaseBytes, freePageCount } from "../../src/stores/sql/pages/database_header.ts";
import { PAGE_BYTES } from "../../src/stores/sql/protocol/sql_limits.ts";
import type { Change } from "../stores/sql/simulation/stand_in.ts";

/** Returns a copy of the first page with these counts. It has a table if other pages are used. */
export function withCounts(
  firstPage: Uint8Array,
  pageCount: number,
  usedCount: number,
): Uint8Array {
  const page = firstPage.slice();
  putUint32BigEndian(page, 28, pageCount);
  putUint32BigEndian(page, 36, pageCount - usedCount);
  page[104] = Number(usedCount > 1);
  return page;
}

export function planUpdate(sql: string, firstPage: Uint8Array): Change {
  const [, kind, ...numbers] = sql.split(" ");
  const [stamp = 0, count = 0, third = 0, limit = 0] = numbers.map(Number);
  let pageCount = databaseBytes(firstPage) / PAGE_BYTES;
  let usedCount = pageCount - freePageCount(firstPage);
  const content = new Uint8Array(PAGE_BYTES).fill(stamp, 0, kind === "grow" ? third : PAGE_BYTES);
  const pages = new Map<number, Uint8Array>();
  const write = (first: number, last: number) => {
    for (let number = first; number <= last; number += 1) pages.set(number, content);
  };
  if (kind === "rows") {
    const first = 2 + third % Math.max(1, usedCount - count);
    write(first, Math.min(usedCount, first + count - 1));
  } else if (kind === "grow") {
    const last = Math.max(usedCount, Math.min(limit, usedCount + count));
    write(usedCount + 1, last);
    usedCount = last;
    pageCount = Math.max(pageCount, last);
  } else if (kind === "delete") usedCount = Math.min(usedCount, count);
  else {
    write(2, usedCount);
    pageCount = usedCount;
  }
  // SQLite writes the first page at the commit, after the pages that have left its cache.
  pages.set(1, withCounts(firstPage, pageCount, usedCount));
  return { pages, pageCount };
}
