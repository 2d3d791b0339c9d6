/**
 * Byte arrays: whether two are the same, several in one, and the integers in them. Log records and
 * hand-placed messages are made of little-endian ones, ids of big-endian ones.
 *
 * @module
 */
import type { Bytes } from "./types.ts";

const TWO_POW_32 = 4294967296;

/** Whether both are the same bytes. */
export function isSameBytes(one: Uint8Array, other: Uint8Array): boolean {
  if (one.length !== other.length) return false;
  for (let at = 0; at < one.length; at += 1) if (one[at] !== other[at]) return false;
  return true;
}

/** Whether the bytes from `start` to `end` are all zero. */
export function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at += 1) if (bytes[at] !== 0) return false;
  return true;
}

/** Copies byte arrays into one, one behind the other. */
export function joinBytes(parts: readonly Uint8Array[]): Bytes {
  const joined = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/** Reads an unsigned 32-bit integer. */
export function getUint32(bytes: Uint8Array, offset: number): number {
  return (bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16) |
    (bytes[offset + 3]! << 24)) >>> 0;
}

/** Reads an unsigned 64-bit integer; the caller checks it against INTEGER_MAX. */
export function getUint64(bytes: Uint8Array, offset: number): number {
  return getUint32(bytes, offset) + getUint32(bytes, offset + 4) * TWO_POW_32;
}

/** Writes an unsigned 32-bit integer. */
export function putUint32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value;
  bytes[offset + 1] = value >>> 8;
  bytes[offset + 2] = value >>> 16;
  bytes[offset + 3] = value >>> 24;
}

/** Writes an unsigned integer below 2^53 as 64 bits. */
export function putUint64(bytes: Uint8Array, offset: number, value: number): void {
  putUint32(bytes, offset, value >>> 0);
  putUint32(bytes, offset + 4, Math.floor(value / TWO_POW_32));
}

/** Reads an unsigned 32-bit integer, the highest byte first. */
export function getUint32BigEndian(bytes: Uint8Array, offset: number): number {
  return ((bytes[offset]! << 24) | (bytes[offset + 1]! << 16) | (bytes[offset + 2]! << 8) |
    bytes[offset + 3]!) >>> 0;
}

/** Writes an unsigned 32-bit integer, the highest byte first. */
export function putUint32BigEndian(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24;
  bytes[offset + 1] = value >>> 16;
  bytes[offset + 2] = value >>> 8;
  bytes[offset + 3] = value;
}

/**
 * The same bytes in a plain Uint8Array, without a copy.
 *
 * What the system's calls hand out are Buffers, whose `slice` is a view and not a copy as that of
 * every other Uint8Array. Whoever keeps a slice of one would see it change with what it was cut
 * from. So no Buffer gets past the adapters.
 */
export function plainBytes(bytes: Uint8Array): Uint8Array {
  if (bytes.constructor === Uint8Array) return bytes;
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}
