import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import {
  acknowledgeAll,
  loneLeader,
  loneNode,
  nodesOfEveryRole,
  roleOf,
} from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, rejected, requestVote, vote } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** Creates node 2 of four. Its leader, node 4, has been unreachable for one election timeout. */
function nodeOfSilentLeader(promiseMs = 0): CoreNode {
  const node = loneNode({ id: 2, voters: [1, 2, 3, 4], currentTerm: 1, promiseMs });
  node.receive(4, appendEntries({ term: 2 }));
  node.fire("leaderContact");
  node.takeOutgoing();
  return node;
}

describe("election", () => {
  it("first requests pre-votes from all voters, but not from learners", () => {
    const configuration = configurationOf([1, 2, 3], { learners: [4] });
    const node = loneNode({ configuration, terms: [1, 3], currentTerm: 5 });
    node.fire("election");
    const sent = node.takeOutgoing();
    assert.deepEqual(sent.map(({ to }) => to), [2, 3]);
    assert.deepEqual(sent[0]!.message, {
      type: "requestVoteRequest",
      term: 6,
      lastLogIndex: 2,
      lastLogTerm: 3,
      preVote: true,
      leadershipTransfer: false,
    });
    assert.deepEqual(node.storage.currentTerm, 5, "a pre-vote raises no term");
  });

  it("after winning the pre-vote, increments its term, votes for itself and requests votes", () => {
    const node = loneNode({ terms: [1], currentTerm: 4, voters: [1, 2, 3, 4, 5] });
    node.fire("election");
    node.takeOutgoing();
    const armed = node.timers.get("election");
    for (const from of [2, 3]) node.receive(from, vote({ term: 5, preVote: true }));
    assert.deepEqual([roleOf(node), node.core.term], ["candidate", 5]);
    assert.deepEqual([node.storage.currentTerm, node.storage.votedFor], [5, 1]);
    assert.notEqual(node.timers.get("election"), armed);
    const requests = node.takeOutgoing();
    assert.deepEqual(requests.map(({ to }) => to), [2, 3, 4, 5]);
    const expected = requestVote({ term: 5, lastLogIndex: 1, lastLogTerm: 1 });
    for (const { message } of requests) assert.deepEqual(message, expected);
  });

  it("a candidate starts a new election after a timeout", () => {
    const node = nodesOfEveryRole()[2]!;
    node.fire("election");
    node.receive(3, vote({ term: 2, preVote: true }));
    assert.deepEqual([roleOf(node), node.core.term], ["candidate", 2]);
  });

  it("a non-voter never campaigns and keeps its election timer armed", () => {
    const node = loneNode({ voters: [2, 3] });
    node.fire("election");
    assert.deepEqual(node.takeOutgoing(), []);
    assert.ok(node.timers.has("election"));
    assert.equal(node.core.status().role, "follower");
  });

  it("after losing a pre-vote, keeps its term and waits for the next timeout", () => {
    const node = loneNode();
    node.fire("election");
    const refusal = vote({ term: 0, preVote: true, voteGranted: false });
    for (const from of [2, 3]) node.receive(from, refusal);
    assert.equal(node.core.status().role, "follower");
    assert.equal(node.core.term, 0);
    assert.ok(node.timers.has("election"));
    node.takeOutgoing();
    node.fire("election");
    assert.equal(node.takeOutgoing().length, 2);
  });

  it("learners do not count towards elections or check-quorum (bug: miscounted quorum)", () => {
    const configuration = configurationOf([1, 2, 3], { learners: [4, 5] });
    const node = loneNode({ configuration });
    node.fire("election");
    for (const from of [4, 5]) node.receive(from, vote({ preVote: true }));
    assert.equal(node.core.status().role, "preCandidate");
    node.receive(2, vote({ preVote: true }));
    for (const from of [4, 5]) node.receive(from, vote());
    assert.equal(node.core.status().role, "candidate");
    node.receive(2, vote());
    node.fire("quorum");
    for (const from of [4, 5]) node.receive(from, accepted());
    node.fire("quorum");
    assert.equal(node.core.isLeader, false, "two learners are no quorum");
  });

  it("a restarted node with a higher term makes the leader step down, and follows the next leader (bug: node that cannot rejoin)", () => {
    const cluster = electedCluster({ nodes: 3 });
    // Node 3 won an earlier pre-vote and raised its term, but its vote requests were lost.
    cluster.node(3).storage.currentTerm = 8;
    cluster.crash(3);
    cluster.restart(3);
    cluster.node(3).fire("election");
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 1, "nodes with a live leader reject its pre-vote");
    cluster.heartbeat(1);
    assert.equal(cluster.leader, null, "its response carries the newer term");
    assert.equal(cluster.node(1).core.term, 8);
    cluster.elect(1);
    assert.equal(cluster.node(3).core.leaderId, 1);
    assert.equal(cluster.node(1).core.term, 9);
  });

  it("a single node leads after a restart, regardless of its last vote (bug: leaderless single node)", () => {
    for (const votedFor of [0, 1, 2]) {
      const node = loneNode({ voters: [1], terms: [1, 1], currentTerm: 3, votedFor });
      node.fire("election");
      assert.equal(node.core.isLeader, true);
      assert.deepEqual([node.storage.currentTerm, node.storage.votedFor], [4, 1]);
      assert.equal(node.core.commitIndex, 3, "the no-op commits older entries");
      assert.deepEqual(node.logTerms, [1, 1, 4]);
      assert.equal(node.appliedIndex, 3);
    }
  });

  it("a single node that crashed during its election leads in the next term (bug: leaderless single node)", () => {
    for (const point of ["hardState", "logChanges"] as const) {
      const node = loneNode({ voters: [1] });
      node.step({ type: "timer", timer: "election" });
      node.crash({ point });
      node.restart();
      node.fire("election");
      assert.deepEqual([node.core.isLeader, node.core.term], [true, 2]);
      assert.equal(node.core.commitIndex, node.core.lastIndex);
    }
  });

  it("check-quorum: a leader steps down at the second check if no quorum responds", () => {
    const node = loneLeader();
    node.fire("quorum");
    assert.equal(node.core.isLeader, true);
    node.fire("quorum");
    const { role, term, leaderId } = node.core.status();
    assert.deepEqual([role, term, leaderId], ["follower", 1, null]);
    assert.ok(node.timers.has("election"));
  });

  it("check-quorum: any response in the current term counts, even a rejection", () => {
    for (const answer of [accepted(), rejected()]) {
      const node = loneLeader();
      for (let round = 0; round < 4; round += 1) {
        node.fire("quorum");
        node.receive(2, answer);
      }
      assert.equal(node.core.isLeader, true);
    }
  });

  it("check-quorum: responses from an older term do not count", () => {
    const node = loneLeader({ currentTerm: 4 });
    node.fire("quorum");
    node.receive(2, accepted({ term: 4 }));
    node.fire("quorum");
    assert.equal(node.core.isLeader, false);
  });

  it("check-quorum: a single node remains leader", () => {
    const node = loneLeader({ voters: [1] });
    for (let round = 0; round < 3; round += 1) node.fire("quorum");
    assert.equal(node.core.isLeader, true);
  });

  it("a pre-candidate or candidate follows the leader of its own term", () => {
    for (const preVote of [true, false]) {
      const node = loneNode({ currentTerm: 4 });
      node.fire("election");
      if (!preVote) node.receive(2, vote({ term: 5, preVote: true }));
      const { term } = node.core;
      node.receive(3, appendEntries({ term }));
      const { role, leaderId } = node.core.status();
      assert.deepEqual([role, leaderId, node.core.term], ["follower", 3, term]);
    }
  });

  it("in a newer term, the leader is unknown until it sends AppendEntries (bug: wrong leader hint)", () => {
    const node = loneNode();
    node.receive(2, appendEntries());
    node.fire("leaderContact");
    node.receive(3, vote({ term: 9, voteGranted: false }));
    assert.equal(node.core.leaderId, null, "a vote response names no leader");
    node.receive(2, appendEntries({ term: 9 }));
    assert.equal(node.core.leaderId, 2);
  });

  it("campaigns before the election timeout if the leader's process has exited", () => {
    const node = loneNode({ voters: [1, 2, 3], currentTerm: 1 });
    node.receive(2, appendEntries({ term: 2 }));
    node.takeOutgoing();
    node.run({ type: "peerGone", peer: 3 });
    assert.equal(node.timers.has("succession"), false, "node 3 does not lead");
    node.run({ type: "peerGone", peer: 2 });
    node.fire("succession");
    assert.deepEqual(node.takeOutgoing().map(({ to, message }) => [to, message.type]), [
      [2, "requestVoteRequest"],
      [3, "requestVoteRequest"],
    ]);
    // The other nodes have not noticed the exit yet. The next report starts another attempt.
    node.receive(3, { ...vote({ preVote: true, term: 2 }), voteGranted: false });
    node.receive(2, { ...vote({ preVote: true, term: 2 }), voteGranted: false });
    assert.equal(node.core.status().role, "follower");
    node.run({ type: "peerGone", peer: 2 });
    node.fire("succession");
    assert.equal(node.core.status().role, "preCandidate");
  });

  it("starts one pre-vote before the election timeout if the leader is unreachable, and does not reset the election timer", () => {
    const node = nodeOfSilentLeader();
    const arming = node.timers.get("election");
    node.run({ type: "leaderSilent" });
    assert.deepEqual([roleOf(node), node.takeOutgoing().length], ["preCandidate", 3]);
    assert.equal(node.timers.get("election"), arming);
    node.run({ type: "leaderSilent" });
    assert.deepEqual(node.takeOutgoing(), []);
    node.fire("election");
    assert.equal(node.timers.has("election"), true);
  });

  it("skips the early pre-vote if the leader is back, a rival campaigns or this node cannot lead", () => {
    const cases: Record<string, (node: CoreNode) => void> = {
      "heard again": (node) => node.receive(4, appendEntries({ term: 2 })),
      "a later term": (node) => node.receive(3, requestVote({ term: 3 })),
      "granted": (node) => node.receive(3, requestVote({ term: 3, preVote: true })),
      "full": (node) => node.run({ type: "storageRoom", isFull: true }),
      "stalled": (node) => node.run({ type: "storageStalled" }),
      "deviates": (node) => node.run({ type: "stateDeviates" }),
      "promised": () => {},
    };
    for (const [what, run] of Object.entries(cases)) {
      const node = nodeOfSilentLeader(what === "promised" ? 1_000 : 0);
      run(node);
      node.takeOutgoing();
      node.run({ type: "leaderSilent" });
      assert.deepEqual([roleOf(node), node.takeOutgoing()], ["follower", []], what);
    }
  });

  it("abandons a pre-vote started before its election timeout if another pre-candidate has a lower id, but not if it has a higher id", () => {
    for (const [from, role] of [[1, "follower"], [3, "preCandidate"]] as const) {
      const node = nodeOfSilentLeader();
      node.run({ type: "leaderSilent" });
      node.receive(from, requestVote({ term: 3, preVote: true }));
      assert.equal(roleOf(node), role);
    }
  });

  it("does not campaign before its election timeout after losing the leader if the leader returns or it has voted for another node", () => {
    for (const what of ["leader", "candidate"] as const) {
      const node = loneNode({ voters: [1, 2, 3], currentTerm: 1 });
      node.receive(2, appendEntries({ term: 2 }));
      node.run({ type: "peerGone", peer: 2 });
      if (what === "leader") node.receive(2, appendEntries({ term: 2 }));
      else node.receive(3, requestVote({ term: 3 }));
      node.takeOutgoing();
      node.fire("succession");
      assert.deepEqual(node.takeOutgoing(), [], what);
      assert.equal(node.core.status().role, "follower");
    }
  });

  it("after a restart, campaigns as soon as a quorum is connected, unless it knows a leader, has voted or has a lease promise", () => {
    const voters = [1, 2, 3, 4, 5];
    const cases = [
      { what: "free", run: () => {}, stands: true },
      { what: "promised", promiseMs: 1000, run: () => {}, stands: false },
      {
        what: "led",
        run: (node: CoreNode) => node.receive(2, appendEntries({ term: 2 })),
        stands: false,
      },
      {
        what: "has voted",
        run: (node: CoreNode) => node.receive(2, requestVote({ term: 2 })),
        stands: false,
      },
    ];
    for (const { what, run, stands, ...options } of cases) {
      const node = loneNode({ voters, currentTerm: 1, ...options });
      node.crash();
      node.restart();
      node.run({ type: "peerReached", peer: 2 });
      node.run({ type: "connectionLost", peer: 2 });
      node.run({ type: "peerReached", peer: 3 });
      assert.equal(node.timers.has("succession"), false, "only 2 of 5 are up");
      node.run({ type: "peerReached", peer: 4 });
      assert.equal(node.timers.has("succession"), true);
      run(node);
      node.takeOutgoing();
      node.fire("succession");
      assert.equal(node.core.status().role, stands ? "preCandidate" : "follower", what);
    }
  });

  it("after a split vote, campaigns again without waiting for the election timeout, until it votes for another candidate", () => {
    const node = loneNode({ voters: [1, 2, 3], currentTerm: 1 });
    node.run({ type: "peerReached", peer: 2 });
    for (const term of [2, 3]) {
      node.fire("succession");
      node.receive(2, vote({ preVote: true, term }));
      node.takeOutgoing();
      assert.equal(node.core.status().role, "candidate");
      for (const other of [2, 3]) node.receive(other, vote({ term, voteGranted: false }));
      assert.equal(node.core.status().role, "follower");
      assert.equal(node.timers.has("succession"), true);
    }
    node.receive(3, requestVote({ term: 4 }));
    node.takeOutgoing();
    node.fire("succession");
    assert.deepEqual(node.takeOutgoing(), []);
    assert.equal(node.timers.has("succession"), false, "node 3 does the retrying");
  });

  it("a candidate starts a new election before its election timeout only if a voter has rejected its vote request", () => {
    const node = loneNode({ voters: [1, 2, 3], currentTerm: 1 });
    node.run({ type: "peerReached", peer: 2 });
    node.fire("succession");
    node.receive(2, vote({ preVote: true, term: 2 }));
    node.fire("succession");
    assert.equal(node.core.status().role, "candidate");
    node.receive(3, vote({ term: 2, voteGranted: false }));
    node.fire("succession");
    assert.equal(node.core.status().role, "preCandidate", "the votes may be split");
  });

  it("cancels the early election once a leader contacts it", () => {
    const node = loneNode({ voters: [1, 2, 3], currentTerm: 1 });
    node.receive(3, requestVote({ term: 2 }));
    assert.equal(node.timers.has("succession"), true);
    node.receive(3, appendEntries({ term: 2 }));
    assert.equal(node.timers.has("succession"), false);
  });

  it("a leader deposed by a higher term starts a pre-vote before the election timeout if it knows no new leader", () => {
    const node = loneLeader();
    acknowledgeAll(node, [2]);
    node.receive(3, rejected({ term: 5 }));
    node.takeOutgoing();
    node.fire("succession");
    assert.equal(node.core.status().role, "preCandidate");
  });

  it("a follower grants pre-votes once the leader's process has exited, unless it promised not to vote during the leader's lease", () => {
    for (const promiseMs of [0, 1000]) {
      const node = loneNode({ voters: [1, 2, 3], currentTerm: 1, promiseMs });
      node.receive(2, appendEntries({ term: 2 }));
      node.run({ type: "peerGone", peer: 2 });
      node.takeOutgoing();
      node.receive(3, requestVote({ term: 3, preVote: true }));
      const [answer] = node.takeOutgoing();
      assert.ok(answer?.message.type === "requestVoteResponse");
      assert.equal(answer.message.voteGranted, promiseMs === 0);
      node.fire("succession");
      assert.equal(node.core.status().role, promiseMs === 0 ? "preCandidate" : "follower");
    }
  });

  it("a follower ignores leader timers", () => {
    const node = loneNode();
    for (const timer of ["heartbeat", "quorum", "commitNotice"] as const) {
      node.core.step({ type: "timer", timer });
    }
    node.flushEffects();
    assert.deepEqual(node.takeOutgoing(), []);
    assert.equal(node.core.status().role, "follower");
  });
});
