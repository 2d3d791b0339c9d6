/**
 * A hold that keeps the process from ending while somebody waits for an answer. Nothing else of a
 * client does: its timers and its open connections are unreferenced, so that a program whose work
 * is done ends without closing it.
 *
 * A dial cannot be unreferenced on every runtime. What is still being dialed when nobody waits any
 * more is given up after a moment.
 *
 * @module
 */
import type { Clock, TimerHandle } from "../../base/runtime/runtime.ts";
import { EarliestTimer } from "./earliest_timer.ts";

/** How long a dial goes on that nobody waits for, in milliseconds: most succeed by then. */
const DIAL_GRACE_MS = 250;

/** A time that never comes, in milliseconds. */
const NEVER_MS = 1e12;

/** Who dials. */
export interface Dialer {
  /** Whether a dial is under way. */
  readonly isDialing: boolean;
  /** Gives up every dial. */
  abandonDials(): void;
}

/** It does nothing on a clock that keeps no process alive. */
export class ProcessHold {
  readonly #clock: Clock;
  readonly #dialer: Dialer | null;
  readonly #grace: EarliestTimer;
  /** It never fires, and is referenced while somebody waits. */
  #timer: TimerHandle | null = null;
  #waiterCount = 0;

  /** Nobody waits yet; without a dialer no dial outlives those who wait. */
  constructor(clock: Clock, dialer: Dialer | null = null) {
    this.#clock = clock;
    this.#dialer = dialer;
    this.#grace = new EarliestTimer(clock, () => dialer?.abandonDials());
  }

  /** Somebody waits. */
  enter(): void {
    this.#waiterCount += 1;
    if (this.#waiterCount > 1 || this.#clock.ref === undefined) return;
    this.#grace.clear();
    if (this.#timer === null) this.#timer = this.#clock.setTimer(() => {}, NEVER_MS);
    else this.#clock.ref(this.#timer);
  }

  /** Somebody waits no more. */
  leave(): void {
    this.#waiterCount -= 1;
    if (this.#waiterCount > 0 || this.#timer === null) return;
    this.#clock.unref?.(this.#timer);
    if (this.#dialer?.isDialing === true) this.#grace.arm(this.#clock.nowMs() + DIAL_GRACE_MS);
  }

  /** Leaves no timer behind; nobody waits any more, and nobody will. */
  close(): void {
    if (this.#timer !== null) this.#clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#grace.clear();
  }
}
