/**
 * Limits the total memory that unread watch events use across all connections.
 *
 * Each connection has its own limit, but there may be thousands of slow readers. After the shared
 * limit is reached, a connection receives more events only when its buffer is empty. It still
 * receives every event, one message at a time. The delayed events stay in the history, which stores
 * them only once.
 *
 * The total is an upper estimate: all sent bytes count as unread until the buffers are measured.
 * They are measured near the limit, and even then not for every message. A measurement also drops
 * closed connections, so one runs whenever the number of tracked connections has doubled.
 *
 * @module
 */
import { WATCHES_UNREAD_BYTES_MAX } from "../../../base/limits.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";

/**
 * A measurement of the buffers stays valid for this long, or until `COUNT_BYTES` more were sent.
 */
const COUNT_MS = 5;
const COUNT_BYTES: number = WATCHES_UNREAD_BYTES_MAX / 8;

/** The number of tracked connections at which closed and idle connections are first pruned. */
const LINES_MIN = 100;

/** A client connection. Several watches may share one. */
export interface WatchLine {
  readonly unreadBytes: number;
}

export class UnreadNews {
  readonly #clock: Pick<Clock, "nowMs">;
  /** The connections that were sent events since their buffer was last seen empty. */
  readonly #lines = new Set<WatchLine>();
  #linesMax = LINES_MIN;
  /** An upper bound on the unread bytes of all connections. */
  #bytes = 0;
  #bytesSinceCount = 0;
  #countedAtMs = -Infinity;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  get lineCount(): number {
    return this.#lines.size;
  }

  mayTell(line: WatchLine): boolean {
    if (this.#bytes < WATCHES_UNREAD_BYTES_MAX) return true;
    const isOld = this.#bytesSinceCount >= COUNT_BYTES ||
      this.#clock.nowMs() - this.#countedAtMs >= COUNT_MS;
    if (isOld) this.#count();
    return this.#bytes < WATCHES_UNREAD_BYTES_MAX || line.unreadBytes === 0;
  }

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
