/**
 * Keeps the process alive while the application waits for a response. All other timers and open
 * connections of a client are unreferenced (`unref`), so an application can exit without closing
 * its client.
 *
 * Some runtimes cannot unreference a connection attempt. After the last waiter has left, pending
 * connection attempts are therefore cancelled after a short grace period.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import { EarliestTimer } from "./earliest_timer.ts";

/**
 * How long a connection attempt may continue after the last waiter has left, in milliseconds. Most
 * attempts succeed within this time.
 */
const DIAL_GRACE_MS = 250;

/** A timer delay that is effectively infinite, in milliseconds. */
const NEVER_MS = 1e12;

/** The owner of the client's connection attempts. */
export interface Dialer {
  /** True if a connection attempt is in progress. */
  readonly isDialing: boolean;
  /** Cancels all connection attempts. */
  abandonDials(): void;
}

/**
 * Counts waiters, and keeps the process alive while there are any. Has no effect if the clock does
 * not support `ref`.
 */
export class ProcessHold {
  readonly #clock: Clock;
  readonly #dialer: Dialer | null;
  readonly #grace: EarliestTimer;
  /** A timer that never fires. It is referenced while there are waiters. */
  #timer: TimerHandle | null = null;
  #waiterCount = 0;

  /** Omit `dialer` if there are no connection attempts that could outlive the waiters. */
  constructor(clock: Clock, dialer: Dialer | null = null) {
    this.#clock = clock;
    this.#dialer = dialer;
    this.#grace = new EarliestTimer(clock, () => dialer?.abandonDials());
  }

  /** Registers a waiter. Each call must be paired with a call of `leave`. */
  enter(): void {
    this.#waiterCount += 1;
    if (this.#waiterCount > 1 || this.#clock.ref === undefined) return;
    this.#grace.clear();
    if (this.#timer === null) this.#timer = this.#clock.setTimer(() => {}, NEVER_MS);
    else this.#clock.ref(this.#timer);
  }

  leave(): void {
    this.#waiterCount -= 1;
    if (this.#waiterCount > 0 || this.#timer === null) return;
    this.#clock.unref?.(this.#timer);
    if (this.#dialer?.isDialing === true) this.#grace.arm(this.#clock.nowMs() + DIAL_GRACE_MS);
  }

  /** Clears all timers. Call this only after the last waiter has left. */
  close(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#grace.clear();
  }
}
