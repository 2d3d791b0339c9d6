/**
 * Determines the leader that a node is actually in contact with.
 *
 * A voter clears its leader id when it starts an election. A learner never does, so it would keep
 * reporting an unreachable leader and hide that the cluster has none.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { NodeStatus } from "../../wire/messages/node_status.ts";

/**
 * Returns the id of the node's leader. Returns 0 if the node has no leader, or is a learner that
 * cannot reach its leader.
 */
export function liveLeader(
  { role, leaderId, members }: Pick<NodeStatus, "role" | "leaderId" | "members">,
): NodeId {
  const isLost = role === "learner" &&
    members.some(({ id, reachable }) => id === leaderId && !reachable);
  return isLost ? 0 : leaderId;
}
