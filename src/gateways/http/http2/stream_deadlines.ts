/**
 * Looks at the streams of a connection when the time of one of them may be over. One timer serves
 * all: nearly every call is answered long before its time, and a timer of its own would cost more
 * than the call.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../../runtime/runtime.ts";

/** It looks at least so often: runtimes have timers for some days, and clients may say years. */
const LOOK_MS_MAX = 24 * 60 * 60 * 1000;

/** Who has something that ends. */
export interface Mortal {
  /** When its time is over, on the monotonic clock; infinite for never. */
  readonly dueMs: number;
  /** Its time is over. */
  expire(): void;
}

export class StreamDeadlines {
  readonly #clock: Clock;
  readonly #streams: () => readonly Mortal[];
  #timer: TimerHandle | null = null;
  #wakeAtMs = Infinity;

  /** Watches what `streams` returns. */
  constructor(clock: Clock, streams: () => readonly Mortal[]) {
    this.#clock = clock;
    this.#streams = streams;
  }

  /** Something is due at `atMs`. */
  wakeAt(atMs: number): void {
    if (atMs >= this.#wakeAtMs) return;
    this.close();
    this.#wakeAtMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.nowMs());
    this.#timer = this.#clock.setTimer(() => this.#look(), Math.min(delayMs, LOOK_MS_MAX));
  }

  /** Nothing is due any more. */
  close(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#wakeAtMs = Infinity;
  }

  #look(): void {
    this.#timer = null;
    this.#wakeAtMs = Infinity;
    const nowMs = this.#clock.nowMs();
    let nextMs = Infinity;
    for (const stream of this.#streams()) {
      if (stream.dueMs <= nowMs) stream.expire();
      else nextMs = Math.min(nextMs, stream.dueMs);
    }
    if (nextMs !== Infinity) this.wakeAt(nextMs);
  }
}
