/**
 * Divides a disk between the database, its snapshots and one change. docs/internals/sql.md explains
 * the values.
 *
 * @module
 */
import { DATABASE_RESERVE_BYTES } from "../../../base/limits.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

const ADVISED_DISK_PER_DATABASE = 3.5;
const DATABASE_COPIES = 3;
const CHANGE_COPIES = 4;
/** The reserve leaves at least this share of a small disk. */
const USABLE_SHARE_MIN = 2 / 3;
/** A change of this size fits into the reserve. */
const SMALL_CHANGE_PAGES = 4096;
/** `DROP TABLE` writes the free list and the pointer map, which need less than this share. */
const DROP_SHARE = 1 / 256;

/** The pages of the database file before and after a change. */
export interface PageCounts {
  readonly before: number;
  readonly after: number;
}

/** Returns the advised maximum size of a database on a disk of this size, in bytes. */
export function advisedSizeOf(diskBytes: number): number {
  return withoutReserve(diskBytes) / ADVISED_DISK_PER_DATABASE;
}

/** Returns the size of the largest database that fits on a disk of this size, in bytes. */
export function capacityOf(diskBytes: number): number {
  const bytes = (diskBytes - DATABASE_RESERVE_BYTES) / DATABASE_COPIES;
  return Math.floor(Math.max(bytes, advisedSizeOf(diskBytes)));
}

/** Returns how many pages one change may write. */
export function changePagesMax(diskBytes: number, counts: PageCounts): number {
  const sparePages = withoutReserve(diskBytes) / PAGE_BYTES - storedPages(counts);
  return SMALL_CHANGE_PAGES + Math.max(sparePages / CHANGE_COPIES, DROP_SHARE * counts.before);
}

/** Returns the size of a disk for which `changePagesMax` allows `changePages`. */
export function diskBytesFor(changePages: number, counts: PageCounts): number {
  const copiedPages = CHANGE_COPIES * Math.max(0, changePages - SMALL_CHANGE_PAGES);
  const bytes = (storedPages(counts) + copiedPages) * PAGE_BYTES;
  return Math.min(bytes + DATABASE_RESERVE_BYTES, bytes / USABLE_SHARE_MIN);
}

/**
 * Returns the space that a change keeps until the next snapshot: its entries in the log, and its added
 * pages in both the file and that snapshot. It is 0 for a shrink, which may use that snapshot's space.
 */
export function bytesTakenBy(changePages: number, { before, after }: PageCounts): number {
  return after < before ? 0 : (changePages + 2 * (after - before)) * PAGE_BYTES;
}

/** Counts the file, the last snapshot and the next one. The copies of a change cover any growth. */
function storedPages({ before, after }: PageCounts): number {
  return (DATABASE_COPIES - 1) * before + Math.min(before, after);
}

function withoutReserve(diskBytes: number): number {
  return Math.max(diskBytes - DATABASE_RESERVE_BYTES, diskBytes * USABLE_SHARE_MIN);
}
