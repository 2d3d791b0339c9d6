/**
 * A mutation fuzzer for decoders. The seed, target name and input number determine each input, on
 * every runtime.
 *
 * A decoder must return or throw one of its declared errors. Its allocations must be proportional
 * to the input, and its result must survive a round trip. Time is not checked here: the test
 * timeout catches slow decoders, and scripts/simulation/fuzz.ts reports the slowest input.
 *
 * @module
 */
import assert from "node:assert/strict";
import { joinBytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { type Corpus, mutate } from "./mutate.ts";

// deno-lint-ignore no-explicit-any
type ErrorClass = abstract new (...values: any[]) => Error;

/** A decoder to fuzz. */
export interface Target {
  /** In kebab-case, unique. */
  readonly name: string;
  /** Valid inputs, which must decode without an error. */
  readonly samples: () => readonly Uint8Array[] | Promise<readonly Uint8Array[]>;
  /** Dictionary tokens for text formats. */
  readonly words?: readonly string[];
  /** Fixes the lengths and checksums that a mutation broke. Applied to most inputs. */
  readonly repair?: (input: Uint8Array) => Uint8Array;
  /** Decodes an input as the product does. */
  readonly read: (input: Uint8Array) => unknown;
  /** Encodes a decoded value, for the round-trip check. */
  readonly write?: (value: never) => Uint8Array;
  /** The errors that the decoder may throw for invalid input. */
  readonly refusals: readonly ErrorClass[];
  /** Multiplies the number of inputs. Default: 1. Use less for a slow decoder. */
  readonly share?: number;
  /** The bytes that it may allocate regardless of the input. Default: `FIXED_BYTES`. */
  readonly fixedBytes?: number;
}

/** An input on which a decoder fails. */
export interface Fault {
  readonly target: string;
  readonly seed: number;
  readonly number: number;
  /** The minimized input. */
  readonly input: Uint8Array;
  readonly error: Error;
}

/** A decoder may allocate this much per input byte, plus a fixed amount. */
const ALLOC_FACTOR = 64;
const FIXED_BYTES = 64 * 1024;

/** The maximum number of attempts to minimize a failing input. */
const SHRINK_TRIES_MAX = 3_000;

/** The fraction of inputs that skip `repair`. */
const UNREPAIRED_SHARE = 0.15;

/** Counts the bytes allocated by `new Uint8Array(length)`. */
export class Meter {
  readonly #original: Uint8ArrayConstructor = globalThis.Uint8Array;
  bytes = 0;

  start(): void {
    globalThis.Uint8Array = new Proxy(this.#original, {
      construct: (target, values: readonly unknown[], newTarget) => {
        const [length] = values;
        if (typeof length === "number") this.bytes += length;
        return Reflect.construct(target, values, newTarget) as Uint8Array;
      },
    });
  }

  stop(): void {
    globalThis.Uint8Array = this.#original;
  }
}

export class Fuzzer {
  readonly target: Target;
  readonly #ingredients: Corpus;
  readonly #meter = new Meter();

  private constructor(target: Target, samples: readonly Uint8Array[]) {
    this.target = target;
    const encoder = new TextEncoder();
    const words = (target.words ?? []).map((word) => encoder.encode(word));
    this.#ingredients = { samples, words };
  }

  /** Throws if one of the target's samples is invalid. */
  static async create(target: Target): Promise<Fuzzer> {
    const samples = await target.samples();
    const fuzzer = new Fuzzer(target, samples);
    for (const [i, sample] of samples.entries()) {
      const error = await fuzzer.try(sample, { isSample: true });
      if (error !== null) throw new Error(`Sample ${i} of "${target.name}"`, { cause: error });
    }
    return fuzzer;
  }

