/**
 * The deduplication cache's index from request ids to positions in the result queue.
 *
 * @module
 */
import { assert, AssertionError } from "../../../base/assert.ts";

/** Hashes the request id at `offset` to a signed 32-bit integer that is never 0. */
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
  readonly #livePositions: PositionRange;
  readonly #bucketCountMax: number;
  #bucketWords: Int32Array;
  #bucketMask: number;

  constructor(range: PositionRange, countMax: number, buckets: number = BUCKETS_INITIAL) {
    assert(
      buckets > 0 && (buckets & (buckets - 1)) === 0,
      () => `the bucket count ${buckets} is not a power of two`,
    );
    this.#livePositions = range;
    let fullBuckets = buckets;
    while (4 * fullBuckets < countMax) fullBuckets *= 2;
    this.#bucketCountMax = fullBuckets;
    this.#bucketWords = new Int32Array(buckets << BUCKET_BITS);
    this.#bucketMask = buckets - 1;
  }

  /**
   * Prefetches buckets into the CPU cache. The return value only prevents the compiler from
   * removing the reads.
   */
  prefetch(hashes: Int32Array, count: number): number {
    const words = this.#bucketWords;
    const mask = this.#bucketMask;
    let sum = 0;
    for (let at = 0; at < count; at += 1) sum ^= words[(hashes[at]! & mask) << BUCKET_BITS]!;
    return sum;
  }

  /** Returns the first slot with this hash, or -1. */
  firstSlot(hash: number): number {
    return this.#scanForHash((hash & this.#bucketMask) << BUCKET_BITS, hash);
  }

  /** Returns the next slot with this hash, or -1. */
  nextSlot(slot: number, hash: number): number {
    return this.#scanForHash(slot + 2, hash);
  }

  positionAt(slot: number): number {
    return this.#bucketWords[slot + 1]! >>> 0;
  }

  /** `position` must be in the live range, and the id must not be in the table yet. */
  add(hash: number, position: number): void {
    const isHalfFull = 2 * this.#livePositions.count > BUCKET_PAIRS * (this.#bucketMask + 1);
    if (isHalfFull && this.#bucketMask < this.#bucketCountMax - 1) this.#grow();
    this.#insertPosition(hash, position);
  }

  remove(slot: number): void {
    this.#bucketWords[slot] = 0;
  }

  /** Positions must be inserted in queue order, so that each bucket records its newest overflow. */
  #insertPosition(hash: number, position: number): void {
    const words = this.#bucketWords;
    const { first, span } = this.#livePositions;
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
    const old = this.#bucketWords;
    this.#bucketWords = new Int32Array(this.#bucketCountMax << BUCKET_BITS);
    this.#bucketMask = this.#bucketCountMax - 1;
    const { first, span } = this.#livePositions;
    const age = (slot: number) => (old[slot + 1]! - first) >>> 0;
    const held: number[] = [];
    for (let start = 0; start < old.length; start += BUCKET_WORDS) {
      for (let slot = start; slot < start + OVERFLOW; slot += 2) {
        if (old[slot] !== 0 && age(slot) < span) held.push(slot);
      }
    }
    held.sort((one, other) => age(one) - age(other));
    for (const slot of held) this.#insertPosition(old[slot]!, old[slot + 1]!);
  }

  #scanForHash(from: number, hash: number): number {
    const words = this.#bucketWords;
    const { first, span } = this.#livePositions;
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
