/**
 * Serves the calls of an operator (wire/messages/operator_call.ts) on the leader.
 *
 * @module
 */
import { DeniedError, InvalidRequestError } from "../../../base/errors.ts";
import type { ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import {
  decodeOperatorCall,
  type OperatorCall,
} from "../../../core/wire/messages/operator_call.ts";
import { toJsonBytes } from "../state/values.ts";

/**
 * Maps each action to a function that resolves with its reply. The function validates the arguments.
 * It rejects with a `RaftError`, and the call is audited unless that error has `applied: "no"`.
 */
export type OperatorActions = Readonly<Record<string, (call: OperatorCall) => Promise<object>>>;

export async function serveOperatorCall(
  actions: OperatorActions,
  request: Uint8Array,
  caller: ServiceCaller,
): Promise<Uint8Array> {
  if (caller.may !== "operate") {
    throw new DeniedError("Only operators may manage timers and effects");
  }
  const call = decodeOperatorCall(request);
  if (call === null || !Object.hasOwn(actions, call.action)) {
    throw new InvalidRequestError("The leader does not support this request", {
      fix: ["use the same release of raft as the leader"],
    });
  }
  return toJsonBytes(await actions[call.action]!(call));
}
