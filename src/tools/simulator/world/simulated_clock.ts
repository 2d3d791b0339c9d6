/**
 * The clocks of one simulated host. The monotonic clock starts at an arbitrary value and can drift.
 * The wall clock can jump in either direction. Both keep running while a process is paused.
 *
 * Timers use the monotonic clock. They can fire late, but never early.
 */
import { assert } from "../../../base/assert.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Prng } from "../prng.ts";
import type { ScheduledEvent } from "./event_queue.ts";
import { STEPS_PER_MS } from "./latency.ts";
import type { SimulatedProcess } from "./simulated_process.ts";
import type { SimulatedScheduler } from "./simulated_scheduler.ts";

/** 2026-01-01T00:00:00Z. */
export const WALL_START_MS = 1767225600000;

/** The maximum duration of one iteration of a busy event loop. */
const BUSY_TURN_MS_MAX = 10;

/** The drift, offset and timer delay of a host's clocks. They persist across process restarts. */
export class ClockSettings {
  readonly #scheduler: SimulatedScheduler;
  #rate = 1;
  #slowestRate = 1;
  #baseMs: number;
  #baseVirtualMs: number;
  #wallOffsetMs = 0;
  /**
   * The maximum random delay added to each timer. Deferred callbacks are delayed too, by at most
   * 10 ms.
   */
  latenessMs = 0;
  /** If set, the next batch of handlers is reported as interrupted, after this much CPU time. */
  interruptionCpuMs: number | null = null;

  /** Creates the clocks of a host. The monotonic clock starts at `originMs`. */
  constructor(scheduler: SimulatedScheduler, originMs: number) {
    assert(originMs >= 0, () => `originMs ${originMs} is negative`);
    this.#scheduler = scheduler;
    this.#baseMs = originMs;
    this.#baseVirtualMs = scheduler.nowMs;
  }

  /** The speed of the monotonic clock relative to virtual time. 1 means no drift. */
  get rate(): number {
    return this.#rate;
  }

  /**
   * The lowest `rate` so far. The clock has measured every interval as at least its true length
   * times this rate.
   */
  get slowestRate(): number {
    return this.#slowestRate;
  }

  /** The current value of the monotonic clock, in milliseconds. */
  get nowMs(): number {
    return this.#baseMs + (this.#scheduler.nowMs - this.#baseVirtualMs) * this.#rate;
  }

  /** The true virtual time, which simulated processes cannot observe. */
  get virtualMs(): number {
    return this.#scheduler.nowMs;
  }

  /** The current value of the wall clock, in milliseconds since the Unix epoch. */
  get wallMs(): number {
    return WALL_START_MS + this.#scheduler.nowMs + this.#wallOffsetMs;
  }

  /** Changes the speed of the monotonic clock from now on. The clock's value does not jump. */
  setRate(rate: number): void {
    assert(rate > 0, () => `rate ${rate} is not positive`);
    this.#baseMs = this.nowMs;
    this.#baseVirtualMs = this.#scheduler.nowMs;
    this.#rate = rate;
    this.#slowestRate = Math.min(this.#slowestRate, rate);
  }

  /** Moves the wall clock forward by `byMs`, or backward if `byMs` is negative. */
  stepWall(byMs: number): void {
    assert(Number.isFinite(byMs), () => `byMs ${byMs} is not finite`);
    this.#wallOffsetMs += byMs;
  }
}

interface SimulatedTimer {
  event: ScheduledEvent;
}

export interface SimulatedClockOptions {
  readonly process: SimulatedProcess;
  readonly settings: ClockSettings;
  readonly prng: Prng;
}

/** The clock and timers of one simulated process. */
export class SimulatedClock implements Clock {
  readonly #process: SimulatedProcess;
  readonly #settings: ClockSettings;
  readonly #prng: Prng;
  /** When the last deferred callback ran, on the host's monotonic clock. */
  #lastDeferredRunMs = -1;
  /** The virtual time at which the most recently deferred callback is due. */
  #lastDeferredDueMs = 0;

  /** Creates the clock of a process. */
  constructor(options: SimulatedClockOptions) {
    this.#process = options.process;
    this.#settings = options.settings;
    this.#prng = options.prng;
    options.settings.interruptionCpuMs = null;
  }

  /** Returns the host's monotonic time, in milliseconds. */
  nowMs(): number {
    return this.#settings.nowMs + this.#process.blockedMs * this.#settings.rate;
  }

  /** Returns the host's wall clock time, in milliseconds since the Unix epoch. */
  wallMs(): number {
    return Math.floor(this.#settings.wallMs);
  }

  /** Calls `callback` once, after at least `delayMs` on the host's monotonic clock. */
  setTimer(callback: () => void, delayMs: number): TimerHandle {
    assert(!Number.isNaN(delayMs), "delayMs is NaN");
    const dueMs = this.nowMs() + Math.max(0, delayMs);
    const latenessMs = this.#settings.latenessMs * this.#prng.fraction();
    const timer = {} as SimulatedTimer;
    this.#armTimer({ timer, callback, dueMs, latenessMs });
    return timer;
  }

  /** Cancels a timer. Does nothing if the timer has already fired. */
  clearTimer(timer: TimerHandle): void {
    this.#process.cancel((timer as SimulatedTimer).event);
  }

  /**
   * Calls `callback` after the events that are ready. A callback that is deferred from a deferred
   * callback runs at least one time step later, as in a real event loop.
   */
  defer(callback: () => void): void {
    const sameTurn = this.#lastDeferredRunMs === this.nowMs();
    const busyMs = Math.min(this.#settings.latenessMs, BUSY_TURN_MS_MAX);
    const turnMs = busyMs === 0 ? 0 : busyMs * this.#prng.fraction();
    const { virtualMs } = this.#settings;
    const dueMs = virtualMs + turnMs + (sameTurn ? 1 / STEPS_PER_MS : 0);
    // Deferred callbacks must run in FIFO order, even if an earlier one drew a longer delay.
    this.#lastDeferredDueMs = Math.max(this.#lastDeferredDueMs, dueMs);
    this.#process.schedule(() => {
      this.#lastDeferredRunMs = this.nowMs();
      callback();
    }, this.#lastDeferredDueMs - virtualMs);
  }

  /** Work takes no virtual time, so only `interruptionCpuMs` causes an interruption. */
  runWithLimit(work: () => void): { readonly cpuMs: number } | null {
    work();
    const cpuMs = this.#settings.interruptionCpuMs;
    this.#settings.interruptionCpuMs = null;
    return cpuMs === null ? null : { cpuMs };
  }

  #armTimer(
    due: { timer: SimulatedTimer; callback: () => void; dueMs: number; latenessMs: number },
  ): void {
    const delayMs = (due.dueMs - this.nowMs()) / this.#settings.rate + due.latenessMs;
    due.timer.event = this.#process.schedule(() => {
      // A rate change or a rounding error can make the event early.
      if (this.nowMs() < due.dueMs) this.#armTimer({ ...due, latenessMs: 1 / STEPS_PER_MS });
      else due.callback();
    }, delayMs);
  }
}
