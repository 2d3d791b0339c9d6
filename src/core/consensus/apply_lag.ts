/**
 * The rules for a node whose state machine is behind (driver/apply/apply_lag.ts decides that). Each
 * follower reports it in its acknowledgements. An older node reports nothing, and counts as current.
 *
 * The report never affects votes, commits or elections, so it cannot prevent a failover. It has
 * three effects:
 *
 * 1. A leadership transfer prefers a current voter, and waits for a target that is behind
 *    (leadership_transfer.ts).
 * 2. A node that wins an election while it is behind transfers leadership to a current voter.
 * 3. The promotion of a learner is delayed for a limited time, unless its vote is needed
 *    (membership_change.ts).
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import { acknowledge } from "./append_entries.ts";
import { beginTransfer, bestTransferTarget } from "./leadership_transfer.ts";
import type { ConsensusState } from "./state.ts";

/** The state machine of this node has fallen behind, or has caught up. */
export function stepApplyLag(state: ConsensusState, isBehind: boolean): void {
  state.health.isApplyBehind = isBehind;
  if (isBehind) return;
  state.leader.isBehindSinceElection = false;
  // A promotion or a transfer may be waiting for this report.
  const isFollowing = state.role === "follower" && state.leaderId !== null;
  if (isFollowing && state.follower.verifiedIndex > 0) acknowledge(state);
}

/** The members that are known to be behind: this node, and at a leader the reachable others. */
export function membersApplyBehind(state: ConsensusState): NodeId[] {
  const ids = [...state.leader.progress].filter(([, { isApplyBehind, isUp }]) =>
    isApplyBehind && isUp
  )
    .map(([id]) => id);
  return [...ids, ...state.health.isApplyBehind ? [state.nodeId] : []].sort((a, b) => a - b);
}

/**
 * Rule 2; tried once per election timeout. A leader that falls behind later keeps its leadership:
 * the load that slows it down would slow down the next leader too.
 */
export function handOverWhileBehind(state: ConsensusState): void {
  if (state.role !== "leader" || !state.leader.isBehindSinceElection || state.transfer !== null) {
    return;
  }
  const target = bestTransferTarget(state);
  if (target === null) return;
  const { isUp, storageFull, isApplyBehind } = state.leader.progress.get(target)!;
  if (isUp && !storageFull && !isApplyBehind) beginTransfer(state, target, null);
}
