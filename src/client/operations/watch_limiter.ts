/**
 * Limits how many watches of a client start or reconnect concurrently, so that other requests are
 * not stuck behind a burst of watches. A watch releases its slot after a node starts to serve it.
 *
 * @module
 */
import { CLIENT_WATCHES_STARTING_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Operation } from "./operation.ts";
import { RequestQueue } from "./request_queue.ts";

export class WatchLimiter {
  lastStartMs = -Infinity;
  /** The time at which a node last started a watch or rejected one as overloaded. */
  respondedAtMs = -Infinity;
  readonly #startingWatches = new Set<Operation>();
  readonly #queue: RequestQueue;
  readonly #clock: Clock;
  #isAdmitting = false;
  /**
   * The latest period in which the application blocked the event loop while watches were queued.
   */
  #lastEventLoopStall: { readonly sinceMs: number; endMs: number | null } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#queue = new RequestQueue(clock, (late) => late.retry());
  }

  /** Acquires a slot. If no slot is free, queues the watch and returns false. */
  acquireSlot(watch: Operation): boolean {
    if (this.#startingWatches.size < CLIENT_WATCHES_STARTING_MAX) this.#startingWatches.add(watch);
    if (this.#startingWatches.has(watch)) return true;
    if (this.#queue.isEmpty) this.#measureEventLoopStall();
    this.#queue.add(watch);
    return false;
  }

  /** Returns the length of `#lastEventLoopStall`, or 0 if that period ended before the watch was created. */
  eventLoopStallMs({ startedMs }: Operation): number {
    if (this.#lastEventLoopStall === null) return 0;
    const endMs = this.#lastEventLoopStall.endMs ?? this.#clock.nowMs();
    return endMs < startedMs ? 0 : endMs - this.#lastEventLoopStall.sinceMs;
  }

  /** Measures the time until the event loop next runs timers. */
  #measureEventLoopStall(): void {
    const busy = this.#lastEventLoopStall = {
      sinceMs: this.#clock.nowMs(),
      endMs: null as number | null,
    };
    this.#clock.setTimer(() => busy.endMs = this.#clock.nowMs(), 0);
  }

  /** A watch that fails immediately re-enters this method, so `#isAdmitting` prevents recursion. */
  releaseSlot(watch: Operation): void {
    if (!this.#startingWatches.delete(watch)) return void this.#queue.remove(watch);
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    while (this.#startingWatches.size < CLIENT_WATCHES_STARTING_MAX) {
      const next = this.#queue.first;
      if (next === null) break;
      this.#queue.remove(next);
      next.retry();
    }
    this.#isAdmitting = false;
  }
}
