import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
} from "../../../src/core/consensus/role.ts";
import { ConsensusState } from "../../../src/core/consensus/state.ts";
import type { NodeId, Term } from "../../../src/base/types.ts";
import {
  configurationOf,
  entriesOfTerms,
  termRunsOf,
} from "../../../src/tools/simulator/cores/log.ts";

function stateOf(options: { voters?: NodeId[]; terms?: Term[]; votedFor?: NodeId } = {}) {
  const { voters = [1, 2, 3], terms = [1], votedFor = 0 } = options;
  const configuration = configurationOf(voters);
  return new ConsensusState({
    nodeId: 1,
    currentTerm: terms[terms.length - 1] ?? 0,
    votedFor,
    baseIndex: 0,
    baseTerm: 0,
    lastIndex: terms.length,
    termRuns: termRunsOf(entriesOfTerms(terms)),
    configurations: [{ index: 0, configuration }],
    commitIndex: 0,
  });
}

describe("role", () => {
  it("becomeFollower clears the vote only in a new term, and persists both (bug: wrong vote after a term change)", () => {
    const state = stateOf({ votedFor: 3 });
    becomeFollower(state, 1, 2);
    assert.equal(state.votedFor, 3);
    assert.equal(state.outbox.take().hardState, null);
    becomeFollower(state, 2, null);
    assert.equal(state.votedFor, 0);
    assert.deepEqual(state.outbox.take().hardState, { currentTerm: 2, votedFor: 0 });
  });

  it("becomeFollower throws for a lower term or for itself as leader", () => {
    assert.throws(() => becomeFollower(stateOf(), 0, null), /term would decrease/);
    assert.throws(() => becomeFollower(stateOf(), 1, 1), /tried to follow itself/);
  });

  it("becomePreCandidate changes neither term nor vote and saves nothing (bug: pre-vote with side effects)", () => {
    const state = stateOf({ votedFor: 3 });
    becomePreCandidate(state);
    assert.deepEqual([state.currentTerm, state.votedFor, state.leaderId], [1, 3, null]);
    const effects = state.outbox.take();
    assert.equal(effects.hardState, null);
    assert.deepEqual(effects.timers, [{ timer: "election", armed: true }]);
  });

  it("becomeCandidate raises the term and votes for itself, in one record", () => {
    const state = stateOf({ votedFor: 3 });
    becomeCandidate(state);
    assert.deepEqual(state.outbox.take().hardState, { currentTerm: 2, votedFor: 1 });
    assert.deepEqual([...state.candidate.votes], [[1, true]]);
  });

  it("a non-voter cannot become a pre-candidate or a candidate", () => {
    assert.throws(() => becomePreCandidate(stateOf({ voters: [2, 3] })), /without a vote/);
    assert.throws(() => becomeCandidate(stateOf({ voters: [2, 3] })), /without a vote/);
  });

  it("becomeLeader appends a no-op and resets the progress of all followers", () => {
    const state = stateOf({ terms: [1, 1] });
    becomeCandidate(state);
    becomeLeader(state);
    assert.equal(state.leader.termStartIndex, 3);
    assert.equal(state.committedInTerm, false);
    assert.deepEqual([...state.leader.progress.keys()], [2, 3]);
    const progress = state.leader.progress.get(2)!;
    assert.deepEqual([progress.nextIndex, progress.matchIndex], [3, 0]);
    const [change] = state.outbox.take().logChanges;
    assert.ok(change?.type === "append" && change.append.kind === 1);
    assert.deepEqual([change.append.firstIndex, change.append.term], [3, 2]);
  });

  it("a follower cannot become leader directly, and a leader cannot campaign", () => {
    assert.throws(() => becomeLeader(stateOf()), /a follower tried to become leader/);
    const leader = stateOf();
    becomeCandidate(leader);
    becomeLeader(leader);
    for (const become of [becomePreCandidate, becomeCandidate]) {
      assert.throws(() => become(leader), /a leader tried to campaign/);
    }
  });

  it("stepping down clears the leader's state and timers (bug: proposals left pending)", () => {
    const state = stateOf();
    becomeCandidate(state);
    becomeLeader(state);
    state.leader.uncommitted.push({ lastIndex: 2, bytes: 7 });
    state.leader.uncommittedBytes = 7;
    state.outbox.take();
    becomeFollower(state, 3, 2);
    assert.deepEqual([
      state.leader.progress.size,
      state.leader.uncommitted,
      state.leader.uncommittedBytes,
    ], [0, [], 0]);
    const effects = state.outbox.take();
    assert.deepEqual(effects.softState, { role: "follower", term: 3, leaderId: 2 });
    const cancelled = effects.timers.filter(({ armed }) => !armed).map(({ timer }) => timer);
    assert.deepEqual(cancelled, ["heartbeat", "quorum", "commitNotice", "succession"]);
  });
});
