/**
 * Detects whether the database file lags far behind the applied changes. A new leader runs no SQL
 * until it has flushed all changed pages, so such a server should not be chosen as leader.
 *
 * The number of unflushed pages is not a good measure, because it rises and falls under sustained
 * writes. Instead, the file lags from one large change, or one long flush, until a flush has caught
 * up.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";

export const LARGE_CHANGE_PAGES: number = 64 * 1024 * 1024 / PAGE_BYTES;
export const LONG_FLUSH_MS = 5_000;

export class FlushLag {
  /** The time at which the latest large change was applied. */
  largeChangeAtMs = -Infinity;
  readonly #clock: Clock;
  /** The version of the latest large change, or null after its flush. */
  #unflushedLargeVersion: number | null = null;
  /** Null while no flush runs. */
  #flushStartMs: number | null = null;
  #wasLastFlushLong = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Only a flush ends the lag, so an earlier cause counts only if `isFlushDue`. */
  isBehind(isFlushDue: boolean): boolean {
    if (this.#isFlushLong) return true;
    return isFlushDue && (this.#unflushedLargeVersion !== null || this.#wasLastFlushLong);
  }

  /** Records that the database has reached `version` by changing that many pages at once. */
  changed(version: number, pages: number): void {
    if (pages < LARGE_CHANGE_PAGES) return;
    this.#unflushedLargeVersion = version;
    this.largeChangeAtMs = this.#clock.nowMs();
  }

  flushStarted(): void {
    this.#flushStartMs = this.#clock.nowMs();
  }

  /** Call it after every flush, even a failed or cancelled one. */
  flushEnded(): void {
    this.#wasLastFlushLong = this.#isFlushLong;
    this.#flushStartMs = null;
  }

  /** Records that the database file has all changes up to `version`. */
  flushed(version: number): void {
    if (version >= (this.#unflushedLargeVersion ?? 0)) this.#unflushedLargeVersion = null;
  }

  get #isFlushLong(): boolean {
    return this.#flushStartMs !== null && this.#clock.nowMs() - this.#flushStartMs > LONG_FLUSH_MS;
  }
}
