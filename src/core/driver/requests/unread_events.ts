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
const PRUNE_MIN = 100;

/** A client connection. Several watches may share one. */
export interface WatchConnection {
  readonly unreadBytes: number;
}

export class UnreadEvents {
  readonly #clock: Pick<Clock, "nowMs">;
  /** The connections that were sent events since their buffer was last seen empty. */
  readonly #connections = new Set<WatchConnection>();
  #pruneAtSize = PRUNE_MIN;
  /** An upper bound on the unread bytes of all connections. */
  #unreadBytesUpperBound = 0;
  #bytesSinceRecount = 0;
  #countedAtMs = -Infinity;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  maySend(connection: WatchConnection): boolean {
    if (this.#unreadBytesUpperBound < WATCHES_UNREAD_BYTES_MAX) return true;
    const isOld = this.#bytesSinceRecount >= COUNT_BYTES ||
      this.#clock.nowMs() - this.#countedAtMs >= COUNT_MS;
    if (isOld) this.#recountUnreadBytes();
    return this.#unreadBytesUpperBound < WATCHES_UNREAD_BYTES_MAX || connection.unreadBytes === 0;
  }

  recordSent(connection: WatchConnection, bytes: number): void {
    if (this.#connections.size >= this.#pruneAtSize) this.#recountUnreadBytes();
    this.#connections.add(connection);
    this.#unreadBytesUpperBound += bytes;
    this.#bytesSinceRecount += bytes;
  }

  #recountUnreadBytes(): void {
    this.#unreadBytesUpperBound = 0;
    this.#bytesSinceRecount = 0;
    this.#countedAtMs = this.#clock.nowMs();
    for (const conn of this.#connections) {
      const { unreadBytes } = conn;
      if (unreadBytes === 0) this.#connections.delete(conn);
      this.#unreadBytesUpperBound += unreadBytes;
    }
    this.#pruneAtSize = Math.max(PRUNE_MIN, 2 * this.#connections.size);
  }
}
