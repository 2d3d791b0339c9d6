/**
 * Sends an operator's call to the leader of a typed state machine, through any node.
 *
 * @module
 */
import { RaftError } from "../../../base/errors.ts";
import { hasReasonCode } from "../../../base/reason_codes.ts";
import { sendCall } from "../../../client/proposer.ts";
import { UsageError } from "../../../core/config/usage_error.ts";
import {
  encodeOperatorCall,
  LIST_WORK,
  type OperatorCall,
} from "../../../core/wire/messages/operator_call.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";

function unsupportedError(): UsageError {
  return new UsageError("Cannot manage timers and effects in this cluster", {
    why: ["its leader runs no state machine from defineStateMachine, or a release before 0.5.0"],
    fix: ["check --endpoints, and the versions in raft status"],
  });
}

/** Resolves with the leader's reply. A change whose reply is lost fails with an unknown outcome. */
export async function callLeader<Reply>(
  context: CommandContext,
  call: OperatorCall,
): Promise<Reply> {
  const cluster = await context.cluster();
  const { clock } = await context.runtime();
  const { signal } = context;
  // This fails with the usual diagnosis if the cluster is unreachable or has no leader.
  await cluster.leader({ timeoutMs: context.remainingMs(), signal });
  const timeoutMs = Math.max(1, context.remainingMs());
  // The client's own timeout covers only a call that was not sent, and must expire first.
  let expire!: (reply: null) => void;
  const expired = new Promise<null>((resolve) => expire = resolve);
  const timer = clock.setTimer(() => expire(null), timeoutMs + 100);
  const sent = cluster[sendCall](encodeOperatorCall(call), { timeoutMs, signal });
  const reply = await Promise.race([sent, expired]).catch((error) => {
    if (hasReasonCode(error, "machine_kind_differs")) throw unsupportedError();
    if (error instanceof RaftError && error.applied !== "no") return null;
    throw error;
  }).finally(() => clock.clearTimer(timer));
  if (reply === null) {
    const isRead = call.action === LIST_WORK;
    const outcome = isRead ? "" : ": the change may have been applied";
    throw new CommandFailure(`The leader did not respond${outcome}`, {
      exit: isRead ? ExitCode.noQuorum : ExitCode.unknownOutcome,
      applied: isRead ? "no" : "unknown",
      fix: [isRead ? "try again" : "check the result with raft work ls before you try again"],
      isRetryable: isRead,
    });
  }
  const document = JSON.parse(new TextDecoder().decode(reply));
  // This is the reply of the SQL service in release 0.4.0.
  if (document.code === "BAD_REQUEST") throw unsupportedError();
  return document;
}
