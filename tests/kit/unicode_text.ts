/**
 * Random text over all of Unicode, for fast-check.
 *
 * `fc.string({ unit: "binary" })` has the same alphabet, but it first builds a map of 1.1 million
 * code points, which takes about a second.
 *
 * @module
 */
import { fc } from "./fast_check.ts";

const SURROGATES_FIRST = 0xd800;
const SURROGATES_COUNT = 0x800;

/** Any code point except a surrogate. */
export const unicodeCharacter: fc.Arbitrary<string> = fc.nat(0x10ffff - SURROGATES_COUNT).map(
  (number) => String.fromCodePoint(number < SURROGATES_FIRST ? number : number + SURROGATES_COUNT),
  // With the inverse, fast-check also tries its list of special strings, such as "__proto__".
  (text) => {
    if (typeof text !== "string" || [...text].length !== 1) throw new Error("Not one code point");
    const point = text.codePointAt(0)!;
    return point < SURROGATES_FIRST ? point : point - SURROGATES_COUNT;
  },
);
