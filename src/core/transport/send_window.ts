/**
 * Flow control for the connection that carries large messages. The send window limits the bytes in
 * flight. Without it, TCP would fill the kernel and router queues that this connection shares with
 * the main connection, and delay small messages such as heartbeats.
 *
 * The peer's acknowledgements show how long bytes take to arrive. If that time exceeds the limit,
 * the window shrinks in proportion (by Little's law, bytes in flight equal rate times delay). If
 * the time is well below the limit and data is waiting for the window, the window doubles.
 *
 * @module
 */
import { SEND_WINDOW_BYTES_FIRST, SEND_WINDOW_BYTES_MIN } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";

/** One write, which ended at the stream offset `endBytes`. */
interface UnackedWrite {
  readonly endBytes: number;
  readonly sentAtMs: number;
  /** The bytes in flight at that time, including this write. */
  readonly inFlightBytes: number;
}

export class SendWindow {
  readonly #clock: Clock;
  readonly #rttMs: number;
  readonly #delayMsMax: number;
  /** The writes that the peer has not acknowledged yet, oldest first. */
  #unackedWrites: UnackedWrite[] = [];
  #windowBytes = SEND_WINDOW_BYTES_FIRST;

  /** `rttMs` is the round-trip time without queueing. Queueing may add `delayMsMax`. */
  constructor(clock: Clock, options: { readonly rttMs: number; readonly delayMsMax: number }) {
    this.#clock = clock;
    this.#rttMs = options.rttMs;
    this.#delayMsMax = options.delayMsMax;
  }

  /** The maximum number of bytes in flight. */
  get bytes(): number {
    return this.#windowBytes;
  }

  recordSent(endBytes: number, inFlightBytes: number): void {
    this.#unackedWrites.push({ endBytes, sentAtMs: this.#clock.nowMs(), inFlightBytes });
  }

  /**
   * The peer has acknowledged the stream up to `endBytes`. `isBlocked` is true if more data is
   * waiting for space in the window.
   */
  recordAck(endBytes: number, isBlocked: boolean): void {
    let last: UnackedWrite | null = null;
    while (this.#unackedWrites.length > 0 && this.#unackedWrites[0]!.endBytes <= endBytes) {
      last = this.#unackedWrites.shift()!;
    }
    if (last === null) return;
    const takenMs = this.#clock.nowMs() - last.sentAtMs;
    const takenMsMax = this.#rttMs + this.#delayMsMax;
    if (takenMs > takenMsMax) {
      const wanted = Math.floor(last.inFlightBytes * takenMsMax / takenMs);
      this.#windowBytes = Math.max(SEND_WINDOW_BYTES_MIN, Math.min(this.#windowBytes, wanted));
    } else if (isBlocked && takenMs <= this.#rttMs + this.#delayMsMax / 2) this.#windowBytes *= 2;
  }

  /** Shrinks the window after an idle period, because network conditions may have changed. */
  reset(): void {
    this.#windowBytes = Math.min(this.#windowBytes, SEND_WINDOW_BYTES_FIRST);
  }
}
