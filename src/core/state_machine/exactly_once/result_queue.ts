/**
 * Storage for the deduplication cache: a paged FIFO queue of command results, and an index by
 * request id. No object is allocated per result.
 *
 * A page has one 64-byte record (one CPU cache line) per result, and a separate buffer for long
 * results. The record layout, by byte offset:
 *
 * ```
 *  0  request id
 * 16  hash of the record
 * 20  length of the result; -1 if the result was too large to store
 * 24  log index (float64)
 * 32  low 32 bits of the term
 * 36  digest of the command; 0 if unknown
 * 40  the result (up to 24 bytes, or 16 if sinceMs is stored), or the offset of a longer result
 * 56  sinceMs (float64), only for a user-chosen id, which contains no timestamp
 * ```
 *
 * The high 32 bits of the term are stored once per page. If they change, a new page starts.
 *
 * Pages are append-only and are not reused while a view refers to them. A view for a snapshot
 * therefore copies no records.
 *
 * A position is `page number * PAGE_SLOTS + slot`, modulo 2^32. Far fewer than 2^20 pages exist
 * at a time, so positions in the queue are unique.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { finishHash, hashBytes, hashInteger } from "../content_hash.ts";
import { requestIssueTimeMs } from "./command_id.ts";

const PAGE_BITS = 12;
export const PAGE_SLOTS = 1 << PAGE_BITS;
const SLOT_MASK = PAGE_SLOTS - 1;

/** A page is full once its long results exceed this size. */
const PAGE_BYTES_FULL = 256 * 1024;
const PAGE_BYTES_INITIAL = 4 * 1024;

const SPARE_PAGES_MAX = 2;

const RECORD_BYTES = 64;
const INLINE_BYTES = 24;
/** The record of a user-chosen id has less space, because it also stores a timestamp. */
const CHOSEN_ID_INLINE_BYTES = 16;
const NOT_STORED = -1;

// Field offsets within a record, in elements of the typed array that reads the field.
const CONTENT_HASH = 4;
const LENGTH = 5;
const INDEX = 3;
const TERM_LOW = 8;
const DIGEST = 9;
const SINCE_MS = 7;
const TWO_POW_32 = 4294967296;
const RESULT_WORD = 10;
const RESULT_BYTE = 4 * RESULT_WORD;

export class ResultPage {
  readonly bytes: Uint8Array = new Uint8Array(RECORD_BYTES * PAGE_SLOTS);
  readonly words: Int32Array = new Int32Array(this.bytes.buffer);
  readonly numbers: Float64Array = new Float64Array(this.bytes.buffer);
  /** Results that do not fit in their record. */
  longBytes: Uint8Array = new Uint8Array(0);
  longEnd = 0;
  count = 0;
  termHigh = 0;
  viewCount = 0;

  idStart(slot: number): number {
    return RECORD_BYTES * slot;
  }

  index(slot: number): Index {
    return this.numbers[8 * slot + INDEX]!;
  }

  term(slot: number): Term {
    return this.termHigh * TWO_POW_32 + (this.words[16 * slot + TERM_LOW]! >>> 0);
  }

  /** Returns 0 if the digest is unknown. */
  digest(slot: number): number {
    return this.words[16 * slot + DIGEST]!;
  }

  sinceMs(slot: number): LogTimeMs {
    const issueTimeMs = requestIssueTimeMs(this.bytes, RECORD_BYTES * slot);
    return issueTimeMs === 0 ? this.numbers[8 * slot + SINCE_MS]! : issueTimeMs;
  }

  idHash(slot: number): number {
    return hashRequestId(this.bytes, RECORD_BYTES * slot);
  }

  contentHash(slot: number): number {
    return this.words[16 * slot + CONTENT_HASH]!;
  }

  /** Returns 0 if the result was too large to store. */
  resultBytes(slot: number): number {
    return Math.max(0, this.words[16 * slot + LENGTH]!);
  }

  isNotStored(slot: number): boolean {
    return this.words[16 * slot + LENGTH] === NOT_STORED;
  }

  /** Returns the result without copying it, or null if it was too large to store. */
  answer(slot: number): Uint8Array | null {
    if (this.isNotStored(slot)) return null;
    const start = this.resultStart(slot);
    return this.resultBuffer(slot).subarray(start, start + this.resultBytes(slot));
  }

  /** Returns the buffer that contains the result, at offset `resultStart`. */
  resultBuffer(slot: number): Uint8Array {
    return this.#isLong(slot, this.resultBytes(slot)) ? this.longBytes : this.bytes;
  }

  resultStart(slot: number): number {
    return this.#isLong(slot, this.resultBytes(slot))
      ? this.words[16 * slot + RESULT_WORD]!
      : RECORD_BYTES * slot + RESULT_BYTE;
  }

