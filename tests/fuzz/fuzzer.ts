/**
 * Feeds decoders with inputs that are nearly right, and says what is wrong with what they do.
 *
 * Each input follows from the seed, the name of the target and its number, on every runtime alike:
 * those three are all that is needed to have it again.
 *
 * A decoder returns, or throws an error that it may throw. It allocates no more than the input
 * accounts for, and what it made of the input survives being written and read again. Time is not
 * measured: whoever runs long enough to disturb is found by the time-out of the test, or by
 * scripts/fuzz.ts, which names the slowest input.
 *
 * @module
 */
import assert from "node:assert/strict";
import { joinBytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import { type Ingredients, mutate } from "./mutate.ts";

/** The class of an error. */
// deno-lint-ignore no-explicit-any
type ErrorClass = abstract new (...values: any[]) => Error;

/** A decoder, and what is known of it. */
export interface Target {
  /** In kebab-case, unique. */
  readonly name: string;
  /** Well-formed inputs, which it reads without an error. */
  readonly samples: () => readonly Uint8Array[] | Promise<readonly Uint8Array[]>;
  /** What means something in a text. */
  readonly words?: readonly string[];
  /** Makes lengths and checksums right that a change has made wrong; most inputs go through it. */
  readonly repair?: (input: Uint8Array) => Uint8Array;
  /** Reads an input as the product does. */
  readonly read: (input: Uint8Array) => unknown;
  /** Writes again what was read. */
  readonly write?: (value: never) => Uint8Array;
  /** What it throws at inputs that it does not take. */
  readonly refusals: readonly ErrorClass[];
  /** How many inputs a test gives it where others get one; 1 unless given, less for a slow one. */
  readonly share?: number;
  /** What it allocates whatever the input, in bytes; little unless given. */
  readonly fixedBytes?: number;
}

/** An input that a decoder does not bear. */
export interface Fault {
  readonly target: string;
  readonly seed: number;
  readonly number: number;
  /** As small as it was made. */
  readonly input: Uint8Array;
  readonly error: Error;
}

/** What a decoder may allocate for each byte of the input, and besides. */
const BYTES_A_BYTE = 64;
const FIXED_BYTES = 64 * 1024;

/** How often a failing input is tried again to make it smaller. */
const SHRINK_TRIES_MAX = 3_000;

/** How many inputs in a hundred are left as wrong as they became. */
const UNREPAIRED_SHARE = 0.15;

/** Counts the bytes that typed arrays are made of. */
class Meter {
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

/** Tries inputs on one target. */
export class Fuzzer {
  readonly target: Target;
  readonly #ingredients: Ingredients;
  readonly #meter = new Meter();

  private constructor(target: Target, samples: readonly Uint8Array[]) {
    this.target = target;
    const encoder = new TextEncoder();
    const words = (target.words ?? []).map((word) => encoder.encode(word));
    this.#ingredients = { samples, words };
  }

  /** Makes sure that the samples are well-formed. */
  static async create(target: Target): Promise<Fuzzer> {
    const samples = await target.samples();
    const fuzzer = new Fuzzer(target, samples);
    for (const [i, sample] of samples.entries()) {
      const error = await fuzzer.try(sample, { isSample: true });
      if (error !== null) throw new Error(`Sample ${i} of "${target.name}"`, { cause: error });
    }
    return fuzzer;
  }

  /** An input, by its number. */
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

  /** What is wrong with what the decoder does with this input, or null. */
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
        "what is written is what was read",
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
    const bytesMax = fixedBytes + BYTES_A_BYTE * input.length;
    assert.ok(bytes <= bytesMax, `${input.length} bytes make it allocate ${bytes}`);
  }

  /** Leaves out what is not needed for the same error, as long as there is any. */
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
 * Tries the first inputs of a seed; throws what is wrong, and how to have it again.
 *
 * @param target The decoder.
 * @param seed What the inputs come from.
 * @param inputs How many a target of share 1 gets.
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

/** What errors of one cause have in common: the words without the numbers. */
function kindOf({ name, message }: Error): string {
  return `${name}: ${message.split("\n")[0]!.replace(/\d+/g, "N").replace(/"[^"]*"/g, "W")}`;
}
