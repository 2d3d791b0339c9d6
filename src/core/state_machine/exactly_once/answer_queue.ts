/**
 * The remembered answers in the order in which they came, oldest first, and an index that finds
 * them by their ids: a queue that grows and shrinks by pages and keeps no object for an answer.
 *
 * A page has a record for each answer, and a buffer with the bytes of those that are too long for
 * it. Each command writes one record at the end and drops one at the start, and both are one line
 * of the processor's cache:
 *
 * ```
 *  0  id                            24  index of the entry, a double
 * 16  what it adds to the hash      32  the low half of the term
 * 20  length of the answer, -1      36  digest of the command, 0 where it is not known
 *     where none is kept            40  the answer of up to 24 bytes (16 where sinceMs follows),
 *                                       or where a longer one starts
 *                                   56  sinceMs, a double, of an id that has no time in it
 * ```
 *
 * The high half of the term is that of the page: a term that has another one begins a new page.
 *
 * Pages are only appended to: a place that was written never changes. So a view of the queue (for a
 * snapshot) is a list of its pages and two positions, costs nothing to take, and does not see what
 * comes later; a page that a view holds is not used again before the view is released.
 *
 * A position is `page number * PAGE_ANSWERS + place`, modulo 2^32; far fewer than 2^20 pages exist
 * at one time, so no two answers in the queue have the same one.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { finishHash, hashBytes, hashInteger } from "../content_hash.ts";
import { requestIssueTimeMs } from "./command_id.ts";

const PAGE_BITS = 12;
/** The places of a page. */
export const PAGE_ANSWERS = 1 << PAGE_BITS;
const PLACE_MASK = PAGE_ANSWERS - 1;

/** A page with more bytes of long answers than this takes no more answers. */
const PAGE_BYTES_FULL = 256 * 1024;
const PAGE_BYTES_INITIAL = 4 * 1024;

/** How many emptied pages are kept for reuse. */
const SPARE_PAGES_MAX = 2;

const RECORD_BYTES = 64;
const SHORT_ANSWER_BYTES = 24;
/** The same where the id has no time in it, and so the record has one. */
const SHORT_ANSWER_OF_CHOSEN_BYTES = 16;
const FORGOTTEN = -1;

// Where the fields are, in the units of the view that reads them.
const CONTENT_HASH = 4;
const LENGTH = 5;
const INDEX = 3;
const TERM_LOW = 8;
const DIGEST = 9;
const SINCE_MS = 7;
const TWO_POW_32 = 4294967296;
const ANSWER_WORD = 10;
const ANSWER_BYTE = 4 * ANSWER_WORD;

/** Answers that came one after the other. */
export class AnswerPage {
  /** The records: an id is at `16 * 4 * place`. */
  readonly bytes: Uint8Array = new Uint8Array(RECORD_BYTES * PAGE_ANSWERS);
  readonly words: Int32Array = new Int32Array(this.bytes.buffer);
  readonly numbers: Float64Array = new Float64Array(this.bytes.buffer);
  /** The bytes of the long answers. A larger buffer replaces it when it is full. */
  longBytes: Uint8Array = new Uint8Array(0);
  longEnd = 0;
  count = 0;
  /** What is above the low 32 bits of the terms of all answers here. */
  termHigh = 0;
  /** How many views hold this page. */
  viewCount = 0;

  /** Where the id at `place` starts in `bytes`. */
  idStart(place: number): number {
    return RECORD_BYTES * place;
  }

  /** The index of the entry that was answered at `place`. */
  index(place: number): Index {
    return this.numbers[8 * place + INDEX]!;
  }

  /** The term of that entry. */
  term(place: number): Term {
    return this.termHigh * TWO_POW_32 + (this.words[16 * place + TERM_LOW]! >>> 0);
  }

  /** The digest of the command that was answered at `place`, 0 where it is not known. */
  digest(place: number): number {
    return this.words[16 * place + DIGEST]!;
  }

  /** See {@linkcode RememberedAnswer.sinceMs}. */
  sinceMs(place: number): LogTimeMs {
    const issueTimeMs = requestIssueTimeMs(this.bytes, RECORD_BYTES * place);
    return issueTimeMs === 0 ? this.numbers[8 * place + SINCE_MS]! : issueTimeMs;
  }