  input(seed: number, number: number): Uint8Array {
    const prng = new Prng(`${seed}/${this.target.name}/${number}`);
    const input = mutate(prng, this.#ingredients);
    const { repair } = this.target;
    return repair === undefined || prng.chance(UNREPAIRED_SHARE) ? input : repair(input);
  }

  /** Tries `count` inputs from `first` on; returns the first fault, or null. */
  async run(
    { seed, first, count }: {
      readonly seed: number;
      readonly first: number;
      readonly count: number;
    },
  ): Promise<Fault | null> {
    for (let number = first; number < first + count; number += 1) {
      const found = this.input(seed, number);
      const error = await this.try(found);
      if (error === null) continue;
      const smallest = await this.#shrink(found, error);
      return { target: this.target.name, seed, number, ...smallest };
    }
    return null;
  }

  /** Runs the decoder on one input. Returns the failure, or null. */
  async try(input: Uint8Array, { isSample = false } = {}): Promise<Error | null> {
    const { read, write, refusals } = this.target;
    const copy = input.slice();
    this.#meter.bytes = 0;
    this.#meter.start();
    try {
      const value = await read(copy);
      assert.deepEqual(copy, input, "the decoder writes to its input");
      this.#checkAllocated(input);
      if (write === undefined) return null;
      assert.deepEqual(
        await read(write(value as never)),
        value,
        "the value changed in a round trip",
      );
      return null;
    } catch (caught) {
      const error = caught instanceof Error ? caught : new Error(String(caught));
      const isRefusal = refusals.some((refusal) => error instanceof refusal);
      return isRefusal && !isSample ? null : error;
    } finally {
      this.#meter.stop();
    }
  }

  #checkAllocated(input: Uint8Array): void {
    const { fixedBytes = FIXED_BYTES } = this.target;
    const { bytes } = this.#meter;
    const bytesMax = fixedBytes + ALLOC_FACTOR * input.length;
    assert.ok(bytes <= bytesMax, `${input.length} bytes make it allocate ${bytes}`);
  }

  /** Removes bytes from the input as long as it still causes the same error. */
  async #shrink(input: Uint8Array, error: Error): Promise<Pick<Fault, "input" | "error">> {
    let smallest = { input, error };
    let tries = 0;
    const isStill = async (candidate: Uint8Array): Promise<boolean> => {
      for (const changed of new Set([candidate, this.target.repair?.(candidate) ?? candidate])) {
        tries += 1;
        const found = await this.try(changed);
        const isSame = found !== null && kindOf(found) === kindOf(error);
        if (!isSame || changed.length > smallest.input.length) continue;
        smallest = { input: changed, error: found };
        return true;
      }
      return false;
    };
    for (let size = 2 ** Math.ceil(Math.log2(input.length + 1)); size >= 1; size /= 2) {
      for (let start = 0; start < smallest.input.length && tries < SHRINK_TRIES_MAX;) {
        const before = smallest.input.length;
        const rest = [smallest.input.subarray(0, start), smallest.input.subarray(start + size)];
        const isSmaller = await isStill(joinBytes(rest)) && smallest.input.length < before;
        if (!isSmaller) start += size;
      }
    }
    return smallest;
  }
}

/**
 * Fuzzes a target. On failure, throws an error that includes the command to reproduce it.
 *
 * @param inputs The number of inputs, before it is multiplied by the target's `share`.
 */
export async function fuzz(target: Target, seed: number, inputs: number): Promise<void> {
  const fuzzer = await Fuzzer.create(target);
  const count = Math.ceil(inputs * (target.share ?? 1));
  const fault = await fuzzer.run({ seed, first: 0, count });
  if (fault === null) return;
  const { number, error } = fault;
  const again = `npm run fuzz -- --target ${target.name} --seed ${seed} --input ${number}`;
  throw new Error(`${target.name}: ${error.message}\n${again}`, { cause: error });
}

/** Identifies an error by its name and message, ignoring numbers and quoted text. */
function kindOf({ name, message }: Error): string {
  return `${name}: ${message.split("\n")[0]!.replace(/\d+/g, "N").replace(/"[^"]*"/g, "W")}`;
}
