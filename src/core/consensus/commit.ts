/**
 * The commit rule, whole.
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
 * "If there exists an N such that N > commitIndex, a majority of matchIndex[i] ≥ N, and
 * log[N].term == currentTerm: set commitIndex = N (§5.3, §5.4)." An entry of an older term is never
 * committed by counting, only by a later one of this term (Figure 8).
 */
export function maybeCommit(state: ConsensusState): void {
  assert(state.role === "leader", "a {} does not commit by counting", state.role);
  // A change that waits for servers to have what is committed lets nothing more be committed.
  if (state.change.waiting !== null && !beginWaitingChange(state)) return;
  if (state.commitIndex === state.log.lastIndex) return;
  const index = quorumIndex(state.membership.latest.configuration, (id) => storedIndex(state, id));
  if (index <= state.commitIndex) return;
  if (state.log.term(index) !== state.currentTerm) return;
  advanceCommitIndex(state, index);
  state.tracing?.note("Commit");
  while (state.leader.uncommitted.length > 0 && state.leader.uncommitted[0]!.lastIndex <= index) {
    state.leader.uncommittedBytes -= state.leader.uncommitted.shift()!.bytes;
  }
  if (!state.leader.commitNoticeArmed && state.leader.progress.size > 0) {
    state.leader.commitNoticeArmed = true;
    state.outbox.arm("commitNotice");
  }
  // Reads wait for the first entry that is committed in a term.
  if (state.reads.waiting.length > 0) maybeStartReadRound(state);
  advanceMembership(state);
}

/** Notes that everything up to `index` is committed. Never falls. */
export function advanceCommitIndex(state: ConsensusState, index: Index): void {
  assert(
    index <= state.log.lastIndex,
    "commit {} is after the last {}",
    index,
    state.log.lastIndex,
  );
  if (index <= state.commitIndex) return;
  state.commitIndex = index;
  state.membership.committed(index);
  offerAppliable(state);
}

/** Lets entries be applied that are committed and durable here. */
export function offerAppliable(state: ConsensusState): void {
  const index = Math.min(state.commitIndex, state.log.durableIndex);
  if (index <= state.appliableIndex) return;
  state.appliableIndex = index;
  state.outbox.record.appliableIndex = index;
}
