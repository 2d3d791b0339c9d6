/**
 * The invariants of the consensus core, checked after every step. The checks also run in
 * production, so that a node with a violated invariant stops before it can do harm.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { ConsensusState } from "./state.ts";

type ObservedConsensusState =
  & Pick<ConsensusState, "currentTerm" | "votedFor" | "role" | "commitIndex">
  & Pick<ConsensusState["log"], "baseIndex" | "lastIndex" | "lastTerm">;

/** Copies the values that `checkStepInvariants` compares with the state after a step. */
export function captureForInvariants(state: ConsensusState): ObservedConsensusState {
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
export function checkStateInvariants(state: ConsensusState): void {
  const { log, commitIndex } = state;
  assert(
    log.lastTerm <= state.currentTerm,
    "last log term {} is above the current term {}",
    log.lastTerm,
    state.currentTerm,
  );
  assert(
    commitIndex <= log.lastIndex,
    "commit index {} is after the last index {}",
    commitIndex,
    log.lastIndex,
  );
  assert(
    commitIndex >= log.baseIndex,
    "commit index {} is before the log base {}",
    commitIndex,
    log.baseIndex,
  );
  assert(
    log.baseIndex <= state.appliableIndex,
    "log base {} is after the appliable index",
    log.baseIndex,
  );
  assert(
    log.baseIndex <= log.durableIndex,
    "log base {} is after the durable index",
    log.baseIndex,
  );
  // "A server always uses the latest configuration in its log" (§6).
  const { latest } = state.membership;
  assert(
    latest.index <= log.lastIndex,
    "configuration index {} is after the last index {}",
    latest.index,
    log.lastIndex,
  );
  assert(
    state.appliableIndex <= commitIndex,
    "appliable index {} is after the commit index",
    state.appliableIndex,
  );
  assert(
    log.durableIndex <= log.lastIndex,
    "durable index {} is after the last index",
    log.durableIndex,
  );
  if (state.role === "leader") checkLeader(state);
  else {
    assert(
      state.leader.progress.size === 0,
      "a {} still tracks the progress of followers",
      state.role,
    );
    assert(state.leaderId !== state.nodeId, "a {} has its own id as the leader id", state.role);
  }
  if (state.role === "candidate") {
    assert(
      state.votedFor === state.nodeId,
      "a candidate voted for node {}, not for itself",
      state.votedFor,
    );
  }
}

/** Asserts the invariants that relate the states before and after a step. */
export function checkStepInvariants(before: ObservedConsensusState, state: ConsensusState): void {
  // "currentTerm: latest term server has seen (increases monotonically)" (Figure 2).
  assert(state.currentTerm >= before.currentTerm, "the term decreased to {}", state.currentTerm);
  // "commitIndex: index of highest log entry known to be committed (increases monotonically)".
  assert(
    state.commitIndex >= before.commitIndex,
    "the commit index decreased to {}",
    state.commitIndex,
  );
  assert(
    state.log.baseIndex >= before.baseIndex,
    "the log base decreased to {}",
    state.log.baseIndex,
  );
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
    "a leader's log base {} is after its previous commit index {}",
    state.log.baseIndex,
    before.commitIndex,
  );
}

/** A witness discards its log only for a base entry that it lacks (witness.ts, rule 2). */
function checkNewBase(before: ObservedConsensusState, { log }: ConsensusState): void {
  const { baseIndex, baseTerm, lastIndex } = log;
  // A log that has an entry also has all earlier entries of that term (Log Matching, §5.3).
  const wasHeld = baseIndex <= before.commitIndex ||
    (baseIndex <= before.lastIndex && baseTerm === before.lastTerm);
  assert(
    baseIndex === lastIndex && !wasHeld,
    () =>
      "a witness has the invalid new log " +
      `base ${baseIndex}: its log ended at ${before.lastIndex}`,
  );
}

function checkLeader(state: ConsensusState): void {
  assert(state.leaderId === state.nodeId, "a leader has node {} as its leader", state.leaderId);
  for (const [id, progress] of state.leader.progress) {
    assert(
      progress.matchIndex <= state.log.lastIndex,
      "node {} has match index {}, but the log ends at {}",
      id,
      progress.matchIndex,
      state.log.lastIndex,
    );
    assert(
      progress.nextIndex > progress.matchIndex && progress.nextIndex <= state.log.lastIndex + 1,
      "node {} has next index {}, which is out of range for match index {}",
      id,
      progress.nextIndex,
      progress.matchIndex,
    );
    // Unless it is paused, a follower is in snapshot mode exactly if it needs compacted entries.
    assert(
      progress.mode === "paused" ||
        (progress.mode === "snapshot") === (progress.nextIndex <= state.log.baseIndex),
      "progress mode {} is wrong for next index {} and log base {}",
      progress.mode,
      progress.nextIndex,
      state.log.baseIndex,
    );
  }
}
