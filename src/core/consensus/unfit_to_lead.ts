/**
 * The handling of a node that is unfit to lead, and its consequences for the cluster.
 *
 * Storage does not answer: the node's heartbeats would go on for ever and hide that nothing gets
 * done, so a leader gives up its leadership, and nobody stands for election before storage has made
 * progress.
 *
 * The state machine differs from that of a majority: the log of the node is as good as any, so it
 * votes and acknowledges as before. But what it would answer as a leader is wrong, so it never
 * leads again.
 *
 * The node is a witness: it leads only to hand over (witness.ts).
 *
 * The disk is full. Reads, votes and heartbeats need no room and go on. A leader takes commands
 * only while a quorum of the voters can store them (own_entries.ts): what is in the log may be
 * committed by whoever has room, so nobody could say any more that it was not applied. And a leader
 * that has no room itself hands over to a voter that has some. No threshold of free bytes decides,
 * which somebody would have to choose while another program fills the disk behind it: a disk is
 * full where the log cannot prepare its next segment.
 *
 * What room the log has left is for entries that nobody can refuse: no-ops, configurations, ticks.
 * A follower that has used it up stays behind; it votes, and stands for nothing.
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import { acknowledge } from "./append_entries.ts";
import { beginTransfer, bestTransferTarget, sendTimeoutNow } from "./leadership_transfer.ts";
import { becomeFollower } from "./role.ts";
import type { ConsensusState } from "./state.ts";

/** A sync has been under way for far too long, or has failed. */
export function stepStorageStalled(state: ConsensusState): void {
  state.health.storageStalled = true;
  // A leader without other voters stays: nobody could do better.
  if (state.role === "leader" && bestTransferTarget(state) === null) return;
  stepDown(state);
}

/** The state of this node is not what the log says. */
export function stepStateDiverged(state: ConsensusState): void {
  state.health.stateDiverged = true;
  stepDown(state);
}

/** Neither leads any more nor stands. */
function stepDown(state: ConsensusState): void {
  if (state.role === "follower") return;
  const target = state.role === "leader" ? bestTransferTarget(state) : null;
  // TimeoutNow needs no write here. If the heir lacks entries that others have, it loses, and the
  // next one stands after its timeout.
  if (target !== null) sendTimeoutNow(state, target);
  becomeFollower(state, state.currentTerm, null);
}

/** This node's log has no room for more than it has prepared, or has room again. */
export function stepStorageRoom(state: ConsensusState, isFull: boolean): void {
  const hasChanged = state.health.storageFull !== isFull;
  state.health.storageFull = isFull;
  // Its leader may wait for no answer, and would go on to take what this node cannot store.
  if (hasChanged && state.role === "follower" && state.leaderId !== null) acknowledge(state);
  handOverIfFull(state);
}

/** The members that are known to have no room: this one, and at a leader the others. */
export function membersOutOfSpace(state: ConsensusState): NodeId[] {
  const others = [...state.leader.progress].filter(([, { isOutOfSpace }]) => isOutOfSpace);
  const ids = others.map(([id]) => id);
  return state.health.storageFull ? [...ids, state.nodeId].sort((a, b) => a - b) : ids;
}

/** Has a voter lead that has room, where this leader has none. Tried once an election timeout. */
export function handOverIfFull(state: ConsensusState): void {
  if (state.role !== "leader" || !state.health.storageFull || state.transfer !== null) return;
  if (state.isWitness) return;
  const target = bestTransferTarget(state);
  const progress = target === null ? undefined : state.leader.progress.get(target);
  if (target === null || progress === undefined) return;
  // Its answer has said whether it has room.
  if (progress.isUp && !progress.storageFull) beginTransfer(state, target, null);
}
