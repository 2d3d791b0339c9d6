/**
 * The only source of randomness in a simulation.
 *
 * The generator is sfc32 (Chris Doty-Humphrey's Small Fast Counter). It uses only 32-bit integer
 * arithmetic, which gives the same results on every JavaScript engine.
 *
 * A fork does not depend on how many numbers were drawn before, so a change in one part of a run
 * does not affect the random numbers of other parts.
 */
import { assert } from "../../base/assert.ts";
import type { Random } from "../../base/runtime/runtime.ts";

const TWO_TO_32 = 4294967296;
const WARM_UP_ROUNDS = 12;

/** The final mixing step is the MurmurHash3 finalizer. */
function hashText(text: string, seed: number): number {
  let hash = (seed ^ 0x9e3779b9) >>> 0;
  for (let position = 0; position < text.length; position++) {
    hash = Math.imul(hash ^ text.charCodeAt(position), 0x85ebca6b);
    hash = (hash << 13) | (hash >>> 19);
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * A seeded pseudorandom number generator. The same seed gives the same numbers on every runtime.
 */
export class Prng implements Random {
  /** The seed as a string. Use it to replay a run. */
  readonly seed: string;
  #stateA: number;
  #stateB: number;
  #stateC: number;
  #counter = 1;

  /** Creates a generator from a numeric or string seed. */
  constructor(seed: number | string) {
    this.seed = String(seed);
    this.#stateA = hashText(this.seed, 1);
    this.#stateB = hashText(this.seed, 2);
    this.#stateC = hashText(this.seed, 3);
    for (let round = 0; round < WARM_UP_ROUNDS; round++) this.uint32();
  }

  /** Returns an independent generator that depends only on the seed and `label`. */
  fork(label: string): Prng {
    return new Prng(`${this.seed}/${label}`);
  }

  /** Returns a uniformly distributed integer from 0 to 2^32 − 1. */
  uint32(): number {
    const result = (this.#stateA + this.#stateB + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#stateA = this.#stateB ^ (this.#stateB >>> 9);
    this.#stateB = (this.#stateC + (this.#stateC << 3)) | 0;
    this.#stateC = ((this.#stateC << 21) | (this.#stateC >>> 11)) + result | 0;
    return result >>> 0;
  }

  /** Returns a number from 0 (inclusive) to 1 (exclusive), in steps of 2^-32. */
  fraction(): number {
    return this.uint32() / TWO_TO_32;
  }

  /** Returns a uniformly distributed integer from `min` to `max`, both inclusive. */
  range(min: number, max: number): number {
    const span = max - min + 1;
    assert(Number.isSafeInteger(min) && Number.isSafeInteger(max), () =>
      `the bounds ${min} and ` +
      `${max} are not both safe integers`);
    assert(span >= 1 && span <= TWO_TO_32, () =>
      `the range ${min} to ${max} is empty or exceeds ` +
      "2^32 values");
    return min + Math.floor(this.uint32() * span / TWO_TO_32);
  }

  /** Returns true with the given probability, from 0 (never) to 1 (always). */
  chance(probability: number): boolean {
    assert(probability >= 0 && probability <= 1, () =>
      `probability ${probability} is not ` +
      "between 0 and 1");
    return this.uint32() < probability * TWO_TO_32;
  }

  /** Returns a random element of `choices`, which must not be empty. */
  pick<Choice>(choices: readonly Choice[]): Choice {
    assert(choices.length > 0, "cannot pick from an empty list");
    return choices[this.range(0, choices.length - 1)] as Choice;
  }

  /** Shuffles `items` in place and returns the same array. */
  shuffle<Item>(items: Item[]): Item[] {
    for (let last = items.length - 1; last > 0; last--) {
      const other = this.range(0, last);
      const moved = items[last] as Item;
      items[last] = items[other] as Item;
      items[other] = moved;
    }
    return items;
  }

  /** Fills `target` with random bytes and returns it. */
  fill(target: Uint8Array): Uint8Array {
    for (let offset = 0; offset < target.length; offset += 4) {
      let word = this.uint32();
      const end = Math.min(offset + 4, target.length);
      for (let position = offset; position < end; position++) {
        target[position] = word & 0xff;
        word >>>= 8;
      }
    }
    return target;
  }
}
