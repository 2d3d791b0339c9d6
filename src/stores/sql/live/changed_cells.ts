/**
 * Finds the values of the rows and index entries that a change has inserted, updated or deleted.
 * It compares the cells (btree_page.ts) of each page before and after the change. The result is
 * only a hint, so it may be incomplete. A malformed page must cause no exception or endless loop.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { LIVE_SQL_KEY_BYTES_MAX } from "../../../base/limits.ts";
import { HASH_SEED, hashBytes } from "../../../core/state_machine/content_hash.ts";
import {
  bytesInCell,
  Cursor,
  INDEX_INTERIOR,
  INDEX_LEAF,
  NO_PAGE,
  PAGE_NUMBER_BYTES,
  POINTERS_AT,
  readCellCount,
  TABLE_LEAF,
  usableBytesOf,
} from "../pages/btree_page.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { keyOfBytes, keyOfText } from "./live_keys.ts";

/** A change with more cells yields no keys, and is left to the sweep. */
const CELLS_MAX = 8_192;
/** How many overflow pages are read for one record, and for all records of a change. */
const OVERFLOW_PAGES_MAX = { record: 512, change: 2_048 };
/** SQLite's default limit of columns. */
const VALUES_MAX = 2_000;

// A record starts with a _serial type_ for each value. Types 1 to 6 are integers, and the types
// from 12 on are text and blobs. This table has the sizes of the types below 12.
const VALUE_BYTES = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];
const FLOAT_TYPE = 7;
const ZERO_TYPE = 8;
const ONE_TYPE = 9;

/** A reused table with one mark for each offset in a page. A `Set` would be much slower. */
const startMarks = new Uint8Array(PAGE_BYTES);
const OLD = 1;
const UNCHANGED = 2;

