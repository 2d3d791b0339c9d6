/**
 * Decides whether two snapshots differ only in the order of their content. It reads them as
 * streams, because parsing a large snapshot would take many times its size in memory.
 *
 * @module
 */
import { finishHash, HASH_SEED, hashInteger } from "../../core/state_machine/content_hash.ts";
import { blocksOf, type SpooledBytes } from "./spool.ts";

/** The ASCII codes of the JSON syntax. */
const [QUOTE, COMMA, BACKSLASH, SPACE] = [0x22, 0x2c, 0x5c, 0x20];
const [ARRAY_START, ARRAY_END, OBJECT_START, OBJECT_END] = [0x5b, 0x5d, 0x7b, 0x7d];

/** Deeper nesting is not treated as JSON. */
const DEPTH_MAX = 10_000;
const NUMBER_BYTES_MAX = 1024;

/**
 * True if two snapshots differ only in the order of their content. JSON is compared structurally.
 * For other formats, only the count of each byte value is compared.
 */
export function isReordered(one: SpooledBytes, other: SpooledBytes): boolean {
  if (isJsonNumber(one) && isJsonNumber(other)) return false;
  const hash = unorderedJsonHash(one);
  const otherHash = hash === null ? null : unorderedJsonHash(other);
  if (otherHash !== null) return hash === otherHash;
  if (one.length !== other.length) return false;
  const [counts, otherCounts] = [byteHistogram(one), byteHistogram(other)];
  return counts.every((count, byte) => count === otherCounts[byte]);
}

/** The digits of a number, such as a counter, have no other valid order. */
function isJsonNumber(bytes: SpooledBytes): boolean {
  if (bytes.length > NUMBER_BYTES_MAX) return false;
  const [block] = blocksOf(bytes);
  return /^\s*-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?\s*$/i.test(new TextDecoder().decode(block));
}

function byteHistogram(bytes: SpooledBytes): Float64Array {
  const counts = new Float64Array(256);
  for (const block of blocksOf(bytes)) {
    for (let at = 0; at < block.length; at += 1) counts[block[at]!]! += 1;
  }
  return counts;
}

/**
 * Returns a hash that ignores whitespace and the order of elements and keys: a container hashes to
 * the sum of its elements' hashes. Returns null unless the bytes are one balanced array, object or
 * string.
 */
function unorderedJsonHash(bytes: SpooledBytes): number | null {
  /** For each open container, the enclosing element's hash and the enclosing container's sum. */
  const stack: { readonly hash: number; readonly sum: number }[] = [];
  let [hash, sum] = [HASH_SEED, 0];
  let [isInString, isEscaped, hasBegun] = [false, false, false];
  for (const block of blocksOf(bytes)) {
    for (let at = 0; at < block.length; at += 1) {
      const byte = block[at]!;
      if (isInString) {
        isInString = isEscaped || byte !== QUOTE;
        isEscaped = !isEscaped && byte === BACKSLASH;
        hash = hashInteger(hash, byte);
        continue;
      }
      if (byte <= SPACE) continue;
      const isStart = byte === ARRAY_START || byte === OBJECT_START;
      if (stack.length === 0 && (hasBegun || !(isStart || byte === QUOTE))) return null;
      hasBegun = true;
      if (isStart) {
        if (stack.push({ hash, sum }) > DEPTH_MAX) return null;
        [hash, sum] = [HASH_SEED, 0];
      } else if (byte === COMMA) {
        sum = (sum + finishHash(hash)) | 0;
        hash = HASH_SEED;
      } else if (byte === ARRAY_END || byte === OBJECT_END) {
        const outer = stack.pop()!;
        hash = hashInteger(hashInteger(outer.hash, byte), (sum + finishHash(hash)) | 0);
        sum = outer.sum;
      } else {
        isInString = byte === QUOTE;
        hash = hashInteger(hash, byte);
      }
    }
  }
  return hasBegun && stack.length === 0 && !isInString ? hash : null;
}
