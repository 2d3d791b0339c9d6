/**
 * Hash functions for detecting divergence between replicas.
 *
 * The state hash is the sum of the hashes of all items (keys, leases, cached results). It does not
 * depend on insertion order, so it survives a snapshot restore, and an update hashes only one item.
 * A rolling hash over the log would be cheaper, but could not verify the contents of a snapshot.
 *
 * All arithmetic uses 32-bit integers and gives the same result on every runtime. The hash is not
 * cryptographic.
 *
 * @module
 */

import { crc32 } from "../../base/crypto/checksum.ts";

/** Inputs of at least this size are hashed with the runtime's native CRC-32. */
export const LARGE_BYTES = 2048;

const FIRST_FACTOR = 0x85ebca6b;
const SECOND_FACTOR = 0xc2b2ae35;

export const HASH_SEED = 0x52414654;

/**
 * Adds the bytes from `start` to `end` to a running 32-bit hash. For an empty range, the result is
 * a constant that does not depend on `hash`. The hashes of formats 1 to 8 include this flaw, so it
 * must stay. Use `hashKey` for bytes that may be empty.
 */
export function hashBytes(
  hash: number,
  bytes: Uint8Array,
  start = 0,
  end: number = bytes.length,
): number {
  if (end - start >= LARGE_BYTES) return hashLarge(hash, bytes.subarray(start, end));
  // Two independent lanes are twice as fast as one, because their multiplications overlap.
  let one = hash;
  let other = hash ^ SECOND_FACTOR;
  const paired = end - ((end - start) & 7);
  let at = start;
  for (; at < paired; at += 8) {
    const first = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) |
      (bytes[at + 3]! << 24);
    const second = bytes[at + 4]! | (bytes[at + 5]! << 8) | (bytes[at + 6]! << 16) |
      (bytes[at + 7]! << 24);
    one = Math.imul(one ^ first, FIRST_FACTOR);
    one ^= one >>> 15;
    other = Math.imul(other ^ second, SECOND_FACTOR);
    other ^= other >>> 13;
  }
  for (; at < end; at += 1) {
    one = Math.imul(one ^ bytes[at]!, FIRST_FACTOR);
    one ^= one >>> 15;
  }
  return hashInteger(hashInteger(one, other), end - start);
}

/**
 * Computes `hashBytes` and copies the bytes into `to` in a single pass. `toWord` is an offset in
 * 4-byte words. The last word is padded with zeros.
 */
export function copyAndHashBytes(
  hash: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  to: Uint32Array,
  toWord: number,
): number {
  if (end - start >= LARGE_BYTES) {
    const source = bytes.subarray(start, end);
    to[toWord + ((source.length - 1) >>> 2)] = 0;
    new Uint8Array(to.buffer, to.byteOffset + 4 * toWord, source.length).set(source);
    return hashLarge(hash, source);
  }
  let one = hash;
  let other = hash ^ SECOND_FACTOR;
  const paired = end - ((end - start) & 7);
  let word = toWord;
  let at = start;
  for (; at < paired; at += 8) {
    const first = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) |
      (bytes[at + 3]! << 24);
    const second = bytes[at + 4]! | (bytes[at + 5]! << 8) | (bytes[at + 6]! << 16) |
      (bytes[at + 7]! << 24);
    to[word] = first;
    to[word + 1] = second;
    word += 2;
    one = Math.imul(one ^ first, FIRST_FACTOR);
    one ^= one >>> 15;
    other = Math.imul(other ^ second, SECOND_FACTOR);
    other ^= other >>> 13;
  }
  let rest = 0;
  for (let shift = 0; at < end; at += 1) {
    one = Math.imul(one ^ bytes[at]!, FIRST_FACTOR);
    one ^= one >>> 15;
    rest |= bytes[at]! << shift;
    shift += 8;
    if (shift < 32 && at + 1 < end) continue;
    to[word] = rest;
    word += 1;
    rest = 0;
    shift = 0;
  }
  return hashInteger(hashInteger(one, other), end - start);
}

function hashLarge(hash: number, bytes: Uint8Array): number {
  return hashInteger(hashInteger(hash, crc32(bytes)), bytes.length);
}

/** Adds a string with one character for each byte to a running 32-bit hash. */
export function hashByteString(hash: number, text: string): number {
  let sum = hash;
  for (let at = 0; at < text.length; at += 1) {
    sum = Math.imul(sum ^ text.charCodeAt(at), FIRST_FACTOR);
    sum ^= sum >>> 15;
  }
  return hashInteger(sum, text.length);
}

/**
 * Adds the bytes of a key to a running 32-bit hash. Equivalent to `hashByteString`, but takes an
 * array.
 */
export function hashKey(
  hash: number,
  bytes: Uint8Array,
  start = 0,
  end: number = bytes.length,
): number {
  let sum = hash;
  for (let at = start; at < end; at += 1) {
    sum = Math.imul(sum ^ bytes[at]!, FIRST_FACTOR);
    sum ^= sum >>> 15;
  }
  return hashInteger(sum, end - start);
}

/** Adds an integer to a running 32-bit hash. The integer may exceed 32 bits. */
export function hashInteger(hash: number, integer: number): number {
  const low = integer | 0;
  let sum = Math.imul(hash ^ low, FIRST_FACTOR);
  sum ^= sum >>> 15;
  if (integer === low || integer === low >>> 0) return sum;
  return Math.imul(sum ^ Math.floor(integer / 4294967296), SECOND_FACTOR);
}

/** Mixes the bits, because item hashes are summed and must be evenly distributed. */
export function finishHash(hash: number): number {
  let mixed = hash ^ (hash >>> 16);
  mixed = Math.imul(mixed, FIRST_FACTOR);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, SECOND_FACTOR);
  return mixed ^ (mixed >>> 16);
}

/** Finishes a running hash as a digest. Never returns 0, because 0 means "no digest". */
export function toDigest(hash: number): number {
  return finishHash(hash) || 1;
}