export interface PageVersions {
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

/** Returns the current content of a page, or zeros. */
type ReadPage = (number: number) => Uint8Array;

interface Cell {
  readonly page: Uint8Array;
  /** These offsets enclose the cell without its child page, which changes when the cell moves. */
  readonly start: number;
  readonly end: number;
  /** The part of the record that is in the cell. If it overflows, a page number follows. */
  readonly recordStart: number;
  readonly recordEnd: number;
}

/**
 * True if a B-tree page is of a type that holds records. The interior pages of a table have no
 * records. Page 1 starts with the file's header.
 */
export function hasRecords(page: Uint8Array): boolean {
  return page[0] === TABLE_LEAF || page[0] === INDEX_LEAF || page[0] === INDEX_INTERIOR;
}

/**
 * Yields the keys of the cells that differ between the old and new pages. It yields after each page
 * and each cell, so that the caller can spread the work.
 */
export function* changedKeys(
  pages: readonly PageVersions[],
  readPage: ReadPage,
): Generator<readonly number[], void> {
  const usableBytes = usableBytesOf(readPage(1));
  // A cell that has only moved, as in a split, is counted once with each sign.
  const cellsByHash = new Map<number, { cell: Cell; balance: number }>();
  const count = (cell: Cell, sign: number): void => {
    const hash = hashBytes(HASH_SEED, cell.page, cell.start, cell.end);
    cellsByHash.set(hash, { cell, balance: (cellsByHash.get(hash)?.balance ?? 0) + sign });
  };
  for (const { before, after } of pages) {
    const [oldStarts, newStarts] = withoutUnchanged({ before, after }, usableBytes);
    for (const cell of readCells(before, oldStarts, usableBytes)) count(cell, -1);
    for (const cell of readCells(after, newStarts, usableBytes)) count(cell, 1);
    if (cellsByHash.size > CELLS_MAX) return;
    yield [];
  }
  let readsLeft = OVERFLOW_PAGES_MAX.change;
  const readOverflow = (number: number): Uint8Array =>
    readsLeft-- > 0 ? readPage(number).subarray(0, usableBytes) : new Uint8Array(0);
  for (const { cell, balance } of cellsByHash.values()) {
    if (balance !== 0) yield keysOf(cell, readOverflow);
  }
}

/**
 * Returns the starts of the old and of the new cells. It leaves out the cells that have kept their
 * place and their bytes, which are usually almost all.
 */
function withoutUnchanged(
  { before, after }: PageVersions,
  usableBytes: number,
): [number[], number[]] {
  const [oldStarts, newStarts] = [cellStarts(before), cellStarts(after)];
  if (before[0] !== after[0]) return [oldStarts, newStarts];
  startMarks.fill(0);
  for (const start of oldStarts) startMarks[start] = OLD;
  // The cells of a malformed page can overlap, and must not multiply the work.
  let bytesLeft = PAGE_BYTES;
  for (const start of newStarts) {
    if (startMarks[start] !== OLD || bytesLeft < 0) continue;
    const cell = readCell(after, start, usableBytes);
    bytesLeft -= cell.end - start;
    if (hasSameBytes(cell, before)) startMarks[start] = UNCHANGED;
  }
  const hasChanged = (start: number): boolean => startMarks[start] !== UNCHANGED;
  return [oldStarts.filter(hasChanged), newStarts.filter(hasChanged)];
}

/** Stops at a cell that ends outside the page, or if the cells together are larger than the page. */
function readCells(page: Uint8Array, starts: readonly number[], usableBytes: number): Cell[] {
  const cells: Cell[] = [];
  let bytesLeft = PAGE_BYTES;
  for (const start of starts) {
    const cell = readCell(page, start, usableBytes);
    bytesLeft -= cell.end - start;
    if (bytesLeft < 0 || cell.end > PAGE_BYTES) break;
    cells.push(cell);
  }
  return cells;
}

function cellStarts(page: Uint8Array): number[] {
  if (!hasRecords(page)) return [];
  // In an interior page, the number of a child precedes the offsets, and each cell.
  const childBytes = page[0] === INDEX_INTERIOR ? PAGE_NUMBER_BYTES : 0;
  const pointers = new Cursor(page, POINTERS_AT + childBytes);
  const starts: number[] = [];
  for (let left = readCellCount(page, 0); left > 0; left -= 1) {
    starts.push(pointers.integer(2) + childBytes);
  }
  return starts;
}

function readCell(page: Uint8Array, start: number, usableBytes: number): Cell {
  const cursor = new Cursor(page, start);
  const recordBytes = cursor.varint();
  if (page[0] === TABLE_LEAF) cursor.varint(); // Skips the rowid.
  const localBytes = bytesInCell(recordBytes, usableBytes, page[0]!);
  const recordEnd = cursor.at + localBytes;
  const end = localBytes < recordBytes ? recordEnd + PAGE_NUMBER_BYTES : recordEnd;
  return { page, start, end, recordStart: cursor.at, recordEnd };
}

function hasSameBytes({ page, start, end }: Cell, other: Uint8Array): boolean {
  for (let at = start; at < end; at += 1) if (page[at] !== other[at]) return false;
  return true;
}

function keysOf(cell: Cell, readOverflow: ReadPage): number[] {
  const fields = shortFieldsOf(cell.page.subarray(cell.recordStart, cell.recordEnd));
  const record = readRecord(cell, fields.at(-1)?.end ?? 0, readOverflow);
  const keys = fields.filter(({ end }) => end <= record.length)
    .map(({ type, start, end }) => keyOfValue(type, record.subarray(start, end)));
  if (cell.page[0] === TABLE_LEAF) keys.push(keyOfText(`${readRowid(cell)}`));
  return keys;
}

/** Locates the values of a record that can be keys. The record may be cut off after its header. */
function shortFieldsOf(record: Uint8Array): { type: number; start: number; end: number }[] {
  const header = new Cursor(record, 0);
  const headerEnd = Math.min(header.varint(), record.length);
  const fields = [];
  for (let start = headerEnd; header.at < headerEnd && fields.length < VALUES_MAX;) {
    const type = header.varint();
    const end = start + (VALUE_BYTES[type] ?? Math.floor((type - VALUE_BYTES.length) / 2));
    const hasValue = end > start || type === ZERO_TYPE || type === ONE_TYPE;
    if (hasValue && end - start <= LIVE_SQL_KEY_BYTES_MAX) fields.push({ type, start, end });
    start = end;
  }
  return fields;
}

/**
 * Follows the overflow pages until it has `wantedBytes`, because a key can follow a large value.
 * The pages of a deleted record may have been reused. That only causes a wrong hint.
 */
function readRecord(cell: Cell, wantedBytes: number, readOverflow: ReadPage): Uint8Array {
  const { page, recordStart, recordEnd, end } = cell;
  const parts = [page.subarray(recordStart, recordEnd)];
  let next = end > recordEnd ? new Cursor(page, recordEnd).pageNumber() : NO_PAGE;
  let missingBytes = wantedBytes - parts[0]!.length;
  while (missingBytes > 0 && next !== NO_PAGE && parts.length <= OVERFLOW_PAGES_MAX.record) {
    const overflow = readOverflow(next);
    next = new Cursor(overflow, 0).pageNumber();
    parts.push(overflow.subarray(PAGE_NUMBER_BYTES));
    missingBytes -= parts.at(-1)!.length;
  }
  return parts.length === 1 ? parts[0]! : joinBytes(parts);
}

function keyOfValue(type: number, bytes: Uint8Array): number {
  if (type >= VALUE_BYTES.length) return keyOfBytes(bytes);
  if (type === ZERO_TYPE || type === ONE_TYPE) return keyOfText(`${type - ZERO_TYPE}`);
  if (type === FLOAT_TYPE) {
    return keyOfText(`${new DataView(bytes.buffer, bytes.byteOffset).getFloat64(0)}`);
  }
  const unsigned = bytes.reduce((sum, byte) => sum << 8n | BigInt(byte), 0n);
  return keyOfText(`${BigInt.asIntN(8 * bytes.length, unsigned)}`);
}

/** `Cursor.varint` would round a negative or very large rowid. */
function readRowid({ page, start, recordStart }: Cell): bigint {
  const cursor = new Cursor(page, start);
  cursor.varint(); // Skips the size of the record.
  const unsigned = page.subarray(cursor.at, recordStart).reduce(
    (sum, byte, at) => at === 8 ? sum << 8n | BigInt(byte) : sum << 7n | BigInt(byte & 127),
    0n,
  );
  return BigInt.asIntN(64, unsigned);
}
