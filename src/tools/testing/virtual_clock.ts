/**
 * A clock whose callbacks run one at a time, when a test requests the next one. Unlike the
 * simulator's scheduler, it lets the test await real I/O between two callbacks.
 *
 * @module
 */
import { DeadlineQueue, type QueuedDeadline } from "../../base/collections/deadline_queue.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";

interface VirtualTimer extends QueuedDeadline {
  readonly sequence: number;
  readonly callback: () => void;
}

export class VirtualClock {
  readonly #queue = new DeadlineQueue<VirtualTimer>((a, b) => a.sequence < b.sequence);
  #sequence = 0;
  #nowMs = 0;

  nowMs(): number {
    return this.#nowMs;
  }

  setTimer(callback: () => void, delayMs: number): TimerHandle {
    const deadlineMs = this.#nowMs + Math.ceil(delayMs);
    const timer = {
      callback,
      deadlineMs,
      sequence: this.#sequence++,
      heapDeadlineMs: 0,
      queuePlace: -1,
    };
    this.#queue.add(timer);
    return timer;
  }

  clearTimer(timer: TimerHandle): void {
    if ((timer as VirtualTimer).queuePlace >= 0) this.#queue.remove(timer as VirtualTimer);
  }

  defer(callback: () => void): void {
    this.setTimer(callback, 0);
  }

  /** Runs the next callback that is due by `endMs`. If there is none, moves there and returns false. */
  step(endMs: number): boolean {
    const timer = this.#queue.first();
    this.#nowMs = Math.max(this.#nowMs, Math.min(timer?.deadlineMs ?? endMs, endMs));
    if (timer === undefined || timer.deadlineMs > endMs) return false;
    this.#queue.remove(timer);
    timer.callback();
    return true;
  }
}
