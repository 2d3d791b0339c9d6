/**
 * Encodes a _stale call_: a SQL request that may read an outdated state, and must not write. It has
 * one marker byte, the maximum age of that state in four bytes, and the request.
 *
 * An ordinary request is JSON, which never starts with the marker.
 *
 * @module
 */
import { getUint32, joinBytes, putUint32 } from "../../base/bytes.ts";

const MARKER = 2;
const AGE_AT = 1;
const HEADER_BYTES = 5;

/**
 * Wraps a request as a call that may read stale data, up to `maxAgeMs` old. A `maxAgeMs` of 0
 * allows any age.
 */
export function encodeStaleCall(request: Uint8Array, maxAgeMs: number): Uint8Array {
  const call = joinBytes([Uint8Array.of(MARKER, 0, 0, 0, 0), request]);
  putUint32(call, AGE_AT, Math.min(Math.ceil(maxAgeMs), 0xffffffff));
  return call;
}

/** Unwraps the output of `encodeStaleCall`. Returns null for any other call. */
export function decodeStaleCall(
  call: Uint8Array,
): { request: Uint8Array; maxAgeMs: number } | null {
  if (call[0] !== MARKER || call.length < HEADER_BYTES) return null;
  return { request: call.subarray(HEADER_BYTES), maxAgeMs: getUint32(call, AGE_AT) };
}
