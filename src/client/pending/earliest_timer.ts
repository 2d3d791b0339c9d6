/**
 * A single timer for many deadlines. It fires at the earliest deadline.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";

/** The deadline can only be moved earlier. The timer does not keep the process alive. */
export class EarliestTimer {
  readonly #clock: Clock;
  readonly #onDeadline: () => void;
  #timer: TimerHandle | null = null;
  #deadlineMs = Infinity;

  /** `fire` must process the expired deadlines and arm the timer for the next one. */
  constructor(clock: Clock, fire: () => void) {
    this.#clock = clock;
    this.#onDeadline = fire;
  }

  /** Ensures that the timer fires no later than `atMs`. */
  arm(atMs: number): void {
    if (atMs >= this.#deadlineMs) return;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#deadlineMs = atMs;
    this.#timer = this.#clock.setTimer(() => {
      this.#timer = null;
      this.#deadlineMs = Infinity;
      this.#onDeadline();
    }, atMs - this.#clock.nowMs());
    this.#clock.unref?.(this.#timer);
  }

  clear(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#deadlineMs = Infinity;
  }
}
