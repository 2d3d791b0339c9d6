/**
 * Runs garbage collections on demand, within a tenth of the time. Only `raft start` uses it, because
 * the heap of an embedded node belongs to its application.
 *
 * If a collection leaves little memory free, the node also discards its compiled code. That code can
 * still grow after the state has filled the node, as clients use further kinds of requests.
 *
 * @module
 */
import { WORK_RESERVE } from "../limits.ts";
import { REQUEST_COPIES } from "./memory_budgets.ts";
import type { Clock, MemoryGauge } from "./runtime.ts";
import { reserveBytes, spareMemoryBytes } from "./spare_memory.ts";

/** The pause after a collection, as a multiple of its duration, and its lower bound. */
const PAUSE_FACTOR = 9;
const PAUSE_MS_MIN = 50;

/** Less growth is not worth an urgent collection. */
const GROWTH_BYTES_MIN = 4 * 1024 * 1024;

/** Compiling the code again takes CPU time, so it is discarded at most this often. */
const DISCARD_INTERVAL_MS = 3_000;
/** The code is discarded if less than this multiple of `WORK_RESERVE` is free. */
const DISCARD_RESERVES = 2.5;
/** Discarding runs a second collection. A larger process would pause for long, and gain little. */
const DISCARD_PROCESS_BYTES_MAX = 512 * 1024 * 1024;

export class GarbageCollector {
  readonly #clock: Clock;
  readonly #memory: MemoryGauge;
  #nextMs = -Infinity;
  #nextDiscardMs = -Infinity;
  /** The lowest use of this process since the last collection. */
  #lowestBytes = Infinity;
  /** This much traffic cannot use up the spare memory. */
  #uncheckedBytes = 0;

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
    this.#lowestBytes = this.#memory.ownBytes();
    const endMs = this.#clock.nowMs();
    const collectionCount = this.#discardCodeIfShort(endMs) ? 2 : 1;
    const durationMs = collectionCount * (endMs - startMs);
    this.#nextMs = endMs + Math.max(PAUSE_FACTOR * durationMs, PAUSE_MS_MIN);
    return true;
  }

  /** Counts a request, a response, a result or log entries. */
  onTraffic(bytes: number): void {
    this.#uncheckedBytes -= bytes;
    if (this.#uncheckedBytes <= 0) this.collectIfGrown();
  }

  /**
   * Collects at once if the process has grown by as much as is still spare. On a busy machine, the
   * runtime's concurrent collector falls behind.
   */
  collectIfGrown(): void {
    const spareBytes = spareMemoryBytes(this.#memory.read(), WORK_RESERVE);
    const growthMax = Math.max(spareBytes, GROWTH_BYTES_MIN);
    const ownBytes = this.#memory.ownBytes();
    this.#uncheckedBytes = growthMax / (2 * REQUEST_COPIES);
    this.#lowestBytes = Math.min(this.#lowestBytes, ownBytes);
    if (ownBytes - this.#lowestBytes >= growthMax) this.collect(undefined, true);
  }

  #discardCodeIfShort(nowMs: number): boolean {
    const isSmall = this.#lowestBytes <= DISCARD_PROCESS_BYTES_MAX;
    if (!isSmall || nowMs < this.#nextDiscardMs || !this.#isNearReserve) return false;
    this.#nextDiscardMs = nowMs + DISCARD_INTERVAL_MS;
    this.#memory.discardCompiledCode?.();
    return true;
  }

  get #isNearReserve(): boolean {
    const reading = this.#memory.read();
    if (reading === null) return false;
    const { limitBytes, usedBytes } = reading;
    return limitBytes - usedBytes < DISCARD_RESERVES * reserveBytes(limitBytes, WORK_RESERVE);
  }
}
