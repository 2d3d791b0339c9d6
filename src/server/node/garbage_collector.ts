/**
 * Runs garbage collections on demand, within a tenth of the time. Only `raft start` uses it, because
 * the heap of an embedded node belongs to its application.
 *
 * @module
 */
import type { Clock, MemoryGauge } from "../../base/runtime/runtime.ts";

/** The pause after a collection, as a multiple of its duration, and its lower bound. */
const PAUSE_FACTOR = 9;
const PAUSE_MS_MIN = 50;

export class GarbageCollector {
  readonly #clock: Clock;
  readonly #memory: MemoryGauge;
  #nextMs = -Infinity;

  constructor(clock: Clock, memory: MemoryGauge) {
    this.#clock = clock;
    this.#memory = memory;
  }

  /** Returns false during the pause, unless it is urgent. `prepare` can create garbage, and its time counts too. */
  collect(prepare?: () => void, isUrgent: boolean = false): boolean {
    const startMs = this.#clock.nowMs();
    if (startMs < this.#nextMs && !isUrgent) return false;
    prepare?.();
    this.#memory.collectGarbage();
    const endMs = this.#clock.nowMs();
    this.#nextMs = endMs + Math.max(PAUSE_FACTOR * (endMs - startMs), PAUSE_MS_MIN);
    return true;
  }
}
