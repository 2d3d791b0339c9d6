/**
 * The invariants of the consensus core, checked after every step. The checks also run in
 * production, so that a node with a violated invariant stops before it can do harm.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ConsensusState } from "./state.ts";

type Observed =
  & Pick<ConsensusState, "currentTerm" | "votedFor" | "role" | "commitIndex">
  & Pick<ConsensusState["log"], "baseIndex" | "lastIndex" | "lastTerm">;

export function observe(state: ConsensusState): Observed {
  return {
    currentTerm: state.currentTerm,
    votedFor: state.votedFor,
    role: state.role,
    commitIndex: state.commitIndex,
    baseIndex: state.log.baseIndex,
    lastIndex: state.log.lastIndex,
    lastTerm: state.log.lastTerm,
  };
}

/** Asserts the invariants that hold for every state. */
export function checkBasic(state: ConsensusState): void {
  const { log, commitIndex } = state;
  assert(log.lastTerm <= state.currentTerm, "last term {} > {}", log.lastTerm, state.currentTerm);
  assert(commitIndex <= log.lastIndex, "commit {} > last {}", commitIndex, log.lastIndex);
  assert(commitIndex >= log.baseIndex, "commit {} < base {}", commitIndex, log.baseIndex);
  assert(log.baseIndex <= state.appliableIndex, "base {} is not appliable", log.baseIndex);
  assert(log.baseIndex <= log.durableIndex, "base {} is not durable", log.baseIndex);
  // "A server always uses the latest configuration in its log" (§6).
  const { latest } = state.membership;
  assert(latest.index <= log.lastIndex, "configuration {} > last {}", latest.index, log.lastIndex);
  assert(state.appliableIndex <= commitIndex, "appliable {} > commit", state.appliableIndex);
  assert(log.durableIndex <= log.lastIndex, "durable {} > last", log.durableIndex);
  if (state.role === "leader") checkLeader(state);
  else {
    assert(state.leader.progress.size === 0, "a {} has progress", state.role);
    assert(state.leaderId !== state.nodeId, "a {} takes itself for the leader", state.role);
  }
  if (state.role === "candidate") {
    assert(state.votedFor === state.nodeId, "a candidate voted for {}", state.votedFor);
  }
}

/** Asserts the invariants that relate the states before and after a step. */
export function checkDelta(before: Observed, state: ConsensusState): void {
  // "currentTerm: latest term server has seen (increases monotonically)" (Figure 2).
  assert(state.currentTerm >= before.currentTerm, "term fell to {}", state.currentTerm);
  // "commitIndex: index of highest log entry known to be committed (increases monotonically)".
  assert(state.commitIndex >= before.commitIndex, "commit index fell to {}", state.commitIndex);
  assert(state.log.baseIndex >= before.baseIndex, "the base fell to {}", state.log.baseIndex);
  if (state.isWitness && state.log.baseIndex > before.baseIndex) checkNewBase(before, state);
  if (state.currentTerm !== before.currentTerm) return;
  // A node never changes its vote within a term (§5.2).
  assert(
    before.votedFor === 0 || state.votedFor === before.votedFor,
    "vote changed from {} to {} in term {}",
    before.votedFor,
    state.votedFor,
    state.currentTerm,
  );
  if (before.role !== "leader" || state.role !== "leader") return;
  // "Leader Append-Only: a leader never overwrites or deletes entries in its log" (Figure 3).
  assert(
    state.log.lastIndex >= before.lastIndex,
    "a leader's log shrank to {}",
    state.log.lastIndex,
  );
  // A leader never installs a snapshot. It only compacts entries that were already committed.
  assert(
    state.log.baseIndex <= before.commitIndex,
    "a leader's log starts behind {}, committed was {}",
    state.log.baseIndex,
    before.commitIndex,
  );
}

/** A witness discards its log only for a base entry that it lacks (witness.ts, rule 2). */
function checkNewBase(before: Observed, { log }: ConsensusState): void {
  const { baseIndex, baseTerm, lastIndex } = log;
  // A log that has an entry also has all earlier entries of that term (Log Matching, §5.3).
  const wasHeld = baseIndex <= before.commitIndex ||
    (baseIndex <= before.lastIndex && baseTerm === before.lastTerm);
  assert(
    baseIndex === lastIndex && !wasHeld,
    () => `the base of a witness rose to ${baseIndex}, its log ended at ${before.lastIndex}`,
  );
}

function checkLeader(state: ConsensusState): void {
  assert(state.leaderId === state.nodeId, "a leader follows {}", state.leaderId);
  for (const [id, progress] of state.leader.progress) {
    assert(
      progress.matchIndex <= state.log.lastIndex,
      "match of {} is {}, the log ends at {}",
      id,
      progress.matchIndex,
      state.log.lastIndex,
    );
    assert(
      progress.nextIndex > progress.matchIndex && progress.nextIndex <= state.log.lastIndex + 1,
      "next of {} is {}, its match {}",
      id,
      progress.nextIndex,
      progress.matchIndex,
    );
    // Unless it is paused, a follower is in snapshot mode exactly if it needs compacted entries.
    assert(
      progress.mode === "paused" ||
        (progress.mode === "snapshot") === (progress.nextIndex <= state.log.baseIndex),
      "a follower is in {}, next {}, base {}",
      progress.mode,
      progress.nextIndex,
      state.log.baseIndex,
    );
  }
}
