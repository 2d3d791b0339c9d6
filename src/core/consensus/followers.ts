/**
 * The followers of a leader, the peers that it replicates to: the members of the configuration in
 * effect, and those who leave, until they know that they do.
 *
 * @module
 */
import type { Index, Member, NodeId } from "../../base/types.ts";
import { Progress } from "./progress.ts";
import { allMembers } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import { newWitnessProgress } from "./witness_progress.ts";

/**
 * Lets a leader's view of the others follow the configuration in effect. Members of an earlier one
 * that is not replaced by a committed one are sent to as well: they leave, and are to learn of it.
 *
 * @param nextIndex The entry that new followers are sent first; it is found out what they lack.
 */
export function followConfiguration(state: ConsensusState, nextIndex: Index): void {
  const { held, latest } = state.membership;
  const members = new Set(allMembers(latest.configuration).map(({ id }) => id));
  for (const { configuration } of held) {
    for (const member of allMembers(configuration)) {
      const { id } = member;
      if (id === state.nodeId) continue;
      if (members.has(id)) state.leader.removedMembers.delete(id);
      // Who comes back, or on another data directory, is a new follower: what was known is void.
      const session = state.membership.sessionOf(id);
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

/** At a quorum check: forgets those who left, once they were told or were not there to be told. */
export function dropRemovedMembers(state: ConsensusState): void {
  for (const [id, progress] of state.leader.progress) {
    const { removalIndex } = progress;
    if (removalIndex === null || state.commitIndex < removalIndex) continue;
    if (progress.removalNotified || !progress.recentlyActive) drop(state, id);
    else progress.removalNotified = progress.commitIndexSent >= removalIndex;
  }
}

/** Forgets one who left, for its connection was lost: it is gone, or it will ask. */
export function dropIfRemoved(state: ConsensusState, id: NodeId): void {
  const removalIndex = state.leader.progress.get(id)?.removalIndex ?? null;
  if (removalIndex !== null && state.commitIndex >= removalIndex) drop(state, id);
}

/** At a leader: how far a member is known to have its log, durably. */
export function storedIndex(state: ConsensusState, id: NodeId): Index {
  // The leader counts itself as far as its own log is durable, no further.
  if (id === state.nodeId) return state.log.durableIndex;
  return state.leader.progress.get(id)?.matchIndex ?? 0;
}

/** Everybody to whom this node may have something to say, by what its log knows. */
export function knownPeers(state: ConsensusState): Member[] {
  const peers = new Map<NodeId, Member>(state.leader.removedMembers);
  for (const { configuration } of state.membership.held) {
    for (const member of allMembers(configuration)) peers.set(member.id, member);
  }
  peers.delete(state.nodeId);
  return [...peers.values()];
}

function drop(state: ConsensusState, id: NodeId): void {
  state.leader.progress.delete(id);
  state.leader.removedMembers.delete(id);
  state.membership.version += 1;
}
