/**
 * The calls with which an operator inspects and steers the leader's service. A call is one marker
 * byte and a JSON object. A reply is JSON.
 *
 * @module
 */
import { joinBytes } from "../../base/bytes.ts";
import { DeniedError, InvalidRequestError } from "../../base/errors.ts";
import { orElse } from "../../base/or_else.ts";

const MARKER = 1;
const CALL_BYTES_MAX = 256 * 1024;

export const LIST_WORK = "list_work";
export const READ_STATE = "read_state";
/** The actions that change nothing. Every other action is audited under its own name. */
export const READ_ACTIONS: readonly string[] = [LIST_WORK, READ_STATE, "list_sql"];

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

/**
 * Maps each action to a function that returns its reply. The function validates the arguments.
 * It rejects with a `RaftError`, and the call is audited unless that error has `applied: "no"`.
 */
export type OperatorActions = Readonly<Record<string, (call: OperatorCall) => unknown>>;

/**
 * Runs the action that an operator's call names, and returns its result as JSON. Throws if the
 * caller is not an operator, or if the action is unknown.
 */
export async function serveOperator(
  actions: OperatorActions,
  request: Uint8Array,
  caller: { readonly may: string },
): Promise<Uint8Array> {
  if (caller.may !== "operate") throw new DeniedError("Only operators may make this request");
  const call = decodeOperatorCall(request);
  if (call === null || !Object.hasOwn(actions, call.action)) {
    throw new InvalidRequestError("The leader does not support this request", {
      fix: ["use the same release of raft as the leader"],
      reasonCode: "machine_kind_differs",
    });
  }
  return new TextEncoder().encode(JSON.stringify(await actions[call.action]!(call)));
}
