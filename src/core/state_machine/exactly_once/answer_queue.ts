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
 * A position is `page number * PAGE_ANSWERS + slot`, modulo 2^32. Far fewer than 2^20 pages exist
 * at a time, so positions in the queue are unique.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { finishHash, hashBytes, hashInteger } from "../content_hash.ts";
import { requestIssueTimeMs } from "./command_id.ts";

const PAGE_BITS = 12;
export const PAGE_ANSWERS = 1 << PAGE_BITS;
const PLACE_MASK = PAGE_ANSWERS - 1;

/** A page is full once its long results exceed this size. */
const PAGE_BYTES_FULL = 256 * 1024;
const PAGE_BYTES_INITIAL = 4 * 1024;

const SPARE_PAGES_MAX = 2;

const RECORD_BYTES = 64;
const SHORT_ANSWER_BYTES = 24;
/** The record of a user-chosen id has less space, because it also stores a timestamp. */
const SHORT_ANSWER_OF_CHOSEN_BYTES = 16;
const FORGOTTEN = -1;

// Field offsets within a record, in elements of the typed array that reads the field.
const CONTENT_HASH = 4;
const LENGTH = 5;
const INDEX = 3;
const TERM_LOW = 8;
const DIGEST = 9;
const SINCE_MS = 7;
const TWO_POW_32 = 4294967296;
const ANSWER_WORD = 10;
const ANSWER_BYTE = 4 * ANSWER_WORD;

export class AnswerPage {
  readonly bytes: Uint8Array = new Uint8Array(RECORD_BYTES * PAGE_ANSWERS);
  readonly words: Int32Array = new Int32Array(this.bytes.buffer);
  readonly numbers: Float64Array = new Float64Array(this.bytes.buffer);
  /** Results that do not fit in their record. */
  longBytes: Uint8Array = new Uint8Array(0);
  longEnd = 0;
  count = 0;
  termHigh = 0;
  viewCount = 0;

  idStart(place: number): number {
    return RECORD_BYTES * place;
  }

  index(place: number): Index {
    return this.numbers[8 * place + INDEX]!;
  }

  term(place: number): Term {
    return this.termHigh * TWO_POW_32 + (this.words[16 * place + TERM_LOW]! >>> 0);
  }

  /** Returns 0 if the digest is unknown. */
  digest(place: number): number {
    return this.words[16 * place + DIGEST]!;
  }

  sinceMs(place: number): LogTimeMs {
    const issueTimeMs = requestIssueTimeMs(this.bytes, RECORD_BYTES * place);
    return issueTimeMs === 0 ? this.numbers[8 * place + SINCE_MS]! : issueTimeMs;
  }

  idHash(place: number): number {
    return hashRequestId(this.bytes, RECORD_BYTES * place);
  }

  contentHash(place: number): number {
    return this.words[16 * place + CONTENT_HASH]!;
  }

  /** Returns 0 if the result was too large to store. */
  answerBytes(place: number): number {
    return Math.max(0, this.words[16 * place + LENGTH]!);
  }

  isForgotten(place: number): boolean {
    return this.words[16 * place + LENGTH] === FORGOTTEN;
  }

  /** Returns the result without copying it, or null if it was too large to store. */
  answer(place: number): Uint8Array | null {
    if (this.isForgotten(place)) return null;
    const start = this.answerStart(place);
    return this.answerSource(place).subarray(start, start + this.answerBytes(place));
  }

  /** Returns the buffer that contains the result, at offset `answerStart`. */
  answerSource(place: number): Uint8Array {
    return this.#isLong(place, this.answerBytes(place)) ? this.longBytes : this.bytes;
  }

  answerStart(place: number): number {
    return this.#isLong(place, this.answerBytes(place))
      ? this.words[16 * place + ANSWER_WORD]!
      : RECORD_BYTES * place + ANSWER_BYTE;
  }

  /** The request id must already be in the slot. */
  writeAnswer(place: number, answer: Uint8Array | null, sinceMs: LogTimeMs): void {
    const word = 16 * place;
    const length = answer === null ? FORGOTTEN : answer.length;
    this.words[word + LENGTH] = length;
    if (answer !== null) {
      if (this.#isLong(place, length)) {
        const start = this.words[word + ANSWER_WORD] = this.#reserve(length);
        copyBytes(answer, this.longBytes, start);
      } else copyBytes(answer, this.bytes, 4 * word + ANSWER_BYTE);
    }
    if (this.#isChosen(place)) this.numbers[8 * place + SINCE_MS] = sinceMs;
  }

  #isLong(place: number, length: number): boolean {
    if (length <= SHORT_ANSWER_OF_CHOSEN_BYTES) return false;
    return length > SHORT_ANSWER_BYTES || this.#isChosen(place);
  }

