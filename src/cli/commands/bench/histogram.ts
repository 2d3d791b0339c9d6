/**
 * A latency histogram in microseconds. It uses log-linear buckets, which give a relative error
 * below 1% with a fixed amount of memory.
 *
 * Each value below 256 has its own bucket. Above that, each power-of-two range is divided into 128
 * buckets.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";

const LINEAR_BITS = 8;
const LINEAR_COUNT = 1 << LINEAR_BITS;
const HALF_COUNT = LINEAR_COUNT / 2;
/** The largest recordable latency, about 35 minutes. Larger values are clamped to it. */
const MICROS_MAX = 2 ** 31 - 1;
const BUCKETS = LINEAR_COUNT + (31 - LINEAR_BITS) * HALF_COUNT;

/** Returns the bucket for an integer from 0 to {@linkcode MICROS_MAX}. */
function bucketOf(micros: number): number {
  if (micros < LINEAR_COUNT) return micros;
  const shift = 32 - LINEAR_BITS - Math.clz32(micros);
  return LINEAR_COUNT + (shift - 1) * HALF_COUNT + ((micros >>> shift) - HALF_COUNT);
}

function upperBoundOf(bucket: number): number {
  if (bucket < LINEAR_COUNT) return bucket;
  const shift = Math.floor((bucket - LINEAR_COUNT) / HALF_COUNT) + 1;
  const position = (bucket - LINEAR_COUNT) % HALF_COUNT + HALF_COUNT;
  return (position + 1) * 2 ** shift - 1;
}

export class Histogram {
  readonly #bucketCounts = new Float64Array(BUCKETS);
  #sampleCount = 0;
  #maxMicros = 0;

  get count(): number {
    return this.#sampleCount;
  }

  /** The exact maximum latency, or 0 if the histogram is empty. */
  get maxMicros(): number {
    return this.#maxMicros;
  }

  /** Records one latency, rounded up to a whole microsecond. */
  record(micros: number): void {
    const rounded = Math.min(MICROS_MAX, Math.max(0, Math.ceil(micros)));
    this.#bucketCounts[bucketOf(rounded)]! += 1;
    this.#sampleCount += 1;
    if (rounded > this.#maxMicros) this.#maxMicros = rounded;
  }

  /** Returns 0 if the histogram is empty. `percent` ranges from 0 to 100. */
  percentile(percent: number): number {
    assert(percent >= 0 && percent <= 100, () => `percentile ${percent} is out of range`);
    if (this.#sampleCount === 0) return 0;
    const wanted = Math.max(1, Math.ceil((percent / 100) * this.#sampleCount));
    let seen = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket += 1) {
      seen += this.#bucketCounts[bucket]!;
      if (seen >= wanted) return Math.min(upperBoundOf(bucket), this.#maxMicros);
    }
    return this.#maxMicros;
  }
}