  /** The hash of the id at `place`. */
  idHash(place: number): number {
    return hashRequestId(this.bytes, RECORD_BYTES * place);
  }

  /** What the answer at `place` adds to the hash of the queue. */
  contentHash(place: number): number {
    return this.words[16 * place + CONTENT_HASH]!;
  }

  /** The length of the answer at `place`, 0 where none is kept. */
  answerBytes(place: number): number {
    return Math.max(0, this.words[16 * place + LENGTH]!);
  }

  /** Whether the answer at `place` was too large to be kept. */
  isForgotten(place: number): boolean {
    return this.words[16 * place + LENGTH] === FORGOTTEN;
  }

  /** The answer at `place`: a view; null where it was too large to be kept. */
  answer(place: number): Uint8Array | null {
    if (this.isForgotten(place)) return null;
    const start = this.answerStart(place);
    return this.answerSource(place).subarray(start, start + this.answerBytes(place));
  }

  /** The bytes that the answer at `place` is in, from {@linkcode answerStart} on. */
  answerSource(place: number): Uint8Array {
    return this.#isLong(place, this.answerBytes(place)) ? this.longBytes : this.bytes;
  }

  /** Where the answer at `place` starts in its source. */
  answerStart(place: number): number {
    return this.#isLong(place, this.answerBytes(place))
      ? this.words[16 * place + ANSWER_WORD]!
      : RECORD_BYTES * place + ANSWER_BYTE;
  }

  /** Writes the answer at `place`, whose id is there, and when it was remembered. */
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

  /** Makes room for `length` more bytes and returns where they go. */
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

/** What is remembered beside the id and the bytes of the answer. */
interface RememberedAnswer {
  /** The hash of the id. */
  readonly hash: number;
  readonly index: Index;
  readonly term: Term;
  /** The log time at issue of an id that has one; else the log time at which it was applied. */
  readonly sinceMs: LogTimeMs;
  /** Of the command, not 0: 32 bits, by which another one is told that comes with its id. */
  readonly digest: number;
}

/** The queue as it was at one moment. */
export interface AnswerQueueView {
  readonly count: number;
  readonly pages: readonly AnswerPage[];
  /** How many places of each page were in use. */
  readonly pageCounts: readonly number[];
  /** The place of the oldest answer in the first page. */
  readonly firstPlace: number;
  /** Ends the view, once: its pages may be used again. One that is not ended costs only that. */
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

  /** The hash of all answers with what is remembered of them (content_hash.ts). */
  get contentHash(): number {
    return this.#contentHash;
  }

  /** How many answers there are. */
  get count(): number {
    return this.#count;
  }

  /** The bytes of all answers. */
  get answerBytes(): number {
    return this.#answerBytes;
  }

