/**
 * Explains what leader priorities will do after an operator's leadership transfer.
 *
 * @module
 */
import { type NodeId, outranks } from "../../base/types.ts";
import type { CommandContext } from "../command.ts";

/** The notes are optional, so an unreachable member must not delay the command for long. */
const SURVEY_MS = 500;

/** Returns a note for each server that has a higher leader priority than the leader. */
export async function priorityNotes(
  context: CommandContext,
  { before, leaderId }: { readonly before: NodeId; readonly leaderId: NodeId },
): Promise<string[]> {
  const cluster = await context.cluster();
  const probes = await cluster.statusOfAll({ timeoutMs: SURVEY_MS }).catch(() => []);
  const statuses = probes.flatMap(({ status }) => status ?? []);
  const leader = statuses.find(({ nodeId }) => nodeId === leaderId);
  if (leader === undefined) return [];
  const preferred = statuses.filter(({ role, leaderPriority = "normal", nodeId, witness }) =>
    role !== "learner" && nodeId !== witness?.id &&
    outranks(leaderPriority, leader.leaderPriority ?? "normal")
  );
  return preferred.map(({ nodeId, noteCodes = [] }) => {
    // Only a server that declines leadership reports this note as a follower.
    const declines = nodeId === before || noteCodes.includes("leader_preferred");
    const fact = `node ${nodeId} has a higher leader priority than node ${leaderId}`;
    return declines
      ? `${fact}, but will not take over; to make it the leader: raft transfer ${nodeId}`
      : `${fact}, and will take over; to prevent that, restart it with a lower --leader-priority`;
  });
}
