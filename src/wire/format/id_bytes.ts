/**
 * Converts cluster and instance ids between their two forms: 32 hexadecimal digits in memory, and
 * 16 bytes in messages and files.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { counted } from "../../base/text/counted.ts";
import { ProtocolError } from "../../base/errors.ts";

export const ID_BYTES = 16;

const HEX_ID = /^[0-9a-f]{32}$/;
const EMPTY = new Uint8Array(0);

/** Converts an id of 32 hexadecimal digits to 16 bytes. An empty string gives an empty array. */
export function idToBytes(id: string): Uint8Array {
  if (id === "") return EMPTY;
  assert(HEX_ID.test(id), () => `id "${id}" is not 32 lower-case hexadecimal digits`);
  return Uint8Array.fromHex(id);
}

/**
 * Converts 16 bytes to an id of 32 hexadecimal digits, and no bytes to an empty string.
 *
 * @throws {ProtocolError} If the length is neither 16 nor 0.
 */
export function bytesToId(bytes: Uint8Array): string {
  if (bytes.length === 0) return "";
  if (bytes.length !== ID_BYTES) {
    throw new ProtocolError(
      `Cannot read an id of ${counted(bytes.length, "byte")}: expected ${ID_BYTES}`,
    );
  }
  return bytes.toHex();
}

export function idsToBytes(ids: readonly string[]): Uint8Array {
  const bytes = new Uint8Array(ids.length * ID_BYTES);
  for (const [i, id] of ids.entries()) {
    assert(id !== "", () => `id ${i} of ${ids.length} is empty`);
    bytes.set(idToBytes(id), i * ID_BYTES);
  }
  return bytes;
}

/**
 * Splits concatenated 16-byte ids, and returns each in hexadecimal.
 *
 * @throws {ProtocolError} If the length is not a multiple of 16.
 */
export function bytesToIds(bytes: Uint8Array): string[] {
  if (bytes.length % ID_BYTES !== 0) {
    throw new ProtocolError(
      `Cannot read an id list of ${bytes.length} bytes: expected a multiple of ${ID_BYTES}`,
    );
  }
  const ids: string[] = [];
  for (let at = 0; at < bytes.length; at += ID_BYTES) {
    ids.push(bytesToId(bytes.subarray(at, at + ID_BYTES)));
  }
  return ids;
}
