/**
 * A byte string is a JavaScript string in which each character code is one byte (0 to 255). Byte
 * strings are the fastest way to use bytes as Map keys. They compare in bytewise order, and use one
 * byte of memory per character.
 *
 * @module
 */
import type { Bytes } from "../types.ts";

const CHARACTERS_PER_CALL = 4096;

/** Converts bytes to a string with one character for each byte. */
export function toByteString(bytes: Uint8Array): string {
  if (bytes.length <= CHARACTERS_PER_CALL) return bytesToCharacters(bytes);
  let text = "";
  for (let start = 0; start < bytes.length; start += CHARACTERS_PER_CALL) {
    text += bytesToCharacters(bytes.subarray(start, start + CHARACTERS_PER_CALL));
  }
  return text;
}

/** Converts a string with one character for each byte back to bytes. */
export function fromByteString(text: string): Bytes {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < bytes.length; i += 1) bytes[i] = text.charCodeAt(i);
  return bytes;
}

/** Returns an exclusive upper bound for the byte strings that start with `prefix`. */
export function endOfPrefix(prefix: string): string {
  return `${prefix}\u0100`;
}

/** True if `one` sorts strictly before `other`, byte by byte. */
export function comesBefore(one: Uint8Array, other: Uint8Array): boolean {
  const length = Math.min(one.length, other.length);
  for (let i = 0; i < length; i += 1) if (one[i] !== other[i]) return one[i]! < other[i]!;
  return one.length < other.length;
}

function bytesToCharacters(bytes: Uint8Array): string {
  return String.fromCharCode.apply(null, bytes as unknown as number[]);
}
