import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { loneLeader, loneNode, nodesOfEveryRole, onlySent } from "../../kit/core_lone_node.ts";
import { appendEntries, requestVote, vote } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";

/** Returns the state that a pre-vote or an ignored request must not change. */
function observable(node: CoreNode): unknown {
  const { role, term, votedFor, leaderId } = node.core.status();
  return { role, term, votedFor, leaderId, timers: [...node.timers], storage: node.storage };
}

/** True if node 4 (instance id `bb…`) grants a vote when its log lists it with `instanceId`. */
function votesAs(instanceId: string, hasJoined = false): boolean {
  const four = { id: 4, address: "node4:7000", instanceId };
  const configuration = { ...configurationOf([1, 2, 3]), learners: [four] };
  const core = new Consensus({
    nodeId: 4,
    instanceId: "b".repeat(32),
    hasJoined,
    currentTerm: 1,
    votedFor: 0,
    baseIndex: 0,
    baseTerm: 0,
    lastIndex: 1,
    termRuns: [{ term: 1, firstIndex: 1 }],
    configurations: [{ index: 1, configuration }],
    commitIndex: 1,
  });
  const message = requestVote({ term: 2, lastLogTerm: 1, lastLogIndex: 1 });
  core.step({ type: "message", from: 2, message });
  const [sent] = core.takeEffects().messagesNow;
  assert.ok(sent?.type === "message" && sent.message.type === "requestVoteResponse");
  return sent.message.voteGranted;
}

