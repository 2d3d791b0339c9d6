/**
 * Records when the store itself fills the disk's queue. The syncs of the log then take seconds, and
 * the leader must not mistake that for a stalled disk (log_writer.ts).
 *
 * _Bulk writes_ are the parts of a large change, a large flush, and the sync of a large transaction
 * in the WAL. They count only while they run. An abandoned import, or pages that a reader keeps
 * from being flushed, do not use the disk.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";

/** 16 MiB. A smaller sync must not delay the replacement of a leader whose disk has stalled. */
export const BULK_PAGES = 4_096;
/** A leader checkpoints at 8,192 pages, so the flushes of small writes stay below this. */
const ORDINARY_FLUSH_PAGES_MAX = 12_288;

export class BulkWrites {
  /** True if a change of several parts was applied after the start of the last flush. */
  hasUnflushedParts = false;
  readonly #clock: Clock;
  #runningCount = 0;
  #lastEndMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The latest time at which a bulk write was running. */
  get lastAtMs(): number {
    return this.#runningCount > 0 ? this.#clock.nowMs() : this.#lastEndMs;
  }

  /** Counts `write` as running until it has settled, and returns it. */
  track<Result>(write: Promise<Result>): Promise<Result> {
    const end = (): void => {
      this.#runningCount -= 1;
      this.#lastEndMs = this.#clock.nowMs();
    };
    this.#runningCount += 1;
    write.then(end, end);
    return write;
  }

  /** Like `track`, but ignores a small flush, and an ordinary checkpoint of small writes. */
  trackFlush(flush: Promise<void>, pages: number): Promise<void> {
    const isBulk = pages >= (this.hasUnflushedParts ? BULK_PAGES : ORDINARY_FLUSH_PAGES_MAX);
    this.hasUnflushedParts = false;
    return isBulk ? this.track(flush) : flush;
  }
}
