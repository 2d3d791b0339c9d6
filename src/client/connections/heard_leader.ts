/**
 * The leader that a node hears. A voter forgets one that is silent, as it stands for election; a
 * learner names its last one for ever, which would hide from people that there is none.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import type { NodeStatus } from "../../core/wire/messages/node_status.ts";

/** Its id; 0 for none. */
export function heardLeader(
  { role, leaderId, members }: Pick<NodeStatus, "role" | "leaderId" | "members">,
): NodeId {
  const isLost = role === "learner" &&
    members.some(({ id, reachable }) => id === leaderId && !reachable);
  return isLost ? 0 : leaderId;
}
