/**
 * A single timer for many deadlines. It fires at the earliest deadline.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";

/** The deadline can only be moved earlier. The timer does not keep the process alive. */
export class EarliestTimer {
  readonly #clock: Clock;
  readonly #fire: () => void;
  #timer: TimerHandle | null = null;
  #atMs = Infinity;

  /** `fire` must process the expired deadlines and arm the timer for the next one. */
  constructor(clock: Clock, fire: () => void) {
    this.#clock = clock;
    this.#fire = fire;
  }

  /** Ensures that the timer fires no later than `atMs`. */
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
