/**
 * Makes small seeded changes to valid inputs. The result usually passes a decoder's first checks
 * and is invalid further on.
 */
import { putUint32, putUint64 } from "../../src/base/bytes.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";

/** Large enough to reveal quadratic running time. */
const INPUT_BYTES_MAX: number = 64 * 1024;

export interface Corpus {
  /** Must not be empty. */
  readonly samples: readonly Uint8Array[];
  /** Tokens that are significant to a text decoder. */
  readonly words: readonly Uint8Array[];
}

/** Boundary values of integer types, lengths and pointer ranges. */
const EDGES: readonly number[] = [
  ...[0, 1, 2, 3, 4, 7, 8, 15, 16, 127, 128, 255, 256, 0x7fff, 0x8000, 0xffff, 0x10000],
  ...[0xffffff, 0x1000000, 0x1fffffff, 0x7fffffff, 0x80000000, 0xfffffffe, 0xffffffff],
  ...[2 ** 40 - 1, 2 ** 48, Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER],
];

type Change = (bytes: Uint8Array, prng: Prng, corpus: Corpus) => Uint8Array;

/** A random offset. Half of the time it is aligned to 8 bytes. */
function offsetIn(prng: Prng, end: number): number {
  const offset = prng.range(0, end);
  return prng.chance(0.5) ? offset & ~7 : offset;
}

/** A random slice of `bytes`, usually a short one. */
function partOf(prng: Prng, bytes: Uint8Array): Uint8Array {
  const start = offsetIn(prng, bytes.length);
  const length = prng.range(0, prng.chance(0.7) ? 16 : bytes.length);
  return bytes.subarray(start, start + length);
}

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

/** Inserts `part` at a random offset or, half of the time, overwrites the bytes there. */
function spliced(bytes: Uint8Array, prng: Prng, part: Uint8Array): Uint8Array {
  const start = offsetIn(prng, bytes.length);
  const end = prng.chance(0.5) ? start : Math.min(bytes.length, start + part.length);
  return replaced(bytes, { start, end, part });
}

/** Calls `write` with a random offset, unless the input is shorter than `width`. */
function written(
  bytes: Uint8Array,
  { prng, width }: { readonly prng: Prng; readonly width: number },
  write: (offset: number) => void,
): Uint8Array {
  if (bytes.length >= width) write(offsetIn(prng, bytes.length - width));
  return bytes;
}

const changes: readonly Change[] = [
  // Flip a bit.
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at]! ^= 1 << prng.range(0, 7)),
  // Replace a byte.
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at] = prng.range(0, 255)),
  // Write a boundary value of 4 or 8 bytes, or change a byte slightly.
  (bytes, prng) =>
    written(bytes, { prng, width: 4 }, (at) => putUint32(bytes, at, prng.pick(EDGES))),
  (bytes, prng) =>
    written(bytes, { prng, width: 8 }, (at) => putUint64(bytes, at, prng.pick(EDGES))),
  (bytes, prng) => written(bytes, { prng, width: 1 }, (at) => bytes[at]! += prng.range(0, 16) - 8),
  // Delete, duplicate or repeat a slice.
  (bytes, prng) => {
    const start = offsetIn(prng, bytes.length);
    const end = start + partOf(prng, bytes.subarray(start)).length;
    return replaced(bytes, { start, end, part: new Uint8Array(0) });
  },
  (bytes, prng) => spliced(bytes, prng, partOf(prng, bytes)),
  (bytes, prng) => {
    const part = partOf(prng, bytes);
    const times = prng.chance(0.9) ? prng.range(2, 20) : prng.range(20, 2_000);
    const length = Math.min(part.length * times, INPUT_BYTES_MAX);
    return spliced(bytes, prng, Uint8Array.from({ length }, (_, i) => part[i % part.length]!));
  },
  // Truncate.
  (bytes, prng) => bytes.subarray(0, offsetIn(prng, bytes.length)),
  // Splice in a slice or the tail of another sample.
  (bytes, prng, { samples }) => spliced(bytes, prng, partOf(prng, prng.pick(samples))),
  (bytes, prng, { samples }) => {
    const start = offsetIn(prng, bytes.length);
    return replaced(bytes, { start, end: bytes.length, part: prng.pick(samples).subarray(start) });
  },
  // Insert a token.
  (bytes, prng, { words }) => words.length === 0 ? bytes : spliced(bytes, prng, prng.pick(words)),
];

export function mutate(prng: Prng, corpus: Corpus): Uint8Array {
  let bytes = prng.pick(corpus.samples).slice();
  do {
    // Copy the result, because it may be a view of a sample, which must not be modified.
    bytes = prng.pick(changes)(bytes, prng, corpus).slice(0, INPUT_BYTES_MAX);
  } while (prng.chance(0.6));
  return bytes;
}