describe("request_vote", () => {
  it("votes for only one candidate per term and persists the vote", () => {
    const node = loneNode();
    node.receive(2, requestVote());
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    const { currentTerm, votedFor, entries } = node.storage;
    assert.deepEqual([currentTerm, votedFor, entries], [1, 2, []]);
    node.receive(3, requestVote());
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
    node.receive(2, requestVote());
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true, "asked again");
  });

  it("rejects an older term and responds with its own term", () => {
    const node = loneNode({ currentTerm: 3 });
    node.receive(2, requestVote({ term: 2, lastLogTerm: 2, lastLogIndex: 9 }));
    const answer = onlySent(node, "requestVoteResponse");
    assert.deepEqual([answer.voteGranted, answer.term], [false, 3]);
  });

  it("resets the election timer only if it grants the vote", () => {
    const node = loneNode({ currentTerm: 1, votedFor: 2 });
    const armed = node.timers.get("election");
    node.receive(3, requestVote());
    assert.equal(node.timers.get("election"), armed);
    node.receive(2, requestVote());
    assert.notEqual(node.timers.get("election"), armed);
  });

  it("keeps its term and vote across a crash (bug: forgotten term or vote)", () => {
    const node = loneNode();
    node.receive(2, requestVote({ term: 7 }));
    node.crash();
    node.restart();
    node.takeOutgoing();
    node.receive(3, requestVote({ term: 7 }));
    const answer = onlySent(node, "requestVoteResponse");
    assert.deepEqual([answer.voteGranted, answer.term], [false, 7]);
  });

  it("sends no response if it crashes before the hard state is durable (bug: forgotten term or vote)", () => {
    const node = loneNode();
    node.step({ type: "message", from: 2, message: requestVote({ term: 7 }) });
    assert.deepEqual(node.outgoing, [], "nothing is sent before the effects run");
    node.crash();
    node.restart();
    node.receive(3, requestVote({ term: 7 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
  });

  it("compares the last terms first, then the indexes (bug: wrong up-to-date check)", () => {
    const cases = [
      { lastLogTerm: 3, lastLogIndex: 1, granted: true },
      { lastLogTerm: 2, lastLogIndex: 3, granted: true },
      { lastLogTerm: 2, lastLogIndex: 4, granted: true },
      { lastLogTerm: 2, lastLogIndex: 2, granted: false },
      { lastLogTerm: 1, lastLogIndex: 9, granted: false },
    ];
    for (const { granted, ...log } of cases) {
      for (const preVote of [true, false]) {
        const node = loneNode({ terms: [1, 2, 2], currentTerm: 5 });
        node.receive(2, requestVote({ term: 6, preVote, ...log }));
        const answer = onlySent(node, "requestVoteResponse");
        assert.equal(answer.voteGranted, granted, JSON.stringify({ ...log, preVote }));
      }
    }
  });

  it("a joiner votes only once its log lists its id with its own data directory (bug: id reused with an empty disk)", () => {
    assert.equal(votesAs("a".repeat(32)), false, "another directory is the member");
    assert.equal(votesAs(""), false, "the reserved slot may belong to another");
    assert.equal(votesAs("b".repeat(32)), true);
    assert.equal(votesAs("", true), true, "its join entry is compacted");
  });

  it("a newer term clears the vote, and the same term keeps it (bug: wrong vote after a term change)", () => {
    const node = loneNode({ terms: [2], currentTerm: 2, votedFor: 3 });
    // The candidate's log is behind, so the node adopts the term but does not vote.
    node.receive(2, requestVote({ term: 3 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
    assert.deepEqual([node.storage.currentTerm, node.storage.votedFor], [3, 0]);
    node.receive(3, requestVote({ term: 3, lastLogTerm: 2, lastLogIndex: 1 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    node.receive(2, appendEntries({ term: 3 }));
    assert.equal(node.storage.votedFor, 3, "following a leader of the term keeps the vote");
  });

  it("a pre-vote request never changes the voter's state (bug: pre-vote with side effects)", () => {
    for (const lastLogIndex of [0, 9]) {
      const node = loneNode({ terms: [1], currentTerm: 4, votedFor: 3 });
      const before = observable(node);
      node.receive(2, requestVote({ term: 5, preVote: true, lastLogIndex, lastLogTerm: 1 }));
      assert.deepEqual(observable(node), before);
      const answer = onlySent(node, "requestVoteResponse");
      assert.deepEqual([answer.preVote, answer.voteGranted], [true, lastLogIndex === 9]);
      assert.equal(answer.term, lastLogIndex === 9 ? 5 : 4);
    }
  });

  it("rejects a pre-vote for the current or an older term (bug: pre-vote with side effects)", () => {
    for (const term of [3, 4]) {
      const node = loneNode({ currentTerm: 4 });
      node.receive(2, requestVote({ term, preVote: true }));
      const answer = onlySent(node, "requestVoteResponse");
      assert.deepEqual([answer.voteGranted, answer.term], [false, 4]);
    }
  });

  it("grants pre-votes to several candidates in one term (bug: pre-vote with side effects)", () => {
    const node = loneNode();
    for (const from of [2, 3]) {
      node.receive(from, requestVote({ preVote: true }));
      assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    }
  });

  it("counts votes and pre-votes separately (bug: pre-vote with side effects)", () => {
    const node = loneNode({ voters: [1, 2, 3, 4, 5] });
    node.fire("election");
    node.receive(2, vote({ term: 1 }));
    node.receive(3, vote({ term: 1 }));
    assert.equal(node.core.status().role, "preCandidate", "a vote is not a pre-vote");
    for (const from of [2, 3]) node.receive(from, vote({ term: 1, preVote: true }));
    assert.equal(node.core.status().role, "candidate");
    for (const from of [4, 5]) node.receive(from, vote({ term: 2, preVote: true }));
    assert.equal(node.core.status().role, "candidate", "a pre-vote is not a vote");
  });

  it("a learner votes, because the candidate may have a newer configuration (bug: learner that withholds its vote)", () => {
    const node = loneNode({ voters: [2, 3, 4] });
    node.receive(2, requestVote());
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
  });

  it("a follower with a live leader rejects the request and keeps its term (bug: disruptive node)", () => {
    for (const preVote of [true, false]) {
      const node = loneNode();
      node.receive(2, appendEntries());
      node.takeOutgoing();
      const before = observable(node);
      node.receive(3, requestVote({ term: 9, preVote }));
      assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
      assert.deepEqual(observable(node), before);
      node.fire("leaderContact");
      node.receive(3, requestVote({ term: 9, preVote }));
      assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    }
  });

  it("a leader rejects the request and keeps its term (bug: disruptive node)", () => {
    const node = loneLeader();
    node.receive(3, requestVote({ term: 9, lastLogIndex: 9, lastLogTerm: 8 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
    assert.equal(node.core.isLeader, true);
    assert.equal(node.core.term, 1);
  });

  it("a leadership transfer's election bypasses leader stickiness (bug: broken leadership transfer)", () => {
    const node = loneNode();
    node.receive(2, appendEntries());
    node.takeOutgoing();
    node.receive(3, requestVote({ term: 2, leadershipTransfer: true }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    const leader = loneLeader();
    const log = { lastLogIndex: 1, lastLogTerm: 1 };
    leader.receive(3, requestVote({ term: 2, leadershipTransfer: true, ...log }));
    assert.equal(onlySent(leader, "requestVoteResponse").voteGranted, true);
    assert.equal(leader.core.isLeader, false);
  });

  it("rejects a transfer target whose log is behind (bug: broken leadership transfer)", () => {
    const node = loneNode({ terms: [1, 1] });
    node.receive(3, requestVote({ term: 2, leadershipTransfer: true, lastLogIndex: 1 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
  });

  it("a candidate counts each voter once", () => {
    const node = loneNode({ voters: [1, 2, 3, 4, 5] });
    node.fire("election");
    for (const from of [2, 2, 2]) node.receive(from, vote({ preVote: true }));
    assert.equal(node.core.status().role, "preCandidate");
    node.receive(3, vote({ preVote: true }));
    for (const from of [2, 2, 2]) node.receive(from, vote());
    assert.equal(node.core.status().role, "candidate");
    node.receive(3, vote());
    assert.equal(node.core.isLeader, true);
  });

  it("a candidate does not vote for another candidate in its term", () => {
    const [, , candidate] = nodesOfEveryRole();
    candidate!.receive(3, requestVote());
    assert.equal(onlySent(candidate!, "requestVoteResponse").voteGranted, false);
  });

  it("a candidate ignores votes of another term", () => {
    const node = loneNode({ currentTerm: 4 });
    node.fire("election");
    node.receive(2, vote({ term: 5, preVote: true }));
    node.receive(2, vote({ term: 4 }));
    node.receive(3, vote({ term: 4 }));
    assert.equal(node.core.status().role, "candidate");
    assert.equal(node.core.term, 5);
  });

  it("a candidate counts a node's vote even if a delayed rejection from an older term arrived from that node first", () => {
    const node = loneNode({ currentTerm: 4 });
    node.fire("election");
    node.receive(2, vote({ term: 5, preVote: true }));
    node.receive(2, vote({ term: 4, voteGranted: false }));
    node.receive(2, vote({ term: 5 }));
    assert.equal(node.core.isLeader, true);
  });
});
