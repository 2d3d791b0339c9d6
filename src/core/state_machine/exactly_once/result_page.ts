/**
 * One page of the deduplication cache's results. No object is allocated per result.
 *
 * Each result has a 32-byte *record*, which refers to a block of *details*. Both consist of 32-bit
 * words:
 *
 * ```
 * record   0  request id                     details  0  length of the result; -1 if not stored
 *          4  hash of the record                      1  high 32 bits of the log index
 *          5  digest of the command                   2  term (2 words)
 *          6  low 32 bits of the log index            4  the result, padded with zeros
 *          7  first word of the details               …  sinceMs (2 words), only for a
 *                                                        user-chosen id, which has no timestamp
 * ```
 *
 * Consecutive records with equal details share one block. The results of consecutive puts differ
 * only in the revision, which rises with the log index. The page therefore stores that word of a
 * result as its difference from the log index, so that a run of puts needs only one block. The
 * subtraction is reversible for any result, whatever the word means.
 *
 * @module
 */
import { getUint32, putUint32 } from "../../../base/bytes.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { finishHash, hashBytes, hashInteger } from "../content_hash.ts";
import type { SnapshotFrameWriter } from "../snapshot_frames.ts";
import { COMMAND_ID_BYTES, requestIssueTimeMs } from "../../../wire/messages/command_id.ts";
import { hashRequestId } from "./request_id_index.ts";

export const PAGE_BITS = 12;
export const PAGE_SLOTS = 1 << PAGE_BITS;

/** A page is full once its details exceed this size (256 KiB). */
const DETAILS_WORDS_FULL = 64 * 1024;
const DETAILS_WORDS_INITIAL = 64;

const RECORD_WORDS = 8;
const RECORD_BYTES = 4 * RECORD_WORDS;
const NOT_STORED = -1;
const TWO_POW_32 = 4294967296;

// Word offsets within a record.
const CONTENT_HASH = 4;
const DIGEST = 5;
const INDEX_LOW = 6;
const DETAILS = 7;

// Word offsets within a block of details.
const LENGTH = 0;
const INDEX_HIGH = 1;
const TERM = 2;
const RESULT = 4;

/** The word of a result in which a put's result has the low 32 bits of the revision. */
const REVISION_WORD = 2;
/** Shorter results do not contain that whole word, and are stored unchanged. */
const REVISION_END = 4 * (REVISION_WORD + 1);

export interface ResultRecord {
  /** The hash of the request id. */
  idHash: number;
  index: Index;
  term: Term;
  /** The timestamp in the request id or, for a user-chosen id, the log time of the command. */
  sinceMs: LogTimeMs;
  /** The digest of the command, or 0 if it is unknown. */
  digest: number;
  /** Null if the result is too large to store. */
  result: Uint8Array | null;
}

export class ResultPage {
  /** The records. Other modules read only the request ids, at `idStart`. */
  readonly bytes: Uint8Array = new Uint8Array(RECORD_BYTES * PAGE_SLOTS);
  count = 0;
  /** The number of snapshot views that refer to this page. */
  viewCount = 0;
  readonly #records = new Int32Array(this.bytes.buffer);
  #details = new Int32Array(DETAILS_WORDS_INITIAL);
  /** The first word of the newest block of details. The block ends at `#detailsEnd`. */
  #lastBlockStart = 0;
  #detailsEnd = 0;

  get hasSpace(): boolean {
    return this.count < PAGE_SLOTS && this.#detailsEnd <= DETAILS_WORDS_FULL;
  }

  /** False while a view reads the page, or if a large result has enlarged it. */
  get isReusable(): boolean {
    return this.viewCount === 0 && this.#details.length <= 2 * DETAILS_WORDS_FULL;
  }

  /** The size of the page's buffers, including unused space. */
  get allocatedBytes(): number {
    return this.bytes.length + this.#details.byteLength;
  }

  clear(): void {
    this.count = 0;
    this.#lastBlockStart = 0;
    this.#detailsEnd = 0;
  }

  idStart(slot: number): number {
    return RECORD_BYTES * slot;
  }