  #isChosen(place: number): boolean {
    return requestIssueTimeMs(this.bytes, RECORD_BYTES * place) === 0;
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

interface RememberedAnswer {
  /** The hash of the request id. */
  readonly hash: number;
  readonly index: Index;
  readonly term: Term;
  /** The timestamp in the request id or, for a user-chosen id, the log time of the command. */
  readonly sinceMs: LogTimeMs;
  /** The digest of the command, or 0 if it is unknown. */
  readonly digest: number;
}

export interface AnswerQueueView {
  readonly count: number;
  readonly pages: readonly AnswerPage[];
  /** The number of used slots in each page. */
  readonly pageCounts: readonly number[];
  /** The slot of the oldest result in the first page. */
  readonly firstPlace: number;
  /** Allows the view's pages to be reused. Call it at most once. */
  release(): void;
}

export class AnswerQueue {
  #pages: AnswerPage[] = [new AnswerPage()];
  readonly #spares: AnswerPage[] = [];
  #firstPageNumber = 0;
  #firstPlace = 0;
  #count = 0;
  #answerBytes = 0;
  #contentHash = 0;

  get contentHash(): number {
    return this.#contentHash;
  }

  get count(): number {
    return this.#count;
  }

  get answerBytes(): number {
    return this.#answerBytes;
  }

