/**
 * The messages about the automatic replacement of members that name flags or commands.
 *
 * @module
 */
import type { NodeId } from "../../../base/types.ts";

/** Why a new witness cannot join yet. */
export function waitingWitnessMessage(oldId: NodeId): string {
  return `Node ${oldId} is still the witness, and a cluster has only one: the leader removes ` +
    "it after it has been unreachable for --replace-after, or at once if the new witness has " +
    `its address; to remove it now, run raft member remove ${oldId}`;
}
