/**
 * The messages about automatic member replacement that mention CLI flags or commands.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";

export function waitingWitnessMessage(oldId: NodeId): string {
  return `Node ${oldId} is still the witness, and a cluster has only one: the leader removes ` +
    "it after it has been unreachable for --replace-after, or at once if the new witness has " +
    `its address; to remove it now, run raft member remove ${oldId}`;
}
