/**
 * Decides whether a full witness stops writes. An acknowledged write must be on two disks, so the
 * leader never makes itself the only voter. It rejects commands instead, until a second server has
 * caught up or an operator has demoted that server.
 *
 * The witness's limit is soft, so it still stores ticks, no-ops and that demotion.
 *
 * @module
 */
import { COPIES_MIN } from "../../base/limits.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { ConsensusState } from "./state.ts";
import { votingServers } from "./witness_quorum.ts";

/**
 * Returns the servers that must catch up before the leader accepts commands again. The result is
 * empty unless a voting witness is full, and too few servers can store entries in its place.
 *
 * A lagging server counts like an unreachable one. Otherwise the witness would keep storing
 * commands until its disk had no space for a demotion.
 */
export function serversAwaitedByFullWitness(state: ConsensusState): NodeId[] {
  const { configuration } = state.membership.latest;
  if (configuration.witness === undefined || !state.keepsTwoCopies) return [];
  const { progress } = state.leader;
  const { storageFull = false, witness = null } = progress.get(configuration.witness) ?? {};
  if (!storageFull || witness === null) return [];
  if (!configuration.voters.some(({ id }) => id === configuration.witness)) return [];
  const servers = votingServers(configuration).map(({ id }) => id);
  const awaited = servers.filter((id) =>
    !serverHasEntry(state, id, witness.checkedIndex) || progress.get(id)?.storageFull === true
  );
  return servers.length - awaited.length < COPIES_MIN ? awaited : [];
}

/** True if the leader knows that server `id` is reachable, and has stored the log up to `index`. */
export function serverHasEntry(state: ConsensusState, id: NodeId, index: Index): boolean {
  const progress = state.leader.progress.get(id);
  // The leader always counts itself. Activating the witness would not help if the leader's own disk
  // is slow.
  return progress === undefined
    ? id === state.nodeId
    : !progress.isDown && progress.matchIndex >= index;
}
