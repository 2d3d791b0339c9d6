/**
 * Sends an operator's call to the leader, through any node.
 *
 * @module
 */
import { NoQuorumError, NotFoundError, RaftError } from "../../base/errors.ts";
import { hasReasonCode } from "../../base/reason_codes.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import { sendCall } from "../../client/proposer.ts";
import { UsageError } from "../../base/usage_error.ts";
import {
  encodeOperatorCall,
  type OperatorCall,
  READ_ACTIONS,
} from "../../wire/messages/operator_call.ts";
import { shellWord, toBytes } from "../bytes_text.ts";
import type { CommandContext } from "../command.ts";
import { CommandFailure, ExitCode } from "../errors/exit_codes.ts";

function unsupportedError({ action }: OperatorCall): UsageError {
  const needed = action.endsWith("_sql") ? "SQL store" : "state machine from defineStateMachine";
  const others = "for SQL, use raft sql ps; for typed state, use raft work ls";
  return new UsageError("Cannot use this command with this cluster", {
    why: [`its leader runs no ${needed}`],
    fix: ["check --endpoints, and the versions in raft status", others],
  });
}

/**
 * Resolves with the leader's reply. After a lost reply, a list or a call with a `requestId` is sent
 * again until the timeout. Any other call fails with an unknown outcome.
 */
export async function callLeader<Reply>(
  context: CommandContext,
  call: OperatorCall,
): Promise<Reply> {
  const cluster = await context.cluster();
  const { clock } = await context.runtime();
  const { signal, remainingMs } = context;
  // This fails with the usual diagnosis if the cluster is unreachable or has no leader.
  await cluster.leader({ timeoutMs: remainingMs(), signal });
  const isRead = READ_ACTIONS.includes(call.action);
  let isUnknown = false;
  const send = async (): Promise<Uint8Array | null> => {
    do {
      try {
        const options = { timeoutMs: Math.max(1, remainingMs()), signal };
        return await cluster[sendCall](encodeOperatorCall(call), options);
      } catch (error) {
        if (hasReasonCode(error, "machine_kind_differs")) throw unsupportedError(call);
        if (error instanceof RaftError && error.applied !== "no") isUnknown = true;
        else if (!isUnknown || error instanceof NotFoundError) throw error;
        else break;
      }
    } while ((isRead || call.requestId !== undefined) && remainingMs() > 0);
    return null;
  };
  // The client's own timeout covers only a call that was not sent, and must expire first.
  let timer!: TimerHandle;
  const expired = new Promise<null>((resolve) => {
    timer = clock.setTimer(() => resolve(null), remainingMs() + 100);
  });
  const reply = await Promise.race([send(), expired]).finally(() => clock.clearTimer(timer));
  if (reply === null && isRead) throw new NoQuorumError("The leader did not respond");
  if (reply === null) {
    const repeat = `repeat the command with --request-id ${
      shellWord(toBytes(String(call.requestId)))
    }`;
    throw new CommandFailure("The leader did not respond: the change may have been applied", {
      exit: ExitCode.unknownOutcome,
      applied: "unknown",
      fix: [call.requestId === undefined ? "check the result before you try again" : repeat],
    });
  }
  return JSON.parse(new TextDecoder().decode(reply));
}
