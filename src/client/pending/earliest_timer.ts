/**
 * A single timer for many deadlines. It fires at the earliest deadline.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";

/**
 * A timer whose deadline can only be moved earlier. It does not keep the process alive
 * (`ProcessHold` does that).
 */
export class EarliestTimer {
  readonly #clock: Clock;
  readonly #fire: () => void;
  #timer: TimerHandle | null = null;
  #atMs = Infinity;

  /**
   * The `fire` callback must process the expired deadlines and arm the timer for the next deadline.
   */
  constructor(clock: Clock, fire: () => void) {
    this.#clock = clock;
    this.#fire = fire;
  }

  /**
   * Ensures that the timer fires no later than `atMs`. Does nothing if it is already armed for an
   * earlier time.
   */
  arm(atMs: number): void {
    if (atMs >= this.#atMs) return;
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#atMs = atMs;
    this.#timer = this.#clock.setTimer(() => {
      this.#timer = null;
      this.#atMs = Infinity;
      this.#fire();
    }, atMs - this.#clock.nowMs());
    this.#clock.unref?.(this.#timer);
  }

  clear(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#atMs = Infinity;
  }
}
