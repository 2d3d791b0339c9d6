/**
 * Latency distributions for the simulated network and disks.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import type { Prng } from "../prng.ts";

/** Virtual time advances in steps of this fraction of a millisecond. */
export const STEPS_PER_MS = 1024;

/**
 * A distribution of delays. A delay is uniform between `minMs` and `typicalMs` or, with probability
 * `tailChance`, between `typicalMs` and `tailMs`.
 *
 * An exponential distribution would need a logarithm, which JavaScript engines round differently.
 * All delays are multiples of 1/1024 ms, so that their sums are exact.
 */
export interface Latency {
  /** The minimum delay, in milliseconds. */
  readonly minMs: number;
  /** The upper bound for most delays, in milliseconds. */
  readonly typicalMs: number;
  /** The probability that a delay exceeds `typicalMs`, from 0 to 1. */
  readonly tailChance: number;
  /** The maximum delay, in milliseconds. */
  readonly tailMs: number;
}

export function ceilToTimeStep(timeMs: number): number {
  return Math.ceil(timeMs * STEPS_PER_MS) / STEPS_PER_MS;
}

export function drawLatencyMs(prng: Prng, latency: Latency): number {
  assert(latency.minMs >= 0, () => `minMs ${latency.minMs} is negative`);
  assert(latency.minMs <= latency.typicalMs, "minMs exceeds typicalMs");
  if (latency.typicalMs === 0 && latency.tailChance === 0) return 0;
  if (latency.tailChance > 0 && prng.chance(latency.tailChance)) {
    assert(latency.typicalMs <= latency.tailMs, "typicalMs exceeds tailMs");
    return ceilToTimeStep(
      latency.typicalMs + (latency.tailMs - latency.typicalMs) * prng.fraction(),
    );
  }
  return ceilToTimeStep(latency.minMs + (latency.typicalMs - latency.minMs) * prng.fraction());
}
