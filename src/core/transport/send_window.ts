/**
 * The send window: the bytes that may be in flight on a connection for large messages, so that
 * small ones on another connection are not held up in the queues that both share: those of the
 * kernel and of the routers between. TCP fills them.
 *
 * What the peer tells to have received says how long bytes are under way. Where that is longer than
 * it may be, so much less is sent ahead (by Little's law bytes under way are rate times delay);
 * else twice as much, wherever the window was what held bytes back.
 *
 * @module
 */
import { SEND_WINDOW_BYTES_FIRST, SEND_WINDOW_BYTES_MIN } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";

/** The bytes up to a place in what was sent. */
interface Mark {
  readonly endBytes: number;
  readonly sentAtMs: number;
  /** What was under way then, these included. */
  readonly underWayBytes: number;
}

/** The window of one connection. */
export class SendWindow {
  readonly #clock: Clock;
  readonly #wayMs: number;
  readonly #delayMsMax: number;
  /** What was sent and not told to be received, oldest first. */
  #marks: Mark[] = [];
  #bytes = SEND_WINDOW_BYTES_FIRST;

  /**
   * Creates the window of a new connection.
   *
   * @param options `wayMs` is how long a byte takes there and an answer back where nothing waits;
   * `delayMsMax` by how much more bytes may be late.
   */
  constructor(clock: Clock, options: { readonly wayMs: number; readonly delayMsMax: number }) {
    this.#clock = clock;
    this.#wayMs = options.wayMs;
    this.#delayMsMax = options.delayMsMax;
  }

  /** How many bytes may be under way. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Notes that everything up to `endBytes` was sent. */
  sent(endBytes: number, underWayBytes: number): void {
    this.#marks.push({ endBytes, sentAtMs: this.#clock.nowMs(), underWayBytes });
  }

  /** The peer has everything up to `endBytes`; `isHolding` tells that more waits for the window. */
  received(endBytes: number, isHolding: boolean): void {
    let last: Mark | null = null;
    while (this.#marks.length > 0 && this.#marks[0]!.endBytes <= endBytes) {
      last = this.#marks.shift()!;
    }
    if (last === null) return;
    const takenMs = this.#clock.nowMs() - last.sentAtMs;
    const takenMsMax = this.#wayMs + this.#delayMsMax;
    if (takenMs > takenMsMax) {
      const wanted = Math.floor(last.underWayBytes * takenMsMax / takenMs);
      this.#bytes = Math.max(SEND_WINDOW_BYTES_MIN, Math.min(this.#bytes, wanted));
    } else if (isHolding && takenMs <= this.#wayMs + this.#delayMsMax / 2) this.#bytes *= 2;
  }

  /** Nothing was sent for a while: the line may be another one. */
  reset(): void {
    this.#bytes = Math.min(this.#bytes, SEND_WINDOW_BYTES_FIRST);
  }
}
