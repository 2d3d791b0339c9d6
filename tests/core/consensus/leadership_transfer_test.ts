import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import {
  acknowledgeAll,
  loneLeader,
  loneNode,
  nodesOfEveryRole,
  onlySent,
  readyLeader,
  roleOf,
} from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, requestVote, vote } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

function transfer(node: CoreNode, target: number | null = 2, source: unknown = "asked"): void {
  node.run({ type: "transferLeadership", target, source });
}

/** Takes the outgoing messages and returns the recipients of TimeoutNow. */
function timeoutNowTo(node: CoreNode): number[] {
  return node.takeOutgoing().filter(({ message }) => message.type === "timeoutNow")
    .map(({ to }) => to);
}

describe("leadership_transfer", () => {
  it("makes the target the leader of the next term and reports success", () => {
    const cluster = electedCluster({ nodes: 3 });
    transfer(cluster.node(1), 3);
    cluster.stabilize();
    assert.equal(cluster.node(3).core.isLeader, true);
    assert.equal(cluster.node(3).core.term, 2, "one election, and no timeout");
    const outcome = { source: "asked", failure: null, leaderId: 3, term: 2 };
    assert.deepEqual(cluster.node(1).transfers, [outcome]);
    assert.equal(cluster.node(1).timers.has("transfer"), false);
  });

  it("brings the target up to date before it sends TimeoutNow (bug: broken leadership transfer)", () => {
    const node = readyLeader();
    node.run(proposalInput(["a"]));
    node.receive(3, accepted({ matchIndex: 2 }));
    transfer(node);
    assert.deepEqual(timeoutNowTo(node), [], "node 2 lacks an entry");
    node.receive(2, accepted({ matchIndex: 1 }));
    assert.deepEqual(timeoutNowTo(node), []);
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.deepEqual(timeoutNowTo(node), [2]);
    node.fire("heartbeat");
    assert.deepEqual(timeoutNowTo(node), [], "sent only once");
  });

  it("fails immediately if the target is down, and keeps accepting proposals", () => {
    const node = readyLeader();
    node.run({ type: "connectionLost", peer: 3 });
    transfer(node, 3);
    assert.deepEqual(node.transfers, [{ source: "asked", failure: "target_down" }]);
    assert.equal(node.core.status().transferTarget, null);
    node.run(proposalInput(["a"]));
    assert.deepEqual(node.refusals, []);
    transfer(node, null);
    assert.equal(node.core.status().transferTarget, 2, "the voter that is up takes over");
    const alone = readyLeader();
    for (const peer of [2, 3]) alone.run({ type: "connectionLost", peer });
    transfer(alone, null);
    assert.deepEqual(alone.transfers, [{ source: "asked", failure: "target_down" }]);
  });

  it("sends TimeoutNow only after the leader's own entries are durable and applied, so that its clients get their responses", () => {
    const node = readyLeader({ syncsAtOnce: false });
    node.sync();
    node.run(proposalInput(["a"]));
    acknowledgeAll(node, [2, 3]);
    transfer(node);
    assert.deepEqual(timeoutNowTo(node), [], "entry 2 is not durable here");
    node.sync();
    assert.deepEqual(timeoutNowTo(node), [2]);
  });

  it("rejects proposals during a transfer and accepts them after it times out (bug: broken leadership transfer)", () => {
    const node = readyLeader();
    transfer(node);
    node.run(proposalInput(["a"]));
    assert.deepEqual(node.refusals, [{ source: ["a"], reason: "transferring" }]);
    assert.ok(node.timers.has("transfer"));
    assert.equal(node.core.status().transferTarget, 2);
    node.fire("transfer");
    assert.deepEqual(node.transfers, [{ source: "asked", failure: "timed_out" }]);
    assert.equal(node.core.status().transferTarget, null);
    node.run(proposalInput(["b"]));
    assert.equal(node.refusals.length, 1);
  });

  it("only a transfer's election bypasses leader stickiness (bug: broken leadership transfer)", () => {
    const follower = loneNode({ currentTerm: 1 });
    follower.receive(2, appendEntries());
    follower.takeOutgoing();
    follower.receive(3, requestVote({ term: 2 }));
    assert.equal(onlySent(follower, "requestVoteResponse").voteGranted, false);
    follower.receive(3, requestVote({ term: 2, leadershipTransfer: true }));
    assert.equal(onlySent(follower, "requestVoteResponse").voteGranted, true);
    const leader = readyLeader();
    leader.receive(2, requestVote({ term: 2, lastLogIndex: 1, lastLogTerm: 1 }));
    assert.equal(leader.core.isLeader, true);
    const flagged = { term: 2, lastLogIndex: 1, lastLogTerm: 1, leadershipTransfer: true };
    leader.receive(2, requestVote(flagged));
    assert.equal(leader.core.isLeader, false);
  });

  it("campaigns without a pre-vote on TimeoutNow from the current leader", () => {
    const node = loneNode({ terms: [1] });
    node.receive(2, appendEntries({ prevLogIndex: 1, prevLogTerm: 1 }));
    node.takeOutgoing();
    node.receive(2, { type: "timeoutNow", term: 1 });
    const sent = node.takeOutgoing();
    assert.deepEqual(sent.map(({ to }) => to), [2, 3]);
    assert.deepEqual(sent[0]!.message, {
      type: "requestVoteRequest",
      term: 2,
      lastLogIndex: 1,
      lastLogTerm: 1,
      preVote: false,
      leadershipTransfer: true,
    });
    assert.deepEqual([node.storage.currentTerm, node.storage.votedFor], [2, 1]);
  });

  it("ignores TimeoutNow from another term or a non-leader, or if it is the leader", () => {
    const node = loneNode({ currentTerm: 5 });
    node.receive(2, appendEntries({ term: 5 }));
    node.takeOutgoing();
    node.receive(2, { type: "timeoutNow", term: 4 });
    node.receive(2, { type: "timeoutNow", term: 6 });
    node.receive(3, { type: "timeoutNow", term: 5 });
    assert.deepEqual(node.takeOutgoing(), []);
    assert.equal(roleOf(node), "follower");
    const leader = readyLeader();
    leader.receive(2, { type: "timeoutNow", term: 1 });
    assert.equal(leader.core.isLeader, true);
  });

  it("a learner ignores TimeoutNow", () => {
    const node = loneNode({ configuration: configurationOf([2, 3], { learners: [1] }) });
    node.receive(2, appendEntries());
    node.takeOutgoing();
    node.receive(2, { type: "timeoutNow", term: 1 });
    assert.deepEqual(node.takeOutgoing(), []);
  });

  it("if the target's transfer election times out, its next vote requests no longer carry the leadershipTransfer flag", () => {
    const node = loneNode({ currentTerm: 1 });
    node.receive(2, appendEntries());
    node.receive(2, { type: "timeoutNow", term: 1 });
    node.takeOutgoing();
    node.fire("election");
    for (const from of [2, 3]) node.receive(from, vote({ term: 3, preVote: true }));
    const flags = node.takeOutgoing().map(({ message }) =>
      message.type === "requestVoteRequest" && message.leadershipTransfer
    );
    assert.deepEqual(flags, [false, false, false, false]);
  });

  it("by default chooses the most up-to-date voter, preferring active ones", () => {
    const configuration = configurationOf([1, 2, 3, 4], { learners: [5] });
    const node = loneLeader({ configuration });
    node.run(proposalInput(["a", "b"]));
    node.receive(5, accepted({ matchIndex: 3 }));
    node.receive(2, accepted({ matchIndex: 3 }));
    node.receive(4, accepted({ matchIndex: 3 }));
    for (let check = 1; check <= 2; check += 1) {
      node.fire("quorum");
      for (const id of [3, 4]) node.receive(id, accepted({ matchIndex: 3 }));
    }
    node.takeOutgoing();
    transfer(node, null);
    assert.equal(node.core.status().transferTarget, 3);
    assert.deepEqual(timeoutNowTo(node), [3]);
  });

  it("fails on a non-leader, for a non-voter target, or if there is no other voter", () => {
    for (const node of nodesOfEveryRole()) {
      if (node.core.isLeader) continue;
      transfer(node);
      assert.deepEqual(node.transfers, [{ source: "asked", failure: "not_leader" }]);
    }
    const leader = readyLeader({ configuration: configurationOf([1, 2, 3], { learners: [4] }) });
    for (const target of [4, 9]) transfer(leader, target);
    const failures = leader.transfers.map(({ failure }) => failure);
    assert.deepEqual(failures, ["not_a_voter", "not_a_voter"]);
    const alone = loneLeader({ configuration: configurationOf([1], { learners: [2] }) });
    transfer(alone, null);
    assert.deepEqual(alone.transfers, [{ source: "asked", failure: "no_other_voter" }]);
    assert.equal(alone.core.status().transferTarget, null);
  });

  it("succeeds immediately if the leader is the target", () => {
    const node = readyLeader();
    transfer(node, 1);
    assert.deepEqual(node.transfers, [{ source: "asked", failure: null, leaderId: 1, term: 1 }]);
    assert.deepEqual(timeoutNowTo(node), []);
  });

  it("rejects a target that is being removed", () => {
    const configuration = configurationOf([1, 2], { votersOld: [1, 2, 3] });
    const node = readyLeader({ configuration });
    transfer(node, 3);
    assert.deepEqual(node.transfers, [{ source: "asked", failure: "not_a_voter" }]);
  });

  it("a new transfer replaces the one in progress", () => {
    const node = loneLeader();
    transfer(node, 2, "first");
    transfer(node, 3, "second");
    assert.deepEqual(node.transfers, [{ source: "first", failure: "replaced" }]);
    assert.equal(node.core.status().transferTarget, 3);
    acknowledgeAll(node, [2, 3]);
    assert.deepEqual(timeoutNowTo(node), [3]);
  });

  it("reports the new leader even if it is not the target", () => {
    const node = readyLeader();
    transfer(node);
    node.receive(3, appendEntries({ term: 4, prevLogIndex: 1, prevLogTerm: 1 }));
    assert.deepEqual(node.transfers, [{ source: "asked", failure: null, leaderId: 3, term: 4 }]);
  });

  it("after stepping down, waits for the next leader until the timeout", () => {
    const node = readyLeader();
    transfer(node);
    const flagged = { term: 2, lastLogIndex: 1, lastLogTerm: 1, leadershipTransfer: true };
    node.receive(2, requestVote(flagged));
    assert.deepEqual([node.transfers, node.timers.has("transfer")], [[], true]);
    node.fire("transfer");
    assert.deepEqual(node.transfers, [{ source: "asked", failure: "leader_unknown" }]);
  });

  it("reports the transfer as failed if the old leader steps down and is then elected again", () => {
    const node = readyLeader();
    transfer(node);
    node.receive(3, vote({ term: 2, voteGranted: false }));
    node.fire("election");
    node.receive(2, vote({ term: 3, preVote: true }));
    node.receive(2, vote({ term: 3 }));
    assert.equal(node.core.isLeader, true);
    assert.deepEqual(node.transfers, [{ source: "asked", failure: "elected_again" }]);
  });
});
