/**
 * The turns in which the watches of a client begin, and go on after their node was lost. Only
 * {@linkcode CLIENT_WATCHES_BEGINNING_MAX} look for a node at a time, so that no request of the
 * client stands behind all of them, here or at the node. One that is served needs no turn.
 *
 * @module
 */
import { CLIENT_WATCHES_BEGINNING_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Operation } from "./operation.ts";
import { RequestQueue } from "./request_queue.ts";

export class WatchTurns {
  /** When a node last began one of them. */
  begunMs = -Infinity;
  /** When one last did, or said that it has too many. */
  answeredMs = -Infinity;
  readonly #beginning = new Set<Operation>();
  readonly #queue: RequestQueue;
  readonly #clock: Clock;
  #isAdmitting = false;
  /** The last stretch in which a program had watches wait; it has no end while that goes on. */
  #opening: { readonly sinceMs: number; endMs: number | null } | null = null;

  /** Nobody has a turn yet. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#queue = new RequestQueue(clock, (late) => late.retry());
  }

  /** Whether it is the turn of a watch; if not, it is tried again when it is. */
  enter(watch: Operation): boolean {
    if (this.#beginning.size < CLIENT_WATCHES_BEGINNING_MAX) this.#beginning.add(watch);
    if (this.#beginning.has(watch)) return true;
    if (this.#queue.isEmpty) this.#timeOpening();
    this.#queue.add(watch);
    return false;
  }

  /** For how long the program went on after one had to wait, if that ended in a watch's time. */
  busyMs({ startedMs }: Operation): number {
    if (this.#opening === null) return 0;
    const endMs = this.#opening.endMs ?? this.#clock.nowMs();
    return endMs < startedMs ? 0 : endMs - this.#opening.sinceMs;
  }

  /** Nothing is sent or heard before timers run again. */
  #timeOpening(): void {
    const opening = this.#opening = { sinceMs: this.#clock.nowMs(), endMs: null as number | null };
    this.#clock.setTimer(() => opening.endMs = this.#clock.nowMs(), 0);
  }

  /** A watch is served, or has ended. One that ends at once in its turn makes room for the next. */
  leave(watch: Operation): void {
    if (!this.#beginning.delete(watch)) return void this.#queue.remove(watch);
    if (this.#isAdmitting) return;
    this.#isAdmitting = true;
    while (this.#beginning.size < CLIENT_WATCHES_BEGINNING_MAX) {
      const next = this.#queue.first;
      if (next === null) break;
      this.#queue.remove(next);
      next.retry();
    }
    this.#isAdmitting = false;
  }
}
