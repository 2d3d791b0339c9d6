import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  captureForInvariants,
  checkStateInvariants,
  checkStepInvariants,
} from "../../../src/core/consensus/invariants.ts";
import { becomeCandidate, becomeLeader } from "../../../src/core/consensus/role.ts";
import { ConsensusState } from "../../../src/core/consensus/state.ts";
import {
  configurationOf,
  entriesOfTerms,
  termRunsOf,
} from "../../../src/tools/simulator/cores/log.ts";

/** A follower in term 2 with the entries 1@1, 2@1 and 3@2. */
function followerState(isWitness = false): ConsensusState {
  return new ConsensusState({
    nodeId: 1,
    isWitness,
    currentTerm: 2,
    votedFor: 3,
    baseIndex: 0,
    baseTerm: 0,
    lastIndex: 3,
    termRuns: termRunsOf(entriesOfTerms([1, 1, 2])),
    configurations: [{ index: 0, configuration: configurationOf([1, 2, 3]) }],
    commitIndex: 0,
  });
}

function leaderState(): ConsensusState {
  const state = followerState();
  becomeCandidate(state);
  becomeLeader(state);
  return state;
}

/** Each case has the expected error, an initial state and a change that breaks the invariant. */
const broken: [RegExp, () => ConsensusState, (state: ConsensusState) => void][] = [
  [/term 2 is above the current term 1/, followerState, (state) => state.currentTerm = 1],
  [/commit index 4 is after the last index 3/, followerState, (state) => state.commitIndex = 4],
  [/appliable index 1 is after the commit/, followerState, (state) => state.appliableIndex = 1],
  [/durable index 4 is after the last/, followerState, ({ log }) => {
    Object.defineProperty(log, "durableIndex", { value: 4 });
  }],
  [/has its own id as the leader id/, followerState, (state) => state.leaderId = 1],
  [/a candidate voted for node 3/, followerState, (state) => state.role = "candidate"],
  [/a follower still tracks the progress/, leaderState, (state) => state.role = "follower"],
  [/a leader has node 2 as its leader/, leaderState, (state) => state.leaderId = 2],
  [
    /node 2 has match index 9/,
    leaderState,
    (state) => state.leader.progress.get(2)!.matchIndex = 9,
  ],
  [/node 2 has next index 0/, leaderState, (state) => state.leader.progress.get(2)!.nextIndex = 0],
  [/node 2 has next index 9/, leaderState, (state) => state.leader.progress.get(2)!.nextIndex = 9],
];

/** The same for the invariants on state transitions. */
const brokenDeltas: [RegExp, () => ConsensusState, (state: ConsensusState) => void][] = [
  [/term decreased to 1/, followerState, (state) => state.currentTerm = 1],
  [/vote changed from 3 to 2/, followerState, (state) => state.votedFor = 2],
  [/vote changed from 3 to 0/, followerState, (state) => state.votedFor = 0],
  [/leader's log shrank to 3/, leaderState, (state) => state.log.truncateSuffix(3)],
  [
    /witness has the invalid new log base 1/,
    () => followerState(true),
    ({ log }) => log.compact(1),
  ],
  [
    /witness has the invalid new log base 3/,
    () => followerState(true),
    ({ log }) => log.reset(3, 2),
  ],
];

describe("invariants", () => {
  it("hold at the start and for a new leader", () => {
    checkStateInvariants(followerState());
    checkStateInvariants(leaderState());
  });

  for (const [message, create, change] of broken) {
    it(`checkStateInvariants detects: ${message.source}`, () => {
      const state = create();
      change(state);
      assert.throws(() => checkStateInvariants(state), message);
    });
  }

  for (const [message, create, change] of brokenDeltas) {
    it(`checkStepInvariants detects: ${message.source}`, () => {
      const state = create();
      const before = captureForInvariants(state);
      checkStepInvariants(before, state);
      change(state);
      assert.throws(() => checkStepInvariants(before, state), message);
    });
  }

  it("checkStepInvariants detects a decreasing commit index", () => {
    const state = followerState();
    state.commitIndex = 2;
    const before = captureForInvariants(state);
    state.commitIndex = 1;
    assert.throws(() => checkStepInvariants(before, state), /commit index decreased to 1/);
  });
});
