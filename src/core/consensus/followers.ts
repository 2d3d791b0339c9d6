/**
 * Maintains the set of peers to which the leader replicates. The set contains the current members,
 * and removed members that have not yet learned of their removal.
 *
 * @module
 */
import type { Index, Member, NodeId } from "../../base/types.ts";
import { Progress } from "./progress.ts";
import { allMembers } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import { newWitnessProgress } from "./witness_progress.ts";

/**
 * Updates the `Progress` map to match the configuration, and probes new followers at `nextIndex`.
 * Removed members stay for now, so that they receive the entry that removes them.
 */
export function syncProgressMap(state: ConsensusState, nextIndex: Index): void {
  const { configurations, latest } = state.membership;
  const members = new Set(allMembers(latest.configuration).map(({ id }) => id));
  for (const { configuration } of configurations) {
    for (const member of allMembers(configuration)) {
      const { id } = member;
      if (id === state.nodeId) continue;
      if (members.has(id)) state.leader.removedMembers.delete(id);
      // Reset Progress if the member was re-added or has a new data directory.
      const session = state.membership.replicationSession(id);
      if (state.leader.progress.get(id)?.session !== session) {
        const witness = newWitnessProgress(state.membership, id, nextIndex);
        state.leader.progress.set(id, new Progress(nextIndex, session, witness));
      }
      if (members.has(id)) continue;
      state.leader.progress.get(id)!.removalIndex ??= latest.index;
      state.leader.removedMembers.set(id, member);
    }
  }
}

/** Drops the removed members that have been notified or are unreachable. */
export function dropRemovedMembers(state: ConsensusState): void {
  for (const [id, progress] of state.leader.progress) {
    const { removalIndex } = progress;
    if (removalIndex === null || state.commitIndex < removalIndex) continue;
    if (progress.removalNotified || !progress.recentlyActive) dropFollower(state, id);
    else progress.removalNotified = progress.commitIndexSent >= removalIndex;
  }
}

/** Drops a removed member that has disconnected. If it still runs, it queries its membership. */
export function dropIfRemoved(state: ConsensusState, id: NodeId): void {
  const removalIndex = state.leader.progress.get(id)?.removalIndex ?? null;
  if (removalIndex !== null && state.commitIndex >= removalIndex) dropFollower(state, id);
}

/** Returns the index up to which the member has durably stored the leader's log. */
export function storedIndex(state: ConsensusState, id: NodeId): Index {
  if (id === state.nodeId) return state.log.durableIndex;
  return state.leader.progress.get(id)?.matchIndex ?? 0;
}

/**
 * Returns the other members of all retained configurations, and the removed members that the leader
 * still tracks.
 */
export function knownPeers(state: ConsensusState): Member[] {
  const peers = new Map<NodeId, Member>(state.leader.removedMembers);
  for (const { configuration } of state.membership.configurations) {
    for (const member of allMembers(configuration)) peers.set(member.id, member);
  }
  peers.delete(state.nodeId);
  return [...peers.values()];
}

function dropFollower(state: ConsensusState, id: NodeId): void {
  state.leader.progress.delete(id);
  state.leader.removedMembers.delete(id);
  state.membership.version += 1;
}
