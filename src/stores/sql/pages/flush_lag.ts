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

/** A new leader must flush its changed pages before it serves, so their number stays small. */
export const FLUSH_PAGES = 1024;
export const LARGE_CHANGE_PAGES: number = 64 * 1024 * 1024 / PAGE_BYTES;
/** A flush is long after this time, if as many pages are unflushed as in a large change. */
const LONG_LARGE_FLUSH_MS = 5_000;
/** With fewer pages, the limit is higher, because a busy server often needs several seconds. */
export const LONG_FLUSH_MS = 20_000;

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

  isBehind(unflushedPages: number): boolean {
    if (this.#isFlushLong(unflushedPages)) return true;
    // Fewer pages start no flush, so nothing would end the lag.
    if (unflushedPages < FLUSH_PAGES) return false;
    return this.#unflushedLargeVersion !== null || this.#wasLastFlushLong;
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

  /** Call it after every flush, even a failed one. `unflushedPages` includes that flush's pages. */
  flushEnded(unflushedPages: number): void {
    this.#wasLastFlushLong = this.#isFlushLong(unflushedPages);
    this.#flushStartMs = null;
  }

  /** Records that the database file has all changes up to `version`. */
  flushed(version: number): void {
    if (version >= (this.#unflushedLargeVersion ?? 0)) this.#unflushedLargeVersion = null;
  }

  #isFlushLong(unflushedPages: number): boolean {
    if (this.#flushStartMs === null) return false;
    const limitMs = unflushedPages >= LARGE_CHANGE_PAGES ? LONG_LARGE_FLUSH_MS : LONG_FLUSH_MS;
    return this.#clock.nowMs() - this.#flushStartMs > limitMs;
  }
}
