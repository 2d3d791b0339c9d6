/**
 * The deduplication cache recognizes a retried command by its request id and returns the original
 * result. The cache is replicated, so it uses no clock and no randomness.
 *
 * A user-chosen id has no timestamp (see command_id.ts), so the cache uses the time at which its
 * command was applied. The rules, in order:
 *
 * 1. A result is *stale* if it is older than `windowMs`. Each command first evicts stale results,
 *    but only a few, so that no command is slow.
 * 2. An id that is in the cache is a duplicate, except that a stale user-chosen id counts as new.
 * 3. An id whose timestamp is more than `windowMs` in the future is invalid.
 * 4. An id is expired if its timestamp is older than the window, or at or below the *floor*. The
 *    floor is the highest timestamp of any id that was evicted before it became stale. An id with a
 *    timestamp is therefore never applied twice.
 * 5. Any other id is new. After its command is applied, the oldest results are evicted until the
 *    cache is within its count and size limits.
 *
 * Evicting a result under rule 5 would be harmful in two cases:
 *
 * - Its timestamp is in the future, because the client's estimate ran ahead while there was no
 *   leader. The eviction would raise the floor above the ids of all other clients.
 * - Its id is user-chosen and not yet stale, so rule 4 could not reject a retry.
 *
 * Such results are *carried* to the back of the queue instead. Each new command adds two carries to
 * a capped budget. This bounds the work per command, and limits such ids to two thirds of the
 * cache.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  DEDUP_CACHE_BYTES_MAX,
  DEDUP_RESULT_BYTES_MAX,
  REQUEST_IDS_MAX,
  REQUEST_WINDOW_MS,
} from "../../../base/limits.ts";
import type { Index, LogTimeMs, Term } from "../../../base/types.ts";
import { HASH_SEED, hashInteger } from "../content_hash.ts";
import { COMMANDS_AHEAD_MAX } from "../hooked_state_machine.ts";
import type { CommandsAhead } from "../state_machine.ts";
import { hashRequestId, RequestIdIndex } from "./request_id_index.ts";
import type { ResultRecord } from "./result_page.ts";
import { ResultQueue, type ResultQueueView, slotInPage } from "./result_queue.ts";
import { requestIssueTimeMs } from "../../../wire/messages/command_id.ts";

export const STALE_EVICTIONS_MAX = 16;

/**
 * The amount that each new command adds to the carry budget. A carry moves a result to the back of
 * the queue instead of evicting it.
 */
export const CARRIES_PER_COMMAND = 2;

/** The cap on the carry budget: how many results can be requeued instead of evicted in a row. */
export const CARRIES_SAVED_MAX = 4096;

/** These limits must be the same on all replicas. */
export interface DeduplicationLimits {
  /** The maximum number of cached request ids. Default: {@linkcode REQUEST_IDS_MAX}. */
  readonly idsMax: number;
  readonly totalResultBytesMax: number;
  /** For a larger result, only the id and metadata are cached. */
  readonly resultBytesMax: number;
  /** The retention period, in log time. */
  readonly windowMs: number;
}

export const DEDUPLICATION_LIMITS: DeduplicationLimits = {
  idsMax: REQUEST_IDS_MAX,
  totalResultBytesMax: DEDUP_CACHE_BYTES_MAX,
  resultBytesMax: DEDUP_RESULT_BYTES_MAX,
  windowMs: REQUEST_WINDOW_MS,
};

/**
 * Returns the limits of the deduplication cache for a cluster that runs the SQL store. The SQL
 * store rewrites the cache at every save, so it has a smaller one.
 */
export function limitsBesideSql(
  limits: DeduplicationLimits = DEDUPLICATION_LIMITS,
): DeduplicationLimits {
  return {
    ...limits,
    idsMax: Math.min(limits.idsMax, 32_768),
    totalResultBytesMax: 4 * 1024 * 1024,
  };
}

export type DeduplicationVerdict = "new" | "duplicate" | "expired" | "invalid";

/** The result of a command, and the log position at which it was applied. */
export interface CachedResult {
  readonly index: Index;
  readonly term: Term;
  /** A copy of the result, or null if it was too large to cache. */
  readonly result: Uint8Array | null;
}

export interface DigestedResult extends CachedResult {
  /** The digest of the command, or 0 if it is unknown. */
  readonly digest: number;
}

interface DeduplicationCounters {
  /** The highest log time that the cache has seen. */
  readonly nowMs: LogTimeMs;
  readonly floorMs: LogTimeMs;
  readonly requeueCredits: number;
}

