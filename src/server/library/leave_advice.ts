/**
 * Advice messages for --leave-on-stop.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";

/** The fix for a node that stopped without leaving its cluster. */
export function stillMemberFix(id: NodeId): string {
  return `if the node will not be restarted and is still a member: raft leave ${id}`;
}
