import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import {
  acknowledgeAll,
  loneLeader,
  loneNode,
  onlySent,
  roleOf,
} from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, rejected, requestVote, vote } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

const PROMISE_MS = 1_000;

/** A leader of term 1 with lease reads on, whose no-op is committed. */
function readyLeader(options: Parameters<typeof loneLeader>[0] = {}): CoreNode {
  const node = loneLeader({ promiseMs: PROMISE_MS, ...options });
  acknowledgeAll(node, [2, 3]);
  node.takeOutgoing();
  return node;
}

function promisedRound(node: CoreNode): number | null {
  return node.roundPromised?.readSequence ?? null;
}

function promise(readSequence: number, promiseMs = PROMISE_MS) {
  return accepted({ matchIndex: 1, readSequence, promiseMs });
}

describe("the leader lease", () => {
  it("starts a confirmation round with each heartbeat, and is usable once a quorum has promised not to vote", () => {
    const node = readyLeader();
    node.fire("heartbeat");
    assert.deepEqual(node.roundsStarted, [{ term: 1, readSequence: 1 }]);
    assert.equal(node.core.mayUseLease, false);
    node.receive(2, promise(1, 800));
    const told = { term: 1, readSequence: 1, promiseMs: 800 };
    assert.deepEqual(node.roundPromised, told, "the shortest of the quorum");
    assert.equal(node.core.mayUseLease, true);
    node.fire("heartbeat");
    assert.equal(node.roundsStarted.length, 2);
    assert.deepEqual(node.roundPromised, told, "round 2 has no responses yet");
  });

  it("ignores a response without a promise or for an older round (bug: stale lease read)", () => {
    const node = readyLeader();
    node.fire("heartbeat");
    node.receive(2, promise(1, 0));
    node.receive(3, promise(0));
    assert.equal(node.core.mayUseLease, false);
    assert.deepEqual([node.roundPromised], [null]);
    node.receive(3, rejected({ prevLogIndex: 1, readSequence: 1, promiseMs: PROMISE_MS }));
    assert.equal(promisedRound(node), 1, "a rejection also carries a promise");
  });

  it("ignores a learner's promise (bug: miscounted quorum)", () => {
    const configuration = configurationOf([1, 2, 3], { learners: [4] });
    const node = readyLeader({ configuration });
    node.fire("heartbeat");
    node.receive(4, promise(1));
    assert.equal(node.roundPromised, null);
  });

  it("is acquired in a joint configuration only after majorities of both the old and the new voters have promised not to vote", () => {
    const configuration = configurationOf([1, 2, 3], { votersOld: [1, 4, 5] });
    const node = readyLeader({ configuration });
    node.fire("heartbeat");
    for (const id of [2, 3]) node.receive(id, promise(1));
    assert.equal(promisedRound(node), null);
    node.receive(4, promise(1));
    assert.equal(promisedRound(node), 1);
  });

  it("is not used until an entry of the current term is committed (bug: read before the first commit)", () => {
    const node = loneLeader({ promiseMs: PROMISE_MS });
    node.fire("heartbeat");
    for (const id of [2, 3]) node.receive(id, accepted({ readSequence: 1, promiseMs: 1_000 }));
    assert.deepEqual([node.roundPromised !== null, node.core.mayUseLease], [true, false]);
    acknowledgeAll(node, [2]);
    assert.equal(node.core.mayUseLease, true);
  });

  it("is unusable during a transfer, and for the rest of the term after TimeoutNow (bug: stale lease read)", () => {
    const node = readyLeader();
    node.fire("heartbeat");
    for (const id of [2, 3]) node.receive(id, promise(1));
    node.run({ type: "transferLeadership", target: 2, source: null });
    assert.equal(node.core.mayUseLease, false);
    node.fire("transfer");
    node.fire("heartbeat");
    for (const id of [2, 3]) node.receive(id, promise(2));
    assert.equal(node.core.mayUseLease, false, "TimeoutNow may still be in flight");
  });

  it("is usable again if a transfer ends without sending TimeoutNow", () => {
    const node = readyLeader();
    node.fire("heartbeat");
    node.receive(2, promise(1));
    node.run({ type: "propose", kind: 2, count: 1, bytes: 1, source: ["a"] });
    node.run({ type: "transferLeadership", target: 3, source: null });
    assert.equal(node.core.mayUseLease, false);
    node.fire("transfer");
    assert.equal(node.core.mayUseLease, true);
  });

  it("starts no rounds if lease reads are disabled", () => {
    const node = readyLeader({ promiseMs: 0 });
    node.fire("heartbeat");
    for (const id of [2, 3]) node.receive(id, promise(1));
    assert.deepEqual([node.roundsStarted, node.roundPromised], [[], null]);
    assert.equal(node.core.mayUseLease, false);
  });
});

