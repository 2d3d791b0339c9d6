/** Advice for states that the autopilot cannot repair. */

/** What brings a cluster back that has lost its majority. */
export const NO_QUORUM_FIX: string = "start a majority of the voters with their data " +
  "directories; if those are permanently lost, stop the nodes that still have data and run " +
  "raft recover plan DIR on them";

/** For a node that has forgotten its id, and does not know which silent member it is. */
export const FORGOTTEN_ID_FIX =
  "start the members that are down, and remove those that are permanently lost: raft member " +
  "remove ID";

/** For one that has forgotten whether it is a witness. */
export function forgottenPartFix(isWitness: boolean): string {
  return `if this node is that member, start it ${isWitness ? "with" : "without"} --witness`;
}

/** For one that has forgotten the name of its cluster, and meets a cluster of this name. */
export function forgottenNameFix(clusterName: string): string {
  return `if this node belongs to that cluster, start it with --cluster ${clusterName}`;
}
