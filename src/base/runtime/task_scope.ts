/**
 * Cancels the timers and probes of a node's parts when the node stops.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

export class TaskScope {
  readonly #clock: Clock;
  readonly #cancelCallbacks = new Set<() => void>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Does nothing after `close`. */
  setTimer(callback: () => void, delayMs: number): void {
    if (this.#isClosed) return;
    const cancel = (): void => this.#clock.clearTimer(timer);
    const timer = this.#clock.setTimer(() => {
      this.#cancelCallbacks.delete(cancel);
      callback();
    }, delayMs);
    this.#cancelCallbacks.add(cancel);
  }

  /** A part that probes needs its own signal, because Node.js warns above ten listeners. */
  newSignal(): AbortSignal {
    const controller = new AbortController();
    this.#cancelCallbacks.add(() => controller.abort());
    return controller.signal;
  }

  close(): void {
    this.#isClosed = true;
    for (const cancel of this.#cancelCallbacks) cancel();
  }
}
