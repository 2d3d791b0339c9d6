/**
 * Handles local faults that make a node unfit to be leader.
 *
 * Stalled storage: the leader would keep sending heartbeats without making progress, which would
 * prevent a failover. It therefore steps down, and does not campaign until a sync completes.
 *
 * Diverged state machine: the node's log is still correct, so it continues to vote and acknowledge
 * entries. It does not become leader, because its responses to clients would be wrong.
 *
 * Witness: a witness becomes leader only to transfer leadership to a server (witness.ts).
 *
 * Full disk: reads, votes and heartbeats need no space, so they continue. A leader accepts commands
 * only while a quorum of voters can store them (own_entries.ts). It must reject a command before
 * appending it, because an appended entry may be committed later and its outcome would be unknown.
 * A leader whose own disk is full transfers leadership to a voter with free space.
 *
 * A disk counts as full if the log cannot preallocate its next segment. A state machine's own files
 * cannot be preallocated, so their disk also counts as full below `STATE_FREE_BYTES_MIN`.
 *
 * The remaining preallocated space is reserved for entries that cannot be rejected: no-ops,
 * configurations and ticks. A follower that has used up this space falls behind. It still votes,
 * but does not campaign.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import { acknowledge } from "./append_entries.ts";
import { beginTransfer, bestTransferTarget, sendTimeoutNow } from "./leadership_transfer.ts";
import { becomeFollower } from "./role.ts";
import type { ConsensusState } from "./state.ts";

/** Records that a log sync has stalled or failed, and steps down if another server can lead. */
export function stepStorageStalled(state: ConsensusState): void {
  state.health.storageStalled = true;
  // A leader stays in its role if there is no other voting server to take over.
  if (state.role === "leader" && bestTransferTarget(state) === null) return;
  stepDown(state);
}

/** Records that this node's state has diverged, and steps down. */
export function stepStateDiverged(state: ConsensusState): void {
  state.health.stateDiverged = true;
  stepDown(state);
}

function stepDown(state: ConsensusState): void {
  if (state.role === "follower") return;
  const target = state.role === "leader" ? bestTransferTarget(state) : null;
  // Sending TimeoutNow needs no disk write. If the target lacks entries, it loses the election, and
  // another node campaigns after its election timeout.
  if (target !== null) sendTimeoutNow(state, target);
  becomeFollower(state, state.currentTerm, null);
}

/**
 * Records whether this node's disk is full. A follower notifies the leader, and a leader with a
 * full disk tries to transfer leadership.
 */
export function stepStorageSpace(state: ConsensusState, isFull: boolean): void {
  const hasChanged = state.health.storageFull !== isFull;
  state.health.storageFull = isFull;
  // Notify the leader immediately. It may not request a response soon, and would keep accepting
  // commands that this node cannot store.
  if (hasChanged && state.role === "follower" && state.leaderId !== null) acknowledge(state);
  transferIfDiskFull(state);
}

/**
 * Returns the ids of the members whose disks are full. A node that is not the leader checks only
 * itself.
 */
export function membersOutOfSpace(state: ConsensusState): NodeId[] {
  const others = [...state.leader.progress].filter(([, { isOutOfSpace }]) => isOutOfSpace);
  const ids = others.map(([id]) => id);
  return state.health.storageFull ? [...ids, state.nodeId].sort((a, b) => a - b) : ids;
}

/** Transfers leadership to a voter with free space. Retried once per election timeout. */
export function transferIfDiskFull(state: ConsensusState): void {
  if (state.role !== "leader" || !state.health.storageFull || state.transfer !== null) return;
  if (state.isWitness) return;
  const target = bestTransferTarget(state);
  const progress = target === null ? undefined : state.leader.progress.get(target);
  if (target === null || progress === undefined) return;
  // `storageFull` is only known to be current if the follower has responded recently.
  if (progress.isUp && !progress.storageFull) beginTransfer(state, target, null);
}
