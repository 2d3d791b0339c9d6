/**
 * The calls with which an operator inspects and steers a typed state machine on its leader. A call
 * is one marker byte and a JSON object. The SQL service rejects it, because it is not JSON. A reply
 * is JSON.
 *
 * @module
 */
import { joinBytes } from "../../../base/bytes.ts";
import { orElse } from "../../../base/or_else.ts";

const MARKER = 1;
const CALL_BYTES_MAX = 256 * 1024;

/** The one action that changes nothing. Every other action is audited under its own name. */
export const LIST_WORK = "list_work";

export interface OperatorCall {
  readonly action: string;
  readonly [argument: string]: string | number | boolean | undefined;
}

export function encodeOperatorCall(call: OperatorCall): Uint8Array {
  return joinBytes([Uint8Array.of(MARKER), new TextEncoder().encode(JSON.stringify(call))]);
}

export function isOperatorCall(request: Uint8Array): boolean {
  return request[0] === MARKER;
}

/** Returns null if the request is not a well-formed operator call. */
export function decodeOperatorCall(request: Uint8Array): OperatorCall | null {
  if (!isOperatorCall(request) || request.length > CALL_BYTES_MAX) return null;
  const call = orElse(() => JSON.parse(new TextDecoder().decode(request.subarray(1))), null);
  const isFlat = Object.values(Object(call)).every((value) => typeof value !== "object");
  return isFlat && typeof call?.action === "string" ? call : null;
}