  /** The request id must already be in the slot. */
  writeResult(slot: number, answer: Uint8Array | null, sinceMs: LogTimeMs): void {
    const word = 16 * slot;
    const length = answer === null ? NOT_STORED : answer.length;
    this.words[word + LENGTH] = length;
    if (answer !== null) {
      if (this.#isLong(slot, length)) {
        const start = this.words[word + RESULT_WORD] = this.#reserve(length);
        copyBytes(answer, this.longBytes, start);
      } else copyBytes(answer, this.bytes, 4 * word + RESULT_BYTE);
    }
    if (this.#hasChosenId(slot)) this.numbers[8 * slot + SINCE_MS] = sinceMs;
  }

  #isLong(slot: number, length: number): boolean {
    if (length <= CHOSEN_ID_INLINE_BYTES) return false;
    return length > INLINE_BYTES || this.#hasChosenId(slot);
  }

  #hasChosenId(slot: number): boolean {
    return requestIssueTimeMs(this.bytes, RECORD_BYTES * slot) === 0;
  }

  #reserve(length: number): number {
    const start = this.longEnd;
    this.longEnd += length;
    if (this.longEnd > this.longBytes.length) {
      const larger = new Uint8Array(
        Math.max(PAGE_BYTES_INITIAL, 2 * this.longBytes.length, this.longEnd),
      );
      larger.set(this.longBytes.subarray(0, start));
      this.longBytes = larger;
    }
    return start;
  }
}

interface ResultMetadata {
  /** The hash of the request id. */
  readonly hash: number;
  readonly index: Index;
  readonly term: Term;
  /** The timestamp in the request id or, for a user-chosen id, the log time of the command. */
  readonly sinceMs: LogTimeMs;
  /** The digest of the command, or 0 if it is unknown. */
  readonly digest: number;
}

export interface ResultQueueView {
  readonly count: number;
  readonly pages: readonly ResultPage[];
  /** The number of used slots in each page. */
  readonly pageCounts: readonly number[];
  /** The slot of the oldest result in the first page. */
  readonly firstSlot: number;
  /** Allows the view's pages to be reused. Call it at most once. */
  release(): void;
}

export class ResultQueue {
  #pages: ResultPage[] = [new ResultPage()];
  readonly #spares: ResultPage[] = [];
  #firstPageNumber = 0;
  #firstSlot = 0;
  #count = 0;
  #resultBytes = 0;
  #contentHash = 0;

  get contentHash(): number {
    return this.#contentHash;
  }

  get count(): number {
    return this.#count;
  }

  get resultBytes(): number {
    return this.#resultBytes;
  }

