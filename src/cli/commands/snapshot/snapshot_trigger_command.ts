/**
 * `raft snapshot trigger`. It has its own module so that it starts without loading the code that
 * reads snapshots.
 */
import type { ClusterMember } from "../../../client/administration/membership.ts";
import { requestReportOf } from "../../../client/pending/request_report.ts";
import { integer, optional, settings } from "../../flags/settings.ts";
import { UnknownOutcomeError, UnreachableError } from "../../../base/errors.ts";
import { requireMember } from "../../cluster/member_change.ts";
import { findMemberAddress } from "../../cluster/own_status.ts";
import { declareCommand } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

function nodeUnreachableError(
  { id, address }: ClusterMember,
  cause: UnreachableError,
): CommandFailure {
  return new CommandFailure(`node ${id} is unreachable: no snapshot was taken`, {
    exit: ExitCode.unreachable,
    why: requestReportOf(cause)?.why ?? [cause.message],
    fix: [
      `start node ${id} at ${address}, or choose another member; to list them: raft status`,
      "if the node runs behind a published port, add that port to --endpoints",
    ],
    isRetryable: true,
    cause,
  });
}

export const snapshotTrigger = declareCommand({
  name: "snapshot trigger",
  isConfirmationOnly: true,
  summary: "Make a node take a snapshot now",
  description: "The leader, or member ID, takes a snapshot and compacts its log. The command " +
    "waits until the snapshot is on that node's disk.",
  examples: {
    "raft snapshot trigger": "take a snapshot on the leader",
    "raft snapshot trigger 2 --timeout 1m": "on node 2, with more time for a large state",
  },
  arguments: settings({
    id: optional(integer({ placeholder: "ID", summary: "The id of the member", min: 1 })),
  }),
  async run(context, { arguments: { id } }) {
    const cluster = await context.cluster();
    const membership = await cluster.members({ timeoutMs: context.remainingMs() });
    const member = requireMember(membership, id ?? membership.leaderId);
    try {
      const { index } = await cluster.triggerSnapshot({
        endpoint: await findMemberAddress(context, member),
        timeoutMs: context.remainingMs(),
      });
      return {
        document: { id: member.id, address: member.address, index },
        text: `node ${member.id} has a snapshot of everything up to index ${index}`,
      };
    } catch (error) {
      if (error instanceof UnreachableError) throw nodeUnreachableError(member, error);
      if (!(error instanceof UnknownOutcomeError)) throw error;
      throw new CommandFailure("the request timed out: the node may still be taking the snapshot", {
        exit: ExitCode.unknownOutcome,
        applied: "unknown",
        why: [error.message],
        fix: ["check whether the snapshot was taken: raft status", "wait longer: --timeout 1m"],
        isRetryable: true,
        cause: error,
      });
    }
  },
});
