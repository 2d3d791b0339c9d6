/**
 * The command of the page machine: one part of a change to the database file.
 *
 * A part lists the bytes that differ from the previous version of each page. A typical insert
 * changes a few percent of a page, so this keeps the log and a witness's store small. The layout is
 * in docs/internals/formats.md.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { getUint32, getUint64, putUint32, putUint64 } from "../../../base/bytes.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

/** "RSQL". Commands and snapshots start with it, followed by `SQL_FORMAT`. */
export const SQL_MAGIC = 0x4c515352;
export const SQL_FORMAT = 1;
/** Replaces `SQL_FORMAT` in a part that ends with receipts and their length. */
const FORMAT_WITH_RECEIPTS = 2;

/** Limits the size of an entry, and the time to apply it. */
export const PART_PAGES_MAX = 256;

const HEADER_BYTES = 28;
const PAGE_WORDS = PAGE_BYTES / 4;
/** Up to this length, a loop copies a range faster than `set`, which needs a subarray. */
const SHORT_RANGE_BYTES = 48;

export interface PartHeader {
  /** The change is void unless the database is at this version. */
  readonly version: number;
  /** A random number, so that the parts of two changes are never combined. */
  readonly changeId: number;
  /** The number of this part, from 0. */
  readonly part: number;
  /** The size of the database after the change. It is 0 in every part but the last. */
  readonly pageCount: number;
}

/**
 * Returns a page's CRC-32. Its number is the seed, so a page in the wrong place has a wrong
 * checksum.
 */
export function pageChecksum(number: number, bytes: Uint8Array): number {
  return crc32(bytes, number);
}

export class PartEncoder {
  pagesAdded = 0;
  readonly #words = new Uint32Array(HEADER_BYTES / 4 + PART_PAGES_MAX * (PAGE_WORDS + 4));
  #wordCount = HEADER_BYTES / 4;

  /** Both pages must start at a multiple of four bytes in their buffers. */
  add(
    number: number,
    before: Uint8Array,
    after: Uint8Array,
    checksum: number = pageChecksum(number, after),
  ): void {
    // A typed array would silently drop the words after its end.
    assert(this.pagesAdded < PART_PAGES_MAX, "page {} is added to a full part", number);
    const old = new Int32Array(before.buffer, before.byteOffset, PAGE_WORDS);
    const next = new Int32Array(after.buffer, after.byteOffset, PAGE_WORDS);
    const words = this.#words;
    let length = this.#wordCount;
    words[length++] = number;
    words[length++] = checksum;
    for (let at = 0; at < PAGE_WORDS; at += 1) {
      if (old[at] === next[at]) continue;
      const start = at;
      const rangeAt = length++;
      while (at < PAGE_WORDS && old[at] !== next[at]) words[length++] = next[at++]!;
      words[rangeAt] = (4 * start) | (4 * (at - start)) << 16;
    }
    words[length++] = 0;
    this.#wordCount = length;
    this.pagesAdded += 1;
  }

  /** Returns the command, and starts a new one. */
  finish(header: PartHeader, receipts: Uint8Array | null = null): Uint8Array {
    const { version, changeId, part, pageCount } = header;
    const pagesEnd = 4 * this.#wordCount;
    const command = new Uint8Array(pagesEnd + (receipts === null ? 0 : receipts.length + 4));
    command.set(new Uint8Array(this.#words.buffer, 0, pagesEnd));
    if (receipts !== null) {
      command.set(receipts, pagesEnd);
      putUint32(command, command.length - 4, receipts.length);
    }
    putUint32(command, 0, SQL_MAGIC);
    putUint32(command, 4, receipts === null ? SQL_FORMAT : FORMAT_WITH_RECEIPTS);
    putUint64(command, 8, version);
    putUint32(command, 16, changeId);
    putUint32(command, 20, part);
    putUint32(command, 24, pageCount);
    this.#wordCount = HEADER_BYTES / 4;
    this.pagesAdded = 0;
    return command;
  }
}

/** Returns null if the bytes are not a command in a known format. */
export function decodePartHeader(command: Uint8Array): PartHeader | null {
  if (command.length < HEADER_BYTES || getUint32(command, 0) !== SQL_MAGIC) return null;
  if (getUint32(command, 4) !== SQL_FORMAT && !hasReceipts(command)) return null;
  return {
    version: getUint64(command, 8),
    changeId: getUint32(command, 16),
    part: getUint32(command, 20),
    pageCount: getUint32(command, 24),
  };
}

/** Returns null if the part does not record which calls it contains. */
export function receiptsOf(command: Uint8Array): Uint8Array | null {
  return hasReceipts(command) ? command.subarray(endOfPages(command), -4) : null;
}

function hasReceipts(command: Uint8Array): boolean {
  return getUint32(command, 4) === FORMAT_WITH_RECEIPTS;
}

function endOfPages(command: Uint8Array): number {
  if (!hasReceipts(command)) return command.length;
  const lengthAt = command.length - 4;
  return lengthAt - getUint32(command, lengthAt);
}

/** The changes to one page in a command. */
export interface PagePatch {
  readonly number: number;
  /** The checksum of the page's new version. */
  readonly checksum: number;
  /** The offset of the page's first range in the command. */
  readonly rangesAt: number;
}

/** Lists the pages of a command in ascending order. */
export function patchesOf(command: Uint8Array): PagePatch[] {
  const patches: PagePatch[] = [];
  const pagesEnd = endOfPages(command);
  for (let at = HEADER_BYTES; at < pagesEnd; at += 4) {
    const number = getUint32(command, at);
    const checksum = getUint32(command, at + 4);
    at += 8;
    patches.push({ number, checksum, rangesAt: at });
    for (let range = getUint32(command, at); range !== 0; range = getUint32(command, at)) {
      at += 4 + (range >>> 16);
    }
  }
  return patches.sort((a, b) => a.number - b.number);
}

/**
 * Turns the previous version of a page into the new one, in place.
 *
 * @throws {Error} If the result differs from the page that the leader has.
 */
export function applyPatch(command: Uint8Array, patch: PagePatch, page: Uint8Array): void {
  let at = patch.rangesAt;
  for (let range = getUint32(command, at); range !== 0; range = getUint32(command, at)) {
    const start = at + 4;
    const length = range >>> 16;
    const offset = range & 0xffff;
    if (length > SHORT_RANGE_BYTES) page.set(command.subarray(start, start + length), offset);
    else for (let byte = 0; byte < length; byte += 1) page[offset + byte] = command[start + byte]!;
    at = start + length;
  }
  if (pageChecksum(patch.number, page) !== patch.checksum) {
    throw new Error(`Page ${patch.number} of the SQL database differs from the leader's page`);
  }
}
