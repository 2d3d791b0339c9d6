/**
 * The rules for a node whose state machine lags behind its log. driver/apply/apply_lag.ts detects
 * the lag, and each follower reports it in its acknowledgements.
 *
 * Apply lag never affects votes, commits or elections, so it cannot prevent a failover. It has
 * three effects:
 *
 * 1. A leadership transfer prefers an up-to-date voter, and waits for a lagging target
 *    (leadership_transfer.ts).
 * 2. A node that wins an election while it lags transfers leadership to an up-to-date voter.
 * 3. The promotion of a lagging learner is delayed for a limited time, unless its vote is needed
 *    (membership_change.ts).
 *
 * @module
 */
import type { NodeId } from "../../base/types.ts";
import { acknowledge } from "./append_entries.ts";
import { beginTransfer, bestTransferTarget } from "./leadership_transfer.ts";
import type { ConsensusState } from "./state.ts";

/**
 * Records whether this node's state machine lags. A follower that has caught up notifies the
 * leader.
 */
export function stepApplyLag(state: ConsensusState, isBehind: boolean): void {
  state.health.isApplyBehind = isBehind;
  if (isBehind) return;
  state.leader.isBehindSinceElection = false;
  // A promotion or leadership transfer may be waiting for this node to catch up.
  const isFollowing = state.role === "follower" && state.leaderId !== null;
  if (isFollowing && state.follower.verifiedIndex > 0) acknowledge(state);
}

/**
 * Returns the ids of the members whose state machines lag behind their logs. A leader also checks
 * its reachable followers. Other nodes check only themselves.
 */
export function membersApplyBehind(state: ConsensusState): NodeId[] {
  const ids = [...state.leader.progress].filter(([, { isApplyBehind, isUp }]) =>
    isApplyBehind && isUp
  )
    .map(([id]) => id);
  return [...ids, ...state.health.isApplyBehind ? [state.nodeId] : []].sort((a, b) => a - b);
}

/**
 * Transfers leadership if the leader's state machine has lagged ever since the election. Runs once
 * per election timeout.
 *
 * A leader that starts to lag later keeps its leadership, because the same load would slow down the
 * next leader too.
 */
export function transferIfBehind(state: ConsensusState): void {
  if (state.role !== "leader" || !state.leader.isBehindSinceElection || state.transfer !== null) {
    return;
  }
  const target = bestTransferTarget(state);
  if (target === null) return;
  const { isUp, storageFull, isApplyBehind } = state.leader.progress.get(target)!;
  if (isUp && !storageFull && !isApplyBehind) beginTransfer(state, target, null);
}