  /** Like `first`, but the queue must not be empty. */
  get head(): number {
    assert(this.#count > 0, "the queue of answers is empty");
    return this.first;
  }

  /** The position of the oldest result or, in an empty queue, the end position. */
  get first(): number {
    return ((this.#firstPageNumber << PAGE_BITS) + this.#firstSlot) >>> 0;
  }

  /** The distance from `first` to the end. It exceeds `count` if pages have unused slots. */
  get span(): number {
    const pages = this.#pages;
    return PAGE_SLOTS * (pages.length - 1) + pages[pages.length - 1]!.count - this.#firstSlot;
  }

  pageAt(position: number): ResultPage {
    const number = position >>> PAGE_BITS;
    const first = this.#firstPageNumber & (0xffffffff >>> PAGE_BITS);
    const page = this.#pages[(number - first) & (0xffffffff >>> PAGE_BITS)];
    if (page === undefined) {
      throw new AssertionError(`Position ${position} is not in the queue of answers`);
    }
    return page;
  }

  /** Appends a result and returns its position. `id` contains the request id at `offset`. */
  push(
    id: Uint8Array,
    options: ResultMetadata & { readonly answer: Uint8Array | null },
    offset = 0,
  ): number {
    const termHigh = options.term < TWO_POW_32 ? 0 : Math.floor(options.term / TWO_POW_32);
    const page = this.#pageForPush(termHigh);
    const slot = page.count;
    const { bytes, numbers, words } = page;
    const { answer, index, term, sinceMs, digest } = options;
    const start = RECORD_BYTES * slot;
    for (let i = 0; i < 16; i += 1) bytes[start + i] = id[offset + i]!;
    numbers[8 * slot + INDEX] = index;
    words[16 * slot + TERM_LOW] = term;
    words[16 * slot + DIGEST] = digest;
    page.writeResult(slot, answer, sinceMs);
    const contentHash = hashOf(options);
    words[16 * slot + CONTENT_HASH] = contentHash;
    this.#contentHash = (this.#contentHash + contentHash) | 0;
    page.count = slot + 1;
    this.#count += 1;
    this.#resultBytes += page.resultBytes(slot);
    const number = this.#firstPageNumber + this.#pages.length - 1;
    return ((number << PAGE_BITS) | slot) >>> 0;
  }

  /** Removes the oldest result. Bytes that were read from it stay valid until the next `push`. */
  shift(): void {
    assert(this.#count > 0, "the queue of answers is empty");
    const page = this.#pages[0]!;
    const slot = this.#firstSlot;
    this.#resultBytes -= page.resultBytes(slot);
    this.#contentHash = (this.#contentHash - page.contentHash(slot)) | 0;
    this.#count -= 1;
    this.#firstSlot = slot + 1;
    if (this.#firstSlot === page.count && this.#pages.length > 1) this.#releaseFirstPage();
  }

  view(): ResultQueueView {
    const pages = this.#pages.slice();
    for (const page of pages) page.viewCount += 1;
    return {
      count: this.#count,
      pages,
      pageCounts: this.#pages.map((page) => page.count),
      firstSlot: this.#firstSlot,
      release: () => {
        for (const page of pages) {
          page.viewCount -= 1;
          assert(page.viewCount >= 0, () => `${page.viewCount} views hold a page`);
        }
      },
    };
  }

  #pageForPush(termHigh: number): ResultPage {
    const last = this.#pages[this.#pages.length - 1]!;
    const hasSpace = last.count < PAGE_SLOTS && last.longEnd <= PAGE_BYTES_FULL;
    if (hasSpace && last.termHigh === termHigh) return last;
    const page = this.#spares.pop() ?? new ResultPage();
    page.termHigh = termHigh;
    this.#pages.push(page);
    // `shift` keeps the last page even if it is empty, so release that page here.
    if (this.#firstSlot === this.#pages[0]!.count) this.#releaseFirstPage();
    return page;
  }

  #releaseFirstPage(): void {
    const page = this.#pages.shift()!;
    this.#firstPageNumber = (this.#firstPageNumber + 1) & (0xffffffff >>> PAGE_BITS);
    this.#firstSlot = 0;
    const reusable = page.viewCount === 0 && page.longBytes.length <= 2 * PAGE_BYTES_FULL;
    if (!reusable || this.#spares.length === SPARE_PAGES_MAX) return;
    page.count = 0;
    page.longEnd = 0;
    this.#spares.push(page);
  }
}

export function slotOf(position: number): number {
  return position & SLOT_MASK;
}

function hashOf(options: ResultMetadata & { readonly answer: Uint8Array | null }): number {
  const { hash: idHash, index, term, sinceMs, digest, answer } = options;
  let hash = hashInteger(idHash, index);
  hash = hashInteger(hash, term);
  hash = hashInteger(hash, sinceMs);
  if (digest !== 0) hash = hashInteger(hash, digest);
  return finishHash(answer === null ? hash : hashBytes(hash, answer));
}

/** For short arrays, a loop is faster than `set`. */
function copyBytes(from: Uint8Array, to: Uint8Array, start: number): void {
  if (from.length > 64) {
    to.set(from, start);
    return;
  }
  for (let i = 0; i < from.length; i += 1) to[start + i] = from[i]!;
}

/** Returns a signed 32-bit integer that is never 0. */
export function hashRequestId(bytes: Uint8Array, offset: number): number {
  let hash = 0x9e3779b9;
  for (let at = offset; at < offset + 16; at += 4) {
    const word = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) |
      (bytes[at + 3]! << 24);
    hash = Math.imul(hash ^ word, 0x85ebca6b);
    hash ^= hash >>> 15;
  }
  hash = Math.imul(hash, 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) || 1;
}

const BUCKETS_INITIAL = 1024;
const BUCKET_PAIRS = 7;
const BUCKET_BITS = 4;
const BUCKET_WORDS = 1 << BUCKET_BITS;
const BUCKET_MASK = BUCKET_WORDS - 1;
/** Word offsets of a bucket's last overflowed position and its overflow flag. */
const OVERFLOW = 2 * BUCKET_PAIRS;
const HAS_OVERFLOW = OVERFLOW + 1;

/** The live queue positions. The values change with the queue. */
interface PositionRange {
  readonly first: number;
  readonly span: number;
  readonly count: number;
}

/**
 * A hash table from request id hashes to queue positions. Each bucket is one CPU cache line:
 *
 * ```
 * bucket  | 7 pairs of hash (0 if free) and position | last overflowed position | overflow flag |
 * ```
 *
 * A full bucket overflows into the next bucket with a free slot. A lookup continues in the next
 * bucket while the last overflowed position is still in the queue.
 *
 * **Evicting a result does not update this table**, which saves a random memory access per command.
 * Instead, a pair is free if its position is outside the queue's range. Hashes collide and
 * positions wrap around, so the caller must compare the id at a returned position.
 *
 * The table starts small, so that the first ids do not each touch a new memory page. When half
 * full, it grows to its final size (load factor at most 4/7), so no command has to rehash a large
 * table.
 *
 * The order of the pairs can differ between replicas, so replicated state must not depend on it.
 */
export class RequestIdIndex {
  readonly #range: PositionRange;
  readonly #fullBuckets: number;
  #words: Int32Array;
  #bucketMask: number;

  constructor(range: PositionRange, countMax: number, buckets: number = BUCKETS_INITIAL) {
    assert(
      buckets > 0 && (buckets & (buckets - 1)) === 0,
      () => `${buckets} buckets are a power of two`,
    );
    this.#range = range;
    let fullBuckets = buckets;
    while (4 * fullBuckets < countMax) fullBuckets *= 2;
    this.#fullBuckets = fullBuckets;
    this.#words = new Int32Array(buckets << BUCKET_BITS);
    this.#bucketMask = buckets - 1;
  }

  /**
   * Prefetches buckets into the CPU cache. The return value only prevents the compiler from
   * removing the reads.
   */
  prefetch(hashes: Int32Array, count: number): number {
    const words = this.#words;
    const mask = this.#bucketMask;
    let sum = 0;
    for (let at = 0; at < count; at += 1) sum ^= words[(hashes[at]! & mask) << BUCKET_BITS]!;
    return sum;
  }

  /** Returns the first slot with this hash, or -1. */
  first(hash: number): number {
    return this.#scan((hash & this.#bucketMask) << BUCKET_BITS, hash);
  }

  /** Returns the next slot with this hash, or -1. */
  next(slot: number, hash: number): number {
    return this.#scan(slot + 2, hash);
  }

  positionAt(slot: number): number {
    return this.#words[slot + 1]! >>> 0;
  }

  /** `position` must be in the live range, and the id must not be in the table yet. */
  add(hash: number, position: number): void {
    const isHalfFull = 2 * this.#range.count > BUCKET_PAIRS * (this.#bucketMask + 1);
    if (isHalfFull && this.#bucketMask < this.#fullBuckets - 1) this.#grow();
    this.#put(hash, position);
  }

  remove(slot: number): void {
    this.#words[slot] = 0;
  }

  /** Positions must be inserted in queue order, so that each bucket records its newest overflow. */
  #put(hash: number, position: number): void {
    const words = this.#words;
    const { first, span } = this.#range;
    const home = (hash & this.#bucketMask) << BUCKET_BITS;
    let start = home;
    do {
      for (let slot = start; slot < start + OVERFLOW; slot += 2) {
        if (words[slot] !== 0 && ((words[slot + 1]! - first) >>> 0) < span) continue;
        words[slot] = hash;
        words[slot + 1] = position;
        return;
      }
      words[start + OVERFLOW] = position;
      words[start + HAS_OVERFLOW] = 1;
      start = (start + BUCKET_WORDS) & (words.length - 1);
    } while (start !== home);
    throw new AssertionError(`The index of ${words.length / BUCKET_WORDS} buckets is full`);
  }

  #grow(): void {
    const old = this.#words;
    this.#words = new Int32Array(this.#fullBuckets << BUCKET_BITS);
    this.#bucketMask = this.#fullBuckets - 1;
    const { first, span } = this.#range;
    const age = (slot: number) => (old[slot + 1]! - first) >>> 0;
    const held: number[] = [];
    for (let start = 0; start < old.length; start += BUCKET_WORDS) {
      for (let slot = start; slot < start + OVERFLOW; slot += 2) {
        if (old[slot] !== 0 && age(slot) < span) held.push(slot);
      }
    }
    held.sort((one, other) => age(one) - age(other));
    for (const slot of held) this.#put(old[slot]!, old[slot + 1]!);
  }

  #scan(from: number, hash: number): number {
    const words = this.#words;
    const { first, span } = this.#range;
    const home = (hash & this.#bucketMask) << BUCKET_BITS;
    let start = from & ~BUCKET_MASK;
    let slot = from;
    do {
      for (; slot < start + OVERFLOW; slot += 2) {
        if (words[slot] === hash && ((words[slot + 1]! - first) >>> 0) < span) return slot;
      }
      const hasOverflow = words[start + HAS_OVERFLOW] === 1 &&
        ((words[start + OVERFLOW]! - first) >>> 0) < span;
      if (!hasOverflow) return -1;
      start = slot = (start + BUCKET_WORDS) & (words.length - 1);
    } while (start !== home);
    return -1;
  }
}
