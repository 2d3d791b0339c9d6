/**
 * Delays a watch's next attempt on each node that has refused it as overloaded. Otherwise thousands
 * of refused watches would retry several times per second, and add to the overload.
 *
 * Each node has its own delay, so the watch can still move to another node at once.
 *
 * @module
 */
import type { Clock, Random } from "../../base/runtime/runtime.ts";
import { Backoff, type BackoffOptions } from "../../wire/connection/backoff.ts";
import type { Endpoint } from "../connections/endpoint.ts";

const DELAYS: BackoffOptions = { firstMs: 100, maxMs: 5_000 };

export class OverloadBackoff {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #nodes = new Map<Endpoint, { readonly backoff: Backoff; readonly untilMs: number }>();

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  recordRefusal(endpoint: Endpoint): void {
    const backoff = this.#nodes.get(endpoint)?.backoff ?? new Backoff(this.#random, DELAYS);
    this.#nodes.set(endpoint, { backoff, untilMs: this.#clock.nowMs() + backoff.nextMs() });
  }

  mustWaitFor(endpoint: Endpoint): boolean {
    const node = this.#nodes.get(endpoint);
    return node !== undefined && this.#clock.nowMs() < node.untilMs;
  }
}