  /** The position of the oldest answer; there must be one. */
  get head(): number {
    assert(this.#count > 0, "the queue of answers is empty");
    return this.first;
  }

  /** The position of the oldest answer, or of the next one where there is none. */
  get first(): number {
    return ((this.#firstPageNumber << PAGE_BITS) + this.#firstPlace) >>> 0;
  }

  /** How far behind the oldest answer the next one will be. */
  get span(): number {
    const pages = this.#pages;
    return PAGE_ANSWERS * (pages.length - 1) + pages[pages.length - 1]!.count - this.#firstPlace;
  }

  /** The page of a position in the queue; its place is {@linkcode placeOf}. */
  pageAt(position: number): AnswerPage {
    const number = position >>> PAGE_BITS;
    const first = this.#firstPageNumber & (0xffffffff >>> PAGE_BITS);
    const page = this.#pages[(number - first) & (0xffffffff >>> PAGE_BITS)];
    if (page === undefined) {
      throw new AssertionError(`Position ${position} is not in the queue of answers`);
    }
    return page;
  }

  /**
   * Appends an answer.
   *
   * @param id Bytes that hold the id at `offset`.
   * @param options What is remembered, and the bytes of the answer, or null to keep none.
   * @returns The position.
   */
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

  /** Removes the oldest answer; what was read of it before stays valid until the next push. */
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

  /** The queue as it is now; what comes later does not change the view. */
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
    // The last page stays even when it is empty, so that shift need not make one.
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

/** The place in its page of the answer at a position. */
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

/** Copies a few bytes without the cost of a call into the engine, many bytes with it. */
function copyBytes(from: Uint8Array, to: Uint8Array, start: number): void {
  if (from.length > 64) {
    to.set(from, start);
    return;
  }
  for (let i = 0; i < from.length; i += 1) to[start + i] = from[i]!;
}

/** A hash, a signed integer that is never 0, of the 16 bytes at `offset`. */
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

/** The buckets of a table that holds few ids: 64 KiB. */
const BUCKETS_INITIAL = 1024;
const BUCKET_PAIRS = 7;
const BUCKET_BITS = 4;
const BUCKET_WORDS = 1 << BUCKET_BITS;
const BUCKET_MASK = BUCKET_WORDS - 1;
/** Where a bucket has the last position that found no room in it, and whether there was one. */
const OVERFLOW = 2 * BUCKET_PAIRS;
const HAS_OVERFLOW = OVERFLOW + 1;

/** The positions that are remembered, as they are at each moment. */
interface PositionRange {
  /** The oldest position. */
  readonly first: number;
  /** How far behind it the next one will be. */
  readonly span: number;
  /** How many there are. */
  readonly count: number;
}

/**
 * Finds the ids that are remembered, as a multimap from hashes to positions; whether the ids are
 * equal is for the caller to say. It is a hash table over one typed array, of buckets of one
 * line of the processor's cache each.
 *
 * ```
 * bucket  | 7 pairs: hash, 0 for a free place | position | position that found no room, if any |
 * ```
 *
 * An id has its pair in the bucket of its hash, or in the next one where that is full, and so on. A
 * bucket notes the last position that found no room in it: while that one is remembered, a search
 * goes on behind the bucket.
 *
 * **Nothing is removed** when an answer is dropped: that would read the table at one more random
 * place for every command, and what a command costs is mostly such reads. As answers are dropped in
 * the order of their positions, a pair whose position is not remembered any more says so by itself,
 * and its place is free for the next. (Positions come again after 2^32: whoever finds a pair looks
 * whether the id at its position is the one that it wants.)
 *
 * The table starts small, as ids are scattered: in one of full size each of the first ids would
 * touch a page of memory. When it is half full it takes its full size at once, so that no command
 * ever pays for the growth of a large table. With all ids there are it is four sevenths full at
 * most. The order of the pairs depends on history; nothing that is replicated may be read from it.
 */
export class RequestIdIndex {
  readonly #range: PositionRange;
  readonly #fullBuckets: number;
  /** Signed, as hashes are: see key_value_table.ts. */
  #words: Int32Array;
  #bucketMask: number;

  /** Creates an empty table for up to `countMax` ids whose positions are in `range`. */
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
   * Reads what a search for each of these hashes reads first, so that it lies in the processor's
   * cache then; see {@linkcode HookedStateMachine.prepare}. Returns what it read, or it would not
   * be.
   */
  touch(hashes: Int32Array, count: number): number {
    const words = this.#words;
    const mask = this.#bucketMask;
    let sum = 0;
    for (let at = 0; at < count; at += 1) sum ^= words[(hashes[at]! & mask) << BUCKET_BITS]!;
    return sum;
  }

  /** The place of the first id with this hash, or -1. */
  first(hash: number): number {
    return this.#scan((hash & this.#bucketMask) << BUCKET_BITS, hash);
  }

  /** The place of the next id with this hash behind `place`, or -1. */
  next(place: number, hash: number): number {
    return this.#scan(place + 2, hash);
  }

  /** The position that is held at a place. */
  positionAt(place: number): number {
    return this.#words[place + 1]! >>> 0;
  }

  /** Adds an id whose position is in the range; the caller knows that it is not there. */
  add(hash: number, position: number): void {
    const isHalfFull = 2 * this.#range.count > BUCKET_PAIRS * (this.#bucketMask + 1);
    if (isHalfFull && this.#bucketMask < this.#fullBuckets - 1) this.#grow();
    this.#put(hash, position);
  }

  /** Takes an id out that is still remembered. */
  remove(place: number): void {
    this.#words[place] = 0;
  }

  /** Positions come in their order, so that the last one without room in a bucket is the newest. */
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

  /** Searches from a place on, up to the bucket in which nothing was without room. */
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
