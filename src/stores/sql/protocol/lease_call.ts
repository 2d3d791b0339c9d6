/**
 * Encodes a _lease call_: a SQL read for which the leader's lease may replace the round that confirms
 * its leadership. It has one marker byte, followed by the request, including any stamp.
 *
 * An ordinary request is JSON, which never starts with the marker.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";

/** An import starts with 0, an operator's call with 1, and a stale call with 2. */
const MARKER = 3;

export function encodeLeaseCall(request: Uint8Array): Uint8Array {
  return joinBytes([Uint8Array.of(MARKER), request]);
}

export function isLeaseCall(call: Uint8Array): boolean {
  return call[0] === MARKER;
}

/** Removes the marker of a lease read. Returns any other call unchanged. */
export function withoutLeaseMarker(call: Uint8Array): Uint8Array {
  return isLeaseCall(call) ? call.subarray(1) : call;
}
