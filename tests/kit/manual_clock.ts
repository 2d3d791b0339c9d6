import assert from "node:assert/strict";
import type { Clock } from "../../src/base/runtime/runtime.ts";

/** More timers than this in one advance indicate an endless loop. */
const TIMERS_IN_A_PASS_MAX = 100_000;

interface SetTimer {
  readonly callback: () => void;
  readonly dueMs: number;
}

/** A clock that fires timers only when the test advances it. */
export class ManualClock implements Clock {
  atMs = 0;
  /** How many timers were ever set. */
  setCount = 0;
  protected readonly timers: Set<SetTimer> = new Set();
  nowMs = (): number => this.atMs;
  wallMs = (): number => 0;
  defer = (callback: () => void): void => void this.setTimer(callback, 0);

  setTimer = (callback: () => void, delayMs: number): SetTimer => {
    const timer = { callback, dueMs: this.atMs + delayMs };
    this.setCount += 1;
    this.timers.add(timer);
    return timer;
  };

  clearTimer = (timer: unknown): void => void this.timers.delete(timer as SetTimer);

  /** Timers that were neither fired nor cancelled. */
  get waiting(): number {
    return this.timers.size;
  }

  /** Moves time to `toMs`, firing each timer when it is due. */
  advance(toMs: number): void {
    for (const callback of this.dueUntil(toMs)) callback();
    this.atMs = toMs;
  }

  /** Removes and yields the timers that are due by `toMs`, advancing the time to each. */
  *dueUntil(toMs: number): Generator<() => void, void> {
    for (let fired = 0;; fired += 1) {
      const [next] = [...this.timers].sort((a, b) => a.dueMs - b.dueMs);
      if (next === undefined || next.dueMs > toMs) return;
      assert.ok(fired < TIMERS_IN_A_PASS_MAX, `endless timer loop at ${this.atMs} ms`);
      this.atMs = Math.max(this.atMs, next.dueMs);
      this.timers.delete(next);
      yield next.callback;
    }
  }
}