export interface DeduplicationView extends DeduplicationCounters {
  readonly queue: ResultQueueView;
}

export class Deduplication {
  readonly limits: DeduplicationLimits;
  readonly #resultQueue = new ResultQueue();
  readonly #requestIdIndex: RequestIdIndex;
  #nowMs: LogTimeMs = 0;
  #floorMs: LogTimeMs = 0;
  #requeueCredits = 0;
  /**
   * The current command's record. `classifyCommand` sets `hash` and `sinceMs`, and `cacheResult` the rest.
   */
  readonly #currentRecord: ResultRecord = {
    idHash: 0,
    index: 0,
    term: 0,
    sinceMs: 0,
    digest: 0,
    result: null,
  };
  readonly #prefetchHashes = new Int32Array(COMMANDS_AHEAD_MAX);
  #prefetchSink = 0;
  /** The queue position of the duplicate that the last `classifyCommand` call found. */
  #duplicatePosition = 0;

  constructor(limits: DeduplicationLimits = DEDUPLICATION_LIMITS) {
    assert(limits.idsMax > 0, () => `the limit of ${limits.idsMax} ids is not positive`);
    this.limits = limits;
    this.#requestIdIndex = new RequestIdIndex(this.#resultQueue, limits.idsMax);
  }

  get count(): number {
    return this.#resultQueue.count;
  }

  get hash(): number {
    let hash = hashInteger(HASH_SEED, this.#nowMs);
    hash = hashInteger(hash, this.#floorMs);
    hash = hashInteger(hash, this.#requeueCredits);
    hash = hashInteger(hash, this.#resultQueue.count);
    return hashInteger(hash, this.#resultQueue.contentHash);
  }

  /** Covers the records that `hash` misses because their results are empty. */
  get emptyResultsHash(): number {
    return this.#resultQueue.emptyResultsHash;
  }

  get resultBytes(): number {
    return this.#resultQueue.resultBytes;
  }

  has(id: Uint8Array): boolean {
    return this.#findIndexSlot(id, hashRequestId(id, 0), 0) >= 0;
  }

  /**
   * Classifies the next command. The caller must apply a new command and call
   * {@linkcode cacheResult}. For a duplicate, `cachedResult` returns the result. `id` contains the
   * request id at `offset`.
   */
  classifyCommand(id: Uint8Array, logTimeMs: LogTimeMs, offset = 0): DeduplicationVerdict {
    const nowMs = this.#nowMs = Math.max(this.#nowMs, logTimeMs);
    this.#evictStale();
    const issueTimeMs = requestIssueTimeMs(id, offset);
    this.#currentRecord.sinceMs = issueTimeMs === 0 ? nowMs : issueTimeMs;
    const hash = this.#currentRecord.idHash = hashRequestId(id, offset);
    const slot = this.#findIndexSlot(id, hash, offset);
    if (slot >= 0) {
      const position = this.#requestIdIndex.positionAt(slot);
      if (issueTimeMs !== 0 || !this.#isStale(position)) {
        this.#duplicatePosition = position;
        return "duplicate";
      }
      // The stale result stays in the queue until it is evicted, but lookups cannot find it.
      this.#requestIdIndex.remove(slot);
      return "new";
    }
    if (issueTimeMs === 0) return "new";
    if (issueTimeMs > nowMs + this.limits.windowMs) return "invalid";
    if (issueTimeMs < nowMs - this.limits.windowMs) return "expired";
    return issueTimeMs <= this.#floorMs ? "expired" : "new";
  }

  /** Caches the result of the command that the last `classifyCommand` call reported as new. */
  cacheResult(
    id: Uint8Array,
    entry: Pick<CachedResult, "index" | "term">,
    result: Uint8Array,
    digest: number,
    offset = 0,
  ): void {
    const record = this.#currentRecord;
    record.index = entry.index;
    record.term = entry.term;
    record.digest = digest;
    record.result = result.length <= this.limits.resultBytesMax ? result : null;
    this.#requestIdIndex.add(record.idHash, this.#resultQueue.push(id, record, offset));
    if (this.#requeueCredits < CARRIES_SAVED_MAX) this.#requeueCredits += CARRIES_PER_COMMAND;
    while (
      this.#resultQueue.count > this.limits.idsMax ||
      (this.#resultQueue.resultBytes > this.limits.totalResultBytesMax &&
        this.#resultQueue.count > 1)
    ) {
      this.#evictOldest();
    }
  }

  prefetch({ bytes, starts, count }: CommandsAhead): void {
    const hashes = this.#prefetchHashes;
    for (let at = 0; at < count; at += 1) hashes[at] = hashRequestId(bytes, starts[at]!);
    this.#prefetchSink = this.#requestIdIndex.prefetch(hashes, count);
  }

  /** Returns the result of the duplicate that the last `classifyCommand` call found. */
  cachedResult(): DigestedResult {
    const page = this.#resultQueue.pageAt(this.#duplicatePosition);
    const slot = slotInPage(this.#duplicatePosition);
    return {
      index: page.index(slot),
      term: page.term(slot),
      result: page.result(slot),
      digest: page.digest(slot),
    };
  }

  view(): DeduplicationView {
    return {
      nowMs: this.#nowMs,
      floorMs: this.#floorMs,
      requeueCredits: this.#requeueCredits,
      queue: this.#resultQueue.view(),
    };
  }

  /** The cache must still be empty. */
  restoreCounters(counters: DeduplicationCounters): void {
    assert(
      this.#resultQueue.count === 0,
      () => `the cache already holds ${this.#resultQueue.count} results`,
    );
    this.#nowMs = counters.nowMs;
    this.#floorMs = counters.floorMs;
    this.#requeueCredits = counters.requeueCredits;
  }

  /** Results must be restored oldest first. */
  restoreResult(id: Uint8Array, cached: DigestedResult & { readonly sinceMs: LogTimeMs }): void {
    assert(
      this.#resultQueue.count < this.limits.idsMax,
      () => `the cache is full with ${this.#resultQueue.count} results`,
    );
    const { index, term, sinceMs, result, digest } = cached;
    const idHash = hashRequestId(id, 0);
    // A user-chosen id appears twice if it was reused after the window. The later result wins.
    const slot = this.#findIndexSlot(id, idHash);
    if (slot >= 0) this.#requestIdIndex.remove(slot);
    const position = this.#resultQueue.push(id, { idHash, index, term, sinceMs, digest, result });
    this.#requestIdIndex.add(idHash, position);
  }

  #findIndexSlot(id: Uint8Array, hash: number, offset = 0): number {
    let slot = this.#requestIdIndex.firstSlot(hash);
    while (slot >= 0 && !this.#isIdAt(this.#requestIdIndex.positionAt(slot), id, offset)) {
      slot = this.#requestIdIndex.nextSlot(slot, hash);
    }
    return slot;
  }

  #isIdAt(position: number, id: Uint8Array, offset: number): boolean {
    const page = this.#resultQueue.pageAt(position);
    const slot = slotInPage(position);
    // Positions wrap around, so an old index entry can point to an unused slot.
    if (slot >= page.count) return false;
    const start = page.idStart(slot);
    for (let i = 0; i < 16; i += 1) {
      if (page.bytes[start + i] !== id[offset + i]) return false;
    }
    return true;
  }

  #isStale(position: number): boolean {
    const sinceMs = this.#resultQueue.pageAt(position).issuedAtMs(slotInPage(position));
    return sinceMs < this.#nowMs - this.limits.windowMs;
  }

  #evictStale(): void {
    for (let i = 0; i < STALE_EVICTIONS_MAX; i += 1) {
      if (this.#resultQueue.count === 0 || !this.#isStale(this.#resultQueue.head)) return;
      this.#resultQueue.shift();
    }
  }

  /** Evicts or carries the oldest result. See rule 5 at the top of this file. */
  #evictOldest(): void {
    const position = this.#resultQueue.head;
    const page = this.#resultQueue.pageAt(position);
    const slot = slotInPage(position);
    const sinceMs = page.issuedAtMs(slot);
    const isChosen = requestIssueTimeMs(page.bytes, page.idStart(slot)) === 0;
    const isCarried = isChosen ? !this.#isStale(position) : sinceMs > this.#nowMs;
    if (isCarried && this.#requeueCredits > 0) {
      this.#requeueCredits -= 1;
      this.#requeueOldest(position);
      return;
    }
    if (!isChosen) this.#floorMs = Math.max(this.#floorMs, sinceMs);
    this.#resultQueue.shift();
  }

  #requeueOldest(position: number): void {
    const page = this.#resultQueue.pageAt(position);
    const slot = slotInPage(position);
    const idHash = page.idHash(slot);
    const record = {
      idHash,
      index: page.index(slot),
      term: page.term(slot),
      sinceMs: page.issuedAtMs(slot),
      digest: page.digest(slot),
      result: page.result(slot),
    };
    const moved = this.#resultQueue.push(page.bytes, record, page.idStart(slot));
    this.#resultQueue.shift();
    this.#requestIdIndex.add(idHash, moved);
  }
}
