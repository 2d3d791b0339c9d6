/**
 * Changes well-formed inputs a little, as far as a seed says: what comes out still gets past the
 * first checks of a decoder, and is wrong somewhere behind them.
 *
 * @module
 */
import { putUint32, putUint64 } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";

/** No input is longer: time that grows with the square of the length shows by then. */
const INPUT_BYTES_MAX: number = 64 * 1024;

/** What an input is made of. */
export interface Ingredients {
  /** At least one. */
  readonly samples: readonly Uint8Array[];
  /** What means something to the decoder of a text. */
  readonly words: readonly Uint8Array[];
}

/** Numbers at which something ends: of a type, of a length, of what a pointer may reach. */
const EDGES: readonly number[] = [
  ...[0, 1, 2, 3, 4, 7, 8, 15, 16, 127, 128, 255, 256, 0x7fff, 0x8000, 0xffff, 0x10000],
  ...[0xffffff, 0x1000000, 0x1fffffff, 0x7fffffff, 0x80000000, 0xfffffffe, 0xffffffff],
  ...[2 ** 40 - 1, 2 ** 48, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER],
];

type Change = (bytes: Uint8Array, prng: Prng, ingredients: Ingredients) => Uint8Array;

/** An offset, in half of all cases one at which a word of 8 bytes begins. */
function offsetIn(prng: Prng, end: number): number {
  const offset = prng.range(0, end);
  return prng.chance(0.5) ? offset & ~7 : offset;
}

/** A part of `bytes`, mostly a short one. */
function partOf(prng: Prng, bytes: Uint8Array): Uint8Array {
  const start = offsetIn(prng, bytes.length);
  const length = prng.range(0, prng.chance(0.7) ? 16 : bytes.length);
  return bytes.subarray(start, start + length);
}

/** `bytes` with `part` in place of what is between two offsets. */
function replaced(
  bytes: Uint8Array,
  { start, end, part }: { readonly start: number; readonly end: number; readonly part: Uint8Array },
): Uint8Array {
  const changed = new Uint8Array(start + part.length + bytes.length - end);
  changed.set(bytes.subarray(0, start));
  changed.set(part, start);
  changed.set(bytes.subarray(end), start + part.length);
  return changed;
}

/** `bytes` with `part` anywhere, in half of all cases over what was there. */
function placed(bytes: Uint8Array, prng: Prng, part: Uint8Array): Uint8Array {
  const start = offsetIn(prng, bytes.length);
  const end = prng.chance(0.5) ? start : Math.min(bytes.length, start + part.length);
  return replaced(bytes, { start, end, part });
}

/** Writes into the bytes, where there are so many. */
function written(
  bytes: Uint8Array,
  { prng, width }: { readonly prng: Prng; readonly width: number },
  write: (offset: number) => void,
): Uint8Array {
  if (bytes.length >= width) write(offsetIn(prng, bytes.length - width));
  return bytes;
}

const changes: readonly Change[] = [
  // A bit.
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at]! ^= 1 << prng.range(0, 7)),
  // A byte.
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at] = prng.range(0, 255)),
  // A number of 4 or 8 bytes at an edge, or near to what it was.
  (bytes, prng) =>
    written(bytes, { prng, width: 4 }, (at) => putUint32(bytes, at, prng.pick(EDGES))),
  (bytes, prng) =>
    written(bytes, { prng, width: 8 }, (at) => putUint64(bytes, at, prng.pick(EDGES))),
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at]! += prng.range(0, 16) - 8),
  // A part is gone, is there twice, or very often.
  (bytes, prng) => {
    const start = offsetIn(prng, bytes.length);
    const end = start + partOf(prng, bytes.subarray(start)).length;
    return replaced(bytes, { start, end, part: new Uint8Array(0) });
  },
  (bytes, prng) => placed(bytes, prng, partOf(prng, bytes)),
  (bytes, prng) => {
    const part = partOf(prng, bytes);
    const times = prng.chance(0.9) ? prng.range(2, 20) : prng.range(20, 2_000);
    const length = Math.min(part.length * times, INPUT_BYTES_MAX);
    return placed(bytes, prng, Uint8Array.from({ length }, (_, i) => part[i % part.length]!));
  },
  // The end is missing.
  (bytes, prng) => bytes.subarray(0, offsetIn(prng, bytes.length)),
  // Something of another sample, or all of its end.
  (bytes, prng, { samples }) => placed(bytes, prng, partOf(prng, prng.pick(samples))),
  (bytes, prng, { samples }) => {
    const start = offsetIn(prng, bytes.length);
    return replaced(bytes, { start, end: bytes.length, part: prng.pick(samples).subarray(start) });
  },
  // Something that means something.
  (bytes, prng, { words }) => words.length === 0 ? bytes : placed(bytes, prng, prng.pick(words)),
];

/** The next input: a sample, changed once or a few times. */
export function mutate(prng: Prng, ingredients: Ingredients): Uint8Array {
  let bytes = prng.pick(ingredients.samples).slice();
  do {
    // A change may have left a view of a sample, which the next one must not write to.
    bytes = prng.pick(changes)(bytes, prng, ingredients).slice(0, INPUT_BYTES_MAX);
  } while (prng.chance(0.6));
  return bytes;
}
