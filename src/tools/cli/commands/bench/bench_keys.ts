/**
 * The keys of the benchmark, and those that it writes for itself to have something to read.
 *
 * @module
 */
import type { KeyValueAccess } from "../../cluster_client.ts";

/** The length of every key of the benchmark. */
export const BENCH_KEY_BYTES = 16;

const DIGIT_ZERO = 48;
const LETTER_K = 107;

/** A key of 16 bytes: `k` and the number in 15 digits. */
export function benchKey(number: number): Uint8Array {
  const key = new Uint8Array(BENCH_KEY_BYTES);
  putBenchKey(key, 0, number);
  return key;
}

/** Writes the key of a number at `offset`. */
export function putBenchKey(target: Uint8Array, offset: number, number: number): void {
  target[offset] = LETTER_K;
  let rest = number;
  let position = offset + BENCH_KEY_BYTES - 1;
  for (; rest > 0; position -= 1) {
    const quotient = Math.floor(rest / 10);
    target[position] = DIGIT_ZERO + rest - 10 * quotient;
    rest = quotient;
  }
  for (; position > offset; position -= 1) target[position] = DIGIT_ZERO;
}

/** Draws numbers below a bound, uniformly enough for a benchmark and cheaply. */
export class KeyPicker {
  readonly #count: number;
  #state: number;

  /** Creates a picker of numbers from 0 to `count` − 1; another seed, another order. */
  constructor(count: number, seed: number) {
    this.#count = count;
    this.#state = (seed | 0) || 1;
  }

  /** The next number. */
  next(): number {
    let state = this.#state;
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    this.#state = state;
    return (state >>> 0) % this.#count;
  }
}

/** How many are written or deleted at the same time. */
const IN_FLIGHT = 256;

const LETTER_V = 118;

/** How to write them. */
export interface OwnKeysOptions {
  readonly keyValue: KeyValueAccess;
  readonly timeoutMs: number;
  /** Ends the writing early. */
  readonly signal: AbortSignal;
}

/** The keys that the benchmark writes for itself. */
export class OwnKeys {
  readonly #options: OwnKeysOptions;
  /** The numbers of those that did not exist before. */
  readonly #created: number[] = [];

  /** Writes nothing yet. */
  constructor(options: OwnKeysOptions) {
    this.#options = options;
  }

  /** Writes the first `count` keys of the benchmark. */
  async write({ count, valueBytes }: { count: number; valueBytes: number }): Promise<void> {
    const { keyValue, timeoutMs, signal } = this.#options;
    const value = new Uint8Array(valueBytes).fill(LETTER_V);
    let next = 0;
    await inParallel(async () => {
      for (let number = next++; number < count && !signal.aborted; number = next++) {
        const { created } = await keyValue.put(benchKey(number), value, { timeoutMs });
        if (created) this.#created.push(number);
      }
    });
  }

  /** Deletes those that {@linkcode write} has created. */
  async remove(): Promise<void> {
    const { keyValue, timeoutMs } = this.#options;
    await inParallel(async () => {
      for (let number = this.#created.pop(); number !== undefined; number = this.#created.pop()) {
        await keyValue.delete(benchKey(number), { timeoutMs });
      }
    });
  }
}

/** Runs a worker so many times at once; rejects with the first error once all have ended. */
async function inParallel(worker: () => Promise<void>): Promise<void> {
  const ended = await Promise.allSettled(Array.from({ length: IN_FLIGHT }, worker));
  for (const one of ended) if (one.status === "rejected") throw one.reason;
}

/** What stands before the numbers of the first `count` keys alone, to delete all of them by. */
export function commonPrefix(count: number): string {
  const [first, last] = [0, count - 1].map((number) => new TextDecoder().decode(benchKey(number)));
  let length = 0;
  while (length < first!.length && first![length] === last![length]) length += 1;
  return first!.slice(0, length);
}