  /** Like `first`, but the queue must not be empty. */
  get head(): number {
    assert(this.#count > 0, "the queue of answers is empty");
    return this.first;
  }

  /** The position of the oldest result or, in an empty queue, the end position. */
  get first(): number {
    return ((this.#firstPageNumber << PAGE_BITS) + this.#firstPlace) >>> 0;
  }

  /** The distance from `first` to the end. It exceeds `count` if pages have unused slots. */
  get span(): number {
    const pages = this.#pages;
    return PAGE_ANSWERS * (pages.length - 1) + pages[pages.length - 1]!.count - this.#firstPlace;
  }

  pageAt(position: number): AnswerPage {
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
    options: RememberedAnswer & { readonly answer: Uint8Array | null },
    offset = 0,
  ): number {
    const termHigh = options.term < TWO_POW_32 ? 0 : Math.floor(options.term / TWO_POW_32);
    const page = this.#pageForPush(termHigh);
    const place = page.count;
    const { bytes, numbers, words } = page;
    const { answer, index, term, sinceMs, digest } = options;
    const start = RECORD_BYTES * place;
    for (let i = 0; i < 16; i += 1) bytes[start + i] = id[offset + i]!;
    numbers[8 * place + INDEX] = index;
    words[16 * place + TERM_LOW] = term;
    words[16 * place + DIGEST] = digest;
    page.writeAnswer(place, answer, sinceMs);
    const contentHash = hashOf(options);
    words[16 * place + CONTENT_HASH] = contentHash;
    this.#contentHash = (this.#contentHash + contentHash) | 0;
    page.count = place + 1;
    this.#count += 1;
    this.#answerBytes += page.answerBytes(place);
    const number = this.#firstPageNumber + this.#pages.length - 1;
    return ((number << PAGE_BITS) | place) >>> 0;
  }

  /** Removes the oldest result. Bytes that were read from it stay valid until the next `push`. */
  shift(): void {
    assert(this.#count > 0, "the queue of answers is empty");
    const page = this.#pages[0]!;
    const place = this.#firstPlace;
    this.#answerBytes -= page.answerBytes(place);
    this.#contentHash = (this.#contentHash - page.contentHash(place)) | 0;
    this.#count -= 1;
    this.#firstPlace = place + 1;
    if (this.#firstPlace === page.count && this.#pages.length > 1) this.#releaseFirstPage();
  }

  view(): AnswerQueueView {
    const pages = this.#pages.slice();
    for (const page of pages) page.viewCount += 1;
    return {
      count: this.#count,
      pages,
      pageCounts: this.#pages.map((page) => page.count),
      firstPlace: this.#firstPlace,
      release: () => {
        for (const page of pages) {
          page.viewCount -= 1;
          assert(page.viewCount >= 0, () => `${page.viewCount} views hold a page`);
        }
      },
    };
  }

  #pageForPush(termHigh: number): AnswerPage {
    const last = this.#pages[this.#pages.length - 1]!;
    const hasRoom = last.count < PAGE_ANSWERS && last.longEnd <= PAGE_BYTES_FULL;
    if (hasRoom && last.termHigh === termHigh) return last;
    const page = this.#spares.pop() ?? new AnswerPage();
    page.termHigh = termHigh;
    this.#pages.push(page);
    // `shift` keeps the last page even if it is empty, so release that page here.
    if (this.#firstPlace === this.#pages[0]!.count) this.#releaseFirstPage();
    return page;
  }

  #releaseFirstPage(): void {
    const page = this.#pages.shift()!;
    this.#firstPageNumber = (this.#firstPageNumber + 1) & (0xffffffff >>> PAGE_BITS);
    this.#firstPlace = 0;
    const reusable = page.viewCount === 0 && page.longBytes.length <= 2 * PAGE_BYTES_FULL;
    if (!reusable || this.#spares.length === SPARE_PAGES_MAX) return;
    page.count = 0;
    page.longEnd = 0;
    this.#spares.push(page);
  }
}

export function placeOf(position: number): number {
  return position & PLACE_MASK;
}

function hashOf(options: RememberedAnswer & { readonly answer: Uint8Array | null }): number {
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
  touch(hashes: Int32Array, count: number): number {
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
  next(place: number, hash: number): number {
    return this.#scan(place + 2, hash);
  }

  positionAt(place: number): number {
    return this.#words[place + 1]! >>> 0;
  }

  /** `position` must be in the live range, and the id must not be in the table yet. */
  add(hash: number, position: number): void {
    const isHalfFull = 2 * this.#range.count > BUCKET_PAIRS * (this.#bucketMask + 1);
    if (isHalfFull && this.#bucketMask < this.#fullBuckets - 1) this.#grow();
    this.#put(hash, position);
  }

  remove(place: number): void {
    this.#words[place] = 0;
  }

  /** Positions must be inserted in queue order, so that each bucket records its newest overflow. */
  #put(hash: number, position: number): void {
    const words = this.#words;
    const { first, span } = this.#range;
    const home = (hash & this.#bucketMask) << BUCKET_BITS;
    let start = home;
    do {
      for (let place = start; place < start + OVERFLOW; place += 2) {
        if (words[place] !== 0 && ((words[place + 1]! - first) >>> 0) < span) continue;
        words[place] = hash;
        words[place + 1] = position;
        return;
      }
      words[start + OVERFLOW] = position;
      words[start + HAS_OVERFLOW] = 1;
      start = (start + BUCKET_WORDS) & (words.length - 1);
    } while (start !== home);
    throw new AssertionError(`The index of ${words.length / BUCKET_WORDS} buckets is full`);
  }

  #grow(): void {
    const outgrown = this.#words;
    this.#words = new Int32Array(this.#fullBuckets << BUCKET_BITS);
    this.#bucketMask = this.#fullBuckets - 1;
    const { first, span } = this.#range;
    const age = (place: number) => (outgrown[place + 1]! - first) >>> 0;
    const held: number[] = [];
    for (let start = 0; start < outgrown.length; start += BUCKET_WORDS) {
      for (let place = start; place < start + OVERFLOW; place += 2) {
        if (outgrown[place] !== 0 && age(place) < span) held.push(place);
      }
    }
    held.sort((one, other) => age(one) - age(other));
    for (const place of held) this.#put(outgrown[place]!, outgrown[place + 1]!);
  }

  #scan(from: number, hash: number): number {
    const words = this.#words;
    const { first, span } = this.#range;
    const home = (hash & this.#bucketMask) << BUCKET_BITS;
    let start = from & ~BUCKET_MASK;
    let place = from;
    do {
      for (; place < start + OVERFLOW; place += 2) {
        if (words[place] === hash && ((words[place + 1]! - first) >>> 0) < span) return place;
      }
      const isOverflown = words[start + HAS_OVERFLOW] === 1 &&
        ((words[start + OVERFLOW]! - first) >>> 0) < span;
      if (!isOverflown) return -1;
      start = place = (start + BUCKET_WORDS) & (words.length - 1);
    } while (start !== home);
    return -1;
  }
}
