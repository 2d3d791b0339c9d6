/**
 * Generates the benchmark's keys, and preloads them for the read workload.
 *
 * @module
 */
import type { KeyValueAccess } from "../../cluster_client.ts";

export const BENCH_KEY_BYTES = 16;

const DIGIT_ZERO = 48;
const LETTER_K = 107;

/** Returns a 16-byte key: `k` followed by the number, padded with zeros to 15 digits. */
export function benchKey(number: number): Uint8Array {
  const key = new Uint8Array(BENCH_KEY_BYTES);
  encodeBenchKey(key, 0, number);
  return key;
}

export function encodeBenchKey(target: Uint8Array, offset: number, number: number): void {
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

/** Picks random key numbers with xorshift32, which is fast and uniform enough for a benchmark. */
export class KeyPicker {
  readonly #keyCount: number;
  #randomState: number;

  /** Picks numbers from 0 to `count` − 1. */
  constructor(count: number, seed: number) {
    this.#keyCount = count;
    this.#randomState = (seed | 0) || 1;
  }

  next(): number {
    let state = this.#randomState;
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    this.#randomState = state;
    return (state >>> 0) % this.#keyCount;
  }
}

const IN_FLIGHT = 256;

const LETTER_V = 118;

export interface PreloadOptions {
  readonly keyValue: KeyValueAccess;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

export class PreloadedKeys {
  readonly #options: PreloadOptions;
  /** The numbers of the keys that did not exist before the preloading. */
  readonly #createdKeyNumbers: number[] = [];

  constructor(options: PreloadOptions) {
    this.#options = options;
  }

  async write({ count, valueBytes }: { count: number; valueBytes: number }): Promise<void> {
    const { keyValue, timeoutMs, signal } = this.#options;
    const value = new Uint8Array(valueBytes).fill(LETTER_V);
    let next = 0;
    await inParallel(async () => {
      for (let number = next++; number < count && !signal.aborted; number = next++) {
        const { created } = await keyValue.put(benchKey(number), value, { timeoutMs });
        if (created) this.#createdKeyNumbers.push(number);
      }
    });
  }

  /** Deletes the keys that {@linkcode write} created. Keys that existed before are kept. */
  async remove(): Promise<void> {
    const { keyValue, timeoutMs } = this.#options;
    await inParallel(async () => {
      for (
        let number = this.#createdKeyNumbers.pop();
        number !== undefined;
        number = this.#createdKeyNumbers.pop()
      ) {
        await keyValue.delete(benchKey(number), { timeoutMs });
      }
    });
  }
}

/**
 * Runs `IN_FLIGHT` copies of the worker. Waits for all of them before it rethrows the first error.
 */
async function inParallel(worker: () => Promise<void>): Promise<void> {
  const ended = await Promise.allSettled(Array.from({ length: IN_FLIGHT }, worker));
  for (const one of ended) if (one.status === "rejected") throw one.reason;
}

/** Returns the longest prefix shared by the first `count` keys. */
export function commonPrefix(count: number): string {
  const [first, last] = [0, count - 1].map((number) => new TextDecoder().decode(benchKey(number)));
  let length = 0;
  while (length < first!.length && first![length] === last![length]) length += 1;
  return first!.slice(0, length);
}
