/**
 * Keeps the process alive while the application waits for a response. All other timers and
 * connections of a client are unreferenced, so an application can exit without closing its client.
 *
 * Some runtimes cannot unreference a connection attempt, so pending attempts are cancelled shortly
 * after the last waiter has left.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import { EarliestTimer } from "./earliest_timer.ts";

/** Most connection attempts succeed within this time. */
const DIAL_GRACE_MS = 250;

const NEVER_MS = 1e12;

export interface Dialer {
  readonly isDialing: boolean;
  abandonDials(): void;
}

/** Has no effect if the clock does not support `ref`. */
export class ProcessHold {
  readonly #clock: Clock;
  readonly #dialer: Dialer | null;
  readonly #graceTimer: EarliestTimer;
  /** A timer that never fires. It is referenced while there are waiters. */
  #preventExitTimer: TimerHandle | null = null;
  #waiterCount = 0;

  constructor(clock: Clock, dialer: Dialer | null = null) {
    this.#clock = clock;
    this.#dialer = dialer;
    this.#graceTimer = new EarliestTimer(clock, () => dialer?.abandonDials());
  }

  /** Each call must be paired with a call of `leave`. */
  enter(): void {
    this.#waiterCount += 1;
    if (this.#waiterCount > 1 || this.#clock.ref === undefined) return;
    this.#graceTimer.clear();
    if (this.#preventExitTimer === null) {
      this.#preventExitTimer = this.#clock.setTimer(() => {}, NEVER_MS);
    } else this.#clock.ref(this.#preventExitTimer);
  }

  leave(): void {
    this.#waiterCount -= 1;
    if (this.#waiterCount > 0 || this.#preventExitTimer === null) return;
    this.#clock.unref?.(this.#preventExitTimer);
    if (this.#dialer?.isDialing === true) this.#graceTimer.arm(this.#clock.nowMs() + DIAL_GRACE_MS);
  }

  /** Call this only after the last waiter has left. */
  close(): void {
    if (this.#preventExitTimer !== null) this.#clock.clearTimer(this.#preventExitTimer);
    this.#preventExitTimer = null;
    this.#graceTimer.clear();
  }
}
