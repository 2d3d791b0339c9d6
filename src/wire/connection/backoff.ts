/**
 * Exponential backoff with jitter. The jitter keeps nodes that were disconnected together, or
 * clients that lost the same leader, from all reconnecting at the same moment.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Random } from "../../base/runtime/runtime.ts";

/** The upper bounds of the first delay and of all later delays. */
export interface BackoffOptions {
  readonly firstMs: number;
  readonly maxMs: number;
  /** If true, the first delay is 0. */
  readonly isFirstImmediate?: boolean;
}

const TWO_POW_32 = 4294967296;

export class Backoff {
  readonly #random: Random;
  readonly #options: BackoffOptions;
  /** The upper bound of the next delay. */
  #nextDelayMsMax = 0;

  constructor(random: Random, options: BackoffOptions) {
    assert(options.firstMs > 0, () => `the first delay ${options.firstMs} is not positive`);
    assert(
      options.maxMs >= options.firstMs,
      () => `the maximum delay ${options.maxMs} is below the first delay`,
    );
    this.#random = random;
    this.#options = options;
    this.reset();
  }

  /** Returns a random delay between 50% and 100% of a bound that doubles with each call. */
  nextMs(): number {
    const boundMs = this.#nextDelayMsMax;
    const { firstMs, maxMs } = this.#options;
    this.#nextDelayMsMax = boundMs === 0 ? firstMs : Math.min(boundMs * 2, maxMs);
    return boundMs * (0.5 + this.#random.uint32() / TWO_POW_32 / 2);
  }

  reset(): void {
    this.#nextDelayMsMax = this.#options.isFirstImmediate === true ? 0 : this.#options.firstMs;
  }
}