  idHash(slot: number): number {
    return hashRequestId(this.bytes, RECORD_BYTES * slot);
  }

  contentHash(slot: number): number {
    return this.#records[RECORD_WORDS * slot + CONTENT_HASH]!;
  }

  /** Supplements `contentHash`, which is the same for all empty results. Otherwise 0. */
  emptyResultHash(slot: number): number {
    if (this.#details[this.#detailsBlockStart(slot) + LENGTH] !== 0) return 0;
    return hashResultRecord({
      idHash: this.idHash(slot),
      index: this.index(slot),
      term: this.term(slot),
      sinceMs: this.issuedAtMs(slot),
      digest: this.digest(slot),
      result: null,
    });
  }

  /** Returns 0 if the digest is unknown. */
  digest(slot: number): number {
    return this.#records[RECORD_WORDS * slot + DIGEST]!;
  }

  index(slot: number): Index {
    const high = this.#details[this.#detailsBlockStart(slot) + INDEX_HIGH]!;
    return high * TWO_POW_32 + (this.#indexLowWord(slot) >>> 0);
  }

  term(slot: number): Term {
    return this.#integerAt(this.#detailsBlockStart(slot) + TERM);
  }

  issuedAtMs(slot: number): LogTimeMs {
    const issueTimeMs = requestIssueTimeMs(this.bytes, RECORD_BYTES * slot);
    if (issueTimeMs !== 0) return issueTimeMs;
    return this.#integerAt(
      this.#detailsBlockStart(slot) + RESULT + wordCountOf(this.resultBytes(slot)),
    );
  }

  /** Returns 0 if the result was too large to store. */
  resultBytes(slot: number): number {
    return Math.max(0, this.#details[this.#detailsBlockStart(slot) + LENGTH]!);
  }

  isNotStored(slot: number): boolean {
    return this.#details[this.#detailsBlockStart(slot) + LENGTH] === NOT_STORED;
  }

  /** Returns a copy of the result, or null if it was too large to store. */
  result(slot: number): Uint8Array | null {
    if (this.isNotStored(slot)) return null;
    const start = 4 * (this.#detailsBlockStart(slot) + RESULT);
    const result = new Uint8Array(this.#details.buffer, start, this.resultBytes(slot)).slice();
    if (result.length >= REVISION_END) {
      putUint32(result, 4 * REVISION_WORD, this.#originalRevisionWord(slot));
    }
    return result;
  }

  /** Writes the request id, the digest if it is known, and the result. */
  writeTo(writer: SnapshotFrameWriter, slot: number): void {
    writer.putWords(this.#records, RECORD_WORDS * slot, COMMAND_ID_BYTES);
    if (this.digest(slot) !== 0) writer.putWord(this.digest(slot));
    const first = this.#detailsBlockStart(slot) + RESULT;
    const length = this.resultBytes(slot);
    if (length < REVISION_END) return writer.putWords(this.#details, first, length);
    writer.putWords(this.#details, first, 4 * REVISION_WORD);
    writer.putWord(this.#originalRevisionWord(slot));
    writer.putWords(this.#details, first + REVISION_WORD + 1, length - REVISION_END);
  }

  /** Returns the slot of the new record. `id` contains the request id at `offset`. */
  append(id: Uint8Array, offset: number, record: Readonly<ResultRecord>): number {
    const slot = this.count;
    const records = this.#records;
    const word = RECORD_WORDS * slot;
    for (let at = 0; at < COMMAND_ID_BYTES / 4; at += 1) {
      records[word + at] = getUint32(id, offset + 4 * at);
    }
    records[word + CONTENT_HASH] = hashResultRecord(record);
    records[word + DIGEST] = record.digest;
    records[word + INDEX_LOW] = record.index;
    const end = this.#writeDetails(record, requestIssueTimeMs(id, offset) === 0);
    if (!this.#repeatsLastBlock(end)) {
      this.#lastBlockStart = this.#detailsEnd;
      this.#detailsEnd = end;
    }
    records[word + DETAILS] = this.#lastBlockStart;
    this.count = slot + 1;
    if (!this.hasSpace) this.#trimDetails();
    return slot;
  }

  /** Writes a block after the existing blocks, without adding it to them. Returns its end. */
  #writeDetails(record: Readonly<ResultRecord>, isChosenId: boolean): number {
    const { index, result } = record;
    const start = this.#detailsEnd;
    const length = result === null ? 0 : result.length;
    const resultEnd = start + RESULT + wordCountOf(length);
    const end = isChosenId ? resultEnd + 2 : resultEnd;
    if (end > this.#details.length) this.#growDetails(end);
    const details = this.#details;
    details[start + LENGTH] = result === null ? NOT_STORED : length;
    details[start + INDEX_HIGH] = highWordOf(index);
    this.#setInteger(start + TERM, record.term);
    if (result !== null) copyToWords(result, details, start + RESULT);
    if (length >= REVISION_END) details[start + RESULT + REVISION_WORD]! -= index | 0;
    if (isChosenId) this.#setInteger(resultEnd, record.sinceMs);
    return end;
  }

  /** True if the words from `#detailsEnd` to `end` equal the newest block. */
  #repeatsLastBlock(end: number): boolean {
    const details = this.#details;
    const start = this.#detailsEnd;
    const size = end - start;
    if (size !== start - this.#lastBlockStart) return false;
    for (let at = start; at < end; at += 1) if (details[at] !== details[at - size]) return false;
    return true;
  }

  #growDetails(wordsMin: number): void {
    const larger = new Int32Array(Math.max(2 * this.#details.length, wordsMin));
    larger.set(this.#details);
    this.#details = larger;
  }

  /** Frees the unused part of the details, which `#growDetails` can make as large as the used part. */
  #trimDetails(): void {
    const wordCount = Math.max(DETAILS_WORDS_INITIAL, this.#detailsEnd);
    if (wordCount < this.#details.length) this.#details = this.#details.slice(0, wordCount);
  }

  #detailsBlockStart(slot: number): number {
    return this.#records[RECORD_WORDS * slot + DETAILS]!;
  }

  #indexLowWord(slot: number): number {
    return this.#records[RECORD_WORDS * slot + INDEX_LOW]!;
  }

  /** Returns the original value of the result's `REVISION_WORD`. */
  #originalRevisionWord(slot: number): number {
    const difference = this.#details[this.#detailsBlockStart(slot) + RESULT + REVISION_WORD]!;
    return (difference + this.#indexLowWord(slot)) | 0;
  }

  #integerAt(word: number): number {
    return (this.#details[word]! >>> 0) + this.#details[word + 1]! * TWO_POW_32;
  }

  #setInteger(word: number, integer: number): void {
    this.#details[word] = integer;
    this.#details[word + 1] = highWordOf(integer);
  }
}

function wordCountOf(byteCount: number): number {
  return (byteCount + 3) >>> 2;
}

function highWordOf(integer: number): number {
  return integer < TWO_POW_32 ? 0 : Math.floor(integer / TWO_POW_32);
}

function hashResultRecord(
  { idHash, index, term, sinceMs, digest, result }: ResultRecord,
): number {
  let hash = hashInteger(idHash, index);
  hash = hashInteger(hash, term);
  hash = hashInteger(hash, sinceMs);
  if (digest !== 0) hash = hashInteger(hash, digest);
  return finishHash(result === null ? hash : hashBytes(hash, result));
}

/** Up to this many bytes, a loop is faster than `set`, which needs a new view. */
const SHORT_BYTES = 128;

/** Pads the last word with zeros. */
function copyToWords(from: Uint8Array, to: Int32Array, firstWord: number): void {
  const { length } = from;
  if (length > SHORT_BYTES) {
    to[firstWord + wordCountOf(length) - 1] = 0;
    new Uint8Array(to.buffer, 4 * firstWord, length).set(from);
    return;
  }
  const wholeWords = length >>> 2;
  for (let at = 0; at < wholeWords; at += 1) to[firstWord + at] = getUint32(from, 4 * at);
  if (4 * wholeWords === length) return;
  let rest = 0;
  for (let at = length - 1; at >= 4 * wholeWords; at -= 1) rest = (rest << 8) | from[at]!;
  to[firstWord + wholeWords] = rest;
}