describe("a follower's lease promise (not to vote for a limited time)", () => {
  /** Creates a follower that has given its leader a lease promise (a promise not to vote). */
  function promised(options: Parameters<typeof loneNode>[0] = {}): CoreNode {
    const node = loneNode({ promiseMs: PROMISE_MS, ...options });
    node.receive(2, appendEntries({ readSequence: 7 }));
    return node;
  }

  it("is included in every response to the current leader, even a rejection", () => {
    const node = promised();
    const answer = onlySent(node, "appendEntriesResponse");
    assert.deepEqual([answer.readSequence, answer.promiseMs], [7, PROMISE_MS]);
    node.receive(2, appendEntries({ prevLogIndex: 9, prevLogTerm: 1 }));
    assert.equal(onlySent(node, "appendEntriesResponse").promiseMs, PROMISE_MS);
    node.receive(2, appendEntries({ term: 0 }));
    assert.equal(onlySent(node, "appendEntriesResponse").promiseMs, 0, "not to an old leader");
    const off = promised({ promiseMs: 0 });
    assert.equal(onlySent(off, "appendEntriesResponse").promiseMs, 0);
  });

  it("blocks votes, pre-votes and campaigns even after the leader id is cleared (bug: stale lease read)", () => {
    const node = promised();
    // A late response with a higher term clears the leader id, but not the promise.
    node.receive(3, accepted({ term: 5 }));
    node.takeOutgoing();
    for (const preVote of [true, false]) {
      node.receive(3, requestVote({ term: 9, preVote }));
      assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
    }
    assert.equal(node.core.term, 5, "the candidate's term is not adopted");
    node.fire("election");
    assert.deepEqual([node.takeOutgoing(), roleOf(node)], [[], "follower"]);
    node.fire("promise");
    node.receive(3, requestVote({ term: 9 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
  });

  it("ignores a stale timer expiry that arrives after a renewal (bug: stale lease read)", () => {
    const node = promised();
    node.takeOutgoing();
    // After a process pause, a renewal and the old timer's expiry arrive in the same batch.
    node.core.step({ type: "message", from: 2, message: appendEntries({ readSequence: 8 }) });
    node.core.step({ type: "timer", timer: "promise" });
    node.fire("election");
    assert.equal(roleOf(node), "follower");
    node.takeOutgoing();
    node.receive(3, requestVote({ term: 9 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
  });

  it("is assumed to be still in force after a restart, so the node does not vote or campaign until the promise expires (bug: stale lease read)", () => {
    const node = promised();
    node.crash();
    node.restart();
    node.takeOutgoing();
    node.receive(3, requestVote({ term: 9 }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
    node.fire("election");
    assert.equal(roleOf(node), "follower");
    node.fire("promise");
    node.fire("election");
    assert.equal(roleOf(node), "preCandidate");
  });

  it("does not block the election of a leadership transfer target", () => {
    const node = promised();
    node.takeOutgoing();
    node.receive(3, requestVote({ term: 2, leadershipTransfer: true }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    const target = promised();
    target.receive(2, { type: "timeoutNow", term: 1 });
    target.receive(3, vote({ term: 2 }));
    assert.equal(target.core.isLeader, true);
  });

  it("does not block a leadership transfer, or a normal election after that transfer", () => {
    const cluster = electedCluster({ nodes: 3, promiseMs: PROMISE_MS });
    cluster.heartbeat(1);
    assert.equal(cluster.node(1).core.mayUseLease, true);
    cluster.node(1).run({ type: "transferLeadership", target: null, source: null });
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 2);
    cluster.heartbeat(2);
    assert.equal(cluster.node(2).core.mayUseLease, true);
    cluster.elect(3);
  });
});
