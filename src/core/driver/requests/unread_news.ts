/**
 * The unread news that waits for the readers of all watches together.
 *
 * Each connection has a bound of its own, and there may be thousands whose readers are slow. So
 * beyond a bound in common a connection is told more only when it has read everything: it still
 * gets all, a message at a time, and what has to wait stays in the history, where it is once.
 *
 * What every connection holds is counted only near the bound, and not for every message: until then
 * all that was told counts as unread. A count also finds who is gone, so there is one whenever the
 * connections have doubled.
 *
 * @module
 */
import { WATCHES_UNREAD_BYTES_MAX } from "../../../base/limits.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";

/** How long a count is good, in milliseconds, and until how much was told since. */
const COUNT_MS = 5;
const COUNT_BYTES: number = WATCHES_UNREAD_BYTES_MAX / 8;

/** So many connections are remembered before a count looks which of them are gone. */
const LINES_MIN = 100;

/** A connection, which watches may share. */
export interface WatchLine {
  /** What waits for its reader. */
  readonly unreadBytes: number;
}

export class UnreadNews {
  readonly #clock: Pick<Clock, "nowMs">;
  /** Those that were told something since they were last found to have read everything. */
  readonly #lines = new Set<WatchLine>();
  #linesMax = LINES_MIN;
  /** What waits at most. */
  #bytes = 0;
  #bytesSinceCount = 0;
  #countedAtMs = -Infinity;

  /** Nothing waits. */
  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  /** How many connections it remembers. */
  get lineCount(): number {
    return this.#lines.size;
  }

  /** Whether watches may tell more on a connection. */
  mayTell(line: WatchLine): boolean {
    if (this.#bytes < WATCHES_UNREAD_BYTES_MAX) return true;
    const isOld = this.#bytesSinceCount >= COUNT_BYTES ||
      this.#clock.nowMs() - this.#countedAtMs >= COUNT_MS;
    if (isOld) this.#count();
    return this.#bytes < WATCHES_UNREAD_BYTES_MAX || line.unreadBytes === 0;
  }

  /** So much was told on a connection. */
  told(line: WatchLine, bytes: number): void {
    if (this.#lines.size >= this.#linesMax) this.#count();
    this.#lines.add(line);
    this.#bytes += bytes;
    this.#bytesSinceCount += bytes;
  }

  #count(): void {
    this.#bytes = 0;
    this.#bytesSinceCount = 0;
    this.#countedAtMs = this.#clock.nowMs();
    for (const line of this.#lines) {
      const { unreadBytes } = line;
      if (unreadBytes === 0) this.#lines.delete(line);
      this.#bytes += unreadBytes;
    }
    this.#linesMax = Math.max(LINES_MIN, 2 * this.#lines.size);
  }
}
