/**
 * Advances the commit index, and releases committed entries to the state machine.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index } from "../../base/types.ts";
import { maybeStartReadRound } from "./confirmation.ts";
import { storedIndex } from "./followers.ts";
import { advanceMembership, beginWaitingChange } from "./membership_change.ts";
import { quorumIndex } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";

/**
 * Advances the leader's commit index to the last entry that a quorum has stored. "If there exists
 * an N such that N > commitIndex, a majority of matchIndex[i] ≥ N, and log[N].term == currentTerm:
 * set commitIndex = N (§5.3, §5.4)."
 *
 * An entry of an older term is never committed by counting replicas. It is committed only together
 * with a later entry of the current term (Figure 8).
 */
export function maybeCommit(state: ConsensusState): void {
  assert(state.role === "leader", "a {} tried to commit by counting replicas", state.role);
  // Commit nothing while a membership change waits for the servers to reach the commit index.
  if (state.change.waiting !== null && !beginWaitingChange(state)) return;
  if (state.commitIndex === state.log.lastIndex) return;
  const index = quorumIndex(state.membership.latest.configuration, (id) => storedIndex(state, id));
  if (index <= state.commitIndex) return;
  if (state.log.term(index) !== state.currentTerm) return;
  advanceCommitIndex(state, index);
  state.tracing?.traceTransition("Commit");
  while (state.leader.uncommitted.length > 0 && state.leader.uncommitted[0]!.lastIndex <= index) {
    state.leader.uncommittedBytes -= state.leader.uncommitted.shift()!.bytes;
  }
  if (!state.leader.commitNoticeArmed && state.leader.progress.size > 0) {
    state.leader.commitNoticeArmed = true;
    state.outbox.arm("commitNotice");
  }
  // Reads may have been waiting for the first commit of this term.
  if (state.reads.waiting.length > 0) maybeStartReadRound(state);
  advanceMembership(state);
}

export function advanceCommitIndex(state: ConsensusState, index: Index): void {
  assert(
    index <= state.log.lastIndex,
    "commit index {} is after the last index {}",
    index,
    state.log.lastIndex,
  );
  if (index <= state.commitIndex) return;
  state.commitIndex = index;
  state.membership.committed(index);
  advanceAppliableIndex(state);
}

/** Allows the driver to apply the entries that are both committed and durable on this node. */
export function advanceAppliableIndex(state: ConsensusState): void {
  const index = Math.min(state.commitIndex, state.log.durableIndex);
  if (index <= state.appliableIndex) return;
  state.appliableIndex = index;
  state.outbox.effects.appliableIndex = index;
}
