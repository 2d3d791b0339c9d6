/**
 * Keeps several parts of a large change in flight, so that the sender, the network and the servers
 * work at the same time. A part that arrives out of order is void, so sending it early is safe.
 * After an unsuccessful attempt, the window waits for all parts in flight, and then repeats the
 * unsuccessful ones in order.
 *
 * The window starts at one part, because a repeated first part would discard the parts after it.
 * The last part decides the outcome of the change, so the caller sends it after `drain`.
 *
 * @module
 */
import type { Clock } from "../../../base/runtime/runtime.ts";

export const WINDOW_PARTS_MAX = 8;
/** Other commands wait behind the parts in flight, so a slower part halves the window. */
const PART_MS_MAX = 250;

/** A part is `void` if the receiver expected another one. It has `failed` for any other reason. */
export type PartOutcome = "applied" | "void" | "failed";

export interface PartSender<Part> {
  /** Sends a part once. Rejects if the whole change has failed. */
  attempt(part: Part): Promise<PartOutcome>;
  /** Sends a part whose predecessors are all applied, and resolves after it is applied too. */
  repeat(part: Part): Promise<void>;
}

export class PartWindow<Part> {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #sender: PartSender<Part>;
  readonly #inFlight: { readonly part: Part; readonly outcome: Promise<PartOutcome> }[] = [];
  #size = 1;

  constructor(clock: Pick<Clock, "nowMs">, sender: PartSender<Part>) {
    this.#clock = clock;
    this.#sender = sender;
  }

  /** Sends a part, and resolves when the window has space for another one. */
  async add(part: Part): Promise<void> {
    const outcome = this.#attempt(part);
    // The failure of an earlier part can end the change before this outcome is awaited.
    outcome.catch(() => {});
    this.#inFlight.push({ part, outcome });
    while (this.#inFlight.length >= this.#size) {
      if (await this.#inFlight[0]!.outcome === "applied") this.#inFlight.shift();
      else await this.drain();
    }
  }

  /** Resolves after all parts are applied. */
  async drain(): Promise<void> {
    const unapplied: Part[] = [];
    for (const { part, outcome } of this.#inFlight.splice(0)) {
      if (await outcome !== "applied") unapplied.push(part);
    }
    if (unapplied.length > 0) this.#size = 1;
    for (const part of unapplied) await this.#sender.repeat(part);
  }

  async #attempt(part: Part): Promise<PartOutcome> {
    const startMs = this.#clock.nowMs();
    const outcome = await this.#sender.attempt(part);
    const isQuick = outcome === "applied" && this.#clock.nowMs() - startMs < PART_MS_MAX;
    if (isQuick) this.#size = Math.min(this.#size + 1, WINDOW_PARTS_MAX);
    else this.#size = Math.ceil(this.#size / 2);
    return outcome;
  }
}
