import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { loneLeader, loneNode, onlySent, roleOf } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, requestVote, vote } from "../../kit/core_messages.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

const FULL = { type: "storageRoom", isFull: true } as const;
const FREE = { type: "storageRoom", isFull: false } as const;

describe("a node whose disk is full", () => {
  it("as leader, rejects commands until space is freed, but still appends ticks", () => {
    const node = loneLeader({ configuration: configurationOf([1]) });
    const { lastIndex } = node.core;
    node.run(FULL);
    node.run(proposalInput(["a"]));
    assert.deepEqual(node.refusals.map(({ reason }) => reason), ["no_room"]);
    assert.equal(node.core.lastIndex, lastIndex, "nothing is appended");
    node.run({ type: "propose", kind: 4, count: 1, bytes: 40, source: null });
    assert.equal(node.core.lastIndex, lastIndex + 1, "ticks must not wait for free space");
    node.run(FREE);
    node.run(proposalInput(["b"]));
    assert.equal(node.core.lastIndex, lastIndex + 2);
  });

  it("tells the leader at once when its disk fills up or has space again, without waiting for a heartbeat", () => {
    const cluster = electedCluster({ nodes: 3, heartbeatsPerAnswer: 2 });
    cluster.heartbeat(1);
    for (const id of [2, 3]) cluster.node(id).run(FULL);
    cluster.stabilize();
    assert.deepEqual(cluster.node(1).core.status().withoutRoom, [2, 3]);
    cluster.node(2).run(FREE);
    cluster.stabilize();
    assert.deepEqual(cluster.node(1).core.status().withoutRoom, [3]);
  });

  it("transfers leadership to a voter with free space", () => {
    const cluster = electedCluster({ nodes: 3 });
    cluster.node(2).run(FULL);
    cluster.heartbeat(1);
    cluster.node(1).run(FULL);
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 3);
    assert.deepEqual(cluster.node(1).core.status().withoutRoom, [1]);
    cluster.heartbeat(3);
    assert.deepEqual(cluster.leader?.core.status().withoutRoom, [1, 2]);
  });

  it("remains leader until another voter has free space", () => {
    const cluster = electedCluster({ nodes: 3 });
    for (const id of [2, 3]) cluster.node(id).run(FULL);
    cluster.heartbeat(1);
    cluster.node(1).run(FULL);
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 1);
    cluster.node(3).run(FREE);
    cluster.heartbeat(1);
    cluster.node(1).fire("quorum");
    cluster.stabilize();
    assert.equal(cluster.leader?.id, 3);
  });

  it("makes the leader reject commands if no quorum has free space", () => {
    const node = loneLeader({});
    node.receive(2, accepted({ matchIndex: node.core.lastIndex, storageFull: true }));
    node.receive(3, accepted({ matchIndex: node.core.lastIndex }));
    node.run(proposalInput(["a"]));
    assert.deepEqual(node.refusals, [], "2 of 3 have space");
    node.receive(3, accepted({ matchIndex: 1, storageFull: true }));
    node.run(proposalInput(["b"]));
    assert.deepEqual(node.refusals.map(({ reason }) => reason), ["no_room"]);
    node.receive(2, accepted({ matchIndex: 1 }));
    node.run(proposalInput(["c"]));
    assert.equal(node.refusals.length, 1);
  });

  it("makes the leader of three nodes reject commands for lack of space if that node is a follower and the other follower is down", () => {
    const node = loneLeader({});
    for (const id of [2, 3]) node.receive(id, accepted({ matchIndex: 1, storageFull: id === 2 }));
    node.run({ type: "connectionLost", peer: 3 });
    node.run(proposalInput(["a"]));
    assert.deepEqual(node.refusals.map(({ reason }) => reason), ["no_room"]);
  });

  it("grants votes and pre-votes, even if the full disk stalls a sync", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.run(FULL);
    node.run({ type: "storageStalled" });
    node.receive(2, requestVote({ preVote: true }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    node.receive(2, requestVote({}));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, true);
    node.fire("election");
    assert.equal(roleOf(node), "follower", "it could not lead");
  });

  it("reports in each response whether its disk is full", () => {
    const node = loneNode();
    node.run(FULL);
    node.receive(2, appendEntries());
    assert.equal(onlySent(node, "appendEntriesResponse").storageFull, true);
    node.receive(2, appendEntries({ prevLogIndex: 9, prevLogTerm: 1 }));
    assert.equal(onlySent(node, "appendEntriesResponse").storageFull, true);
    node.run(FREE);
    assert.equal(onlySent(node, "appendEntriesResponse").storageFull, false);
    node.receive(2, appendEntries());
    assert.equal(onlySent(node, "appendEntriesResponse").storageFull, false);
  });

  it("is passed over as the transfer target of a stalled leader in favor of a follower with free space and a shorter log", () => {
    const node = loneLeader({ syncsAtOnce: false });
    node.receive(2, accepted({ matchIndex: 1, storageFull: true }));
    node.receive(3, accepted({ matchIndex: 0 }));
    node.takeOutgoing();
    node.run({ type: "storageStalled" });
    const asked = node.takeOutgoing().filter(({ message }) => message.type === "timeoutNow");
    assert.deepEqual(asked.map(({ to }) => to), [3]);
  });
});

describe("a node whose storage stalls", () => {
  it("transfers leadership without waiting for an election timeout (bug: leader with a stalled disk)", () => {
    const cluster = electedCluster({ nodes: 3 });
    const node = cluster.node(1);
    node.syncsAtOnce = false;
    node.run(proposalInput(["a"]));
    cluster.deliver();
    cluster.deliver();
    node.run({ type: "storageStalled" });
    assert.equal(node.core.isLeader, false);
    assert.equal(node.timers.has("heartbeat"), false, "no heartbeat hides the stall");
    // Do not use `stabilize`, because it would complete the stalled sync.
    for (let round = 0; round < 10; round += 1) cluster.deliver();
    assert.equal(cluster.leader?.id, 2);
    assert.equal(cluster.leader?.core.term, 2);
    assert.equal(node.core.leaderId, 2, "it follows the new leader");
  });

  it("does not campaign until its disk makes progress (bug: leader with a stalled disk)", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1] }));
    node.run({ type: "storageStalled" });
    node.takeOutgoing();
    node.fire("election");
    assert.deepEqual([node.takeOutgoing(), roleOf(node)], [[], "follower"]);
    assert.ok(node.timers.has("election"));
    node.receive(2, { type: "timeoutNow", term: 1 });
    assert.equal(roleOf(node), "follower");
    node.sync();
    node.takeOutgoing();
    node.fire("election");
    assert.equal(roleOf(node), "preCandidate");
  });

  it("grants no pre-vote, because it could not persist the vote", () => {
    const node = loneNode();
    node.run({ type: "storageStalled" });
    node.receive(2, requestVote({ preVote: true }));
    assert.equal(onlySent(node, "requestVoteResponse").voteGranted, false);
  });

  it("abandons its campaign", () => {
    const node = loneNode();
    node.fire("election");
    node.run({ type: "storageStalled" });
    for (const from of [2, 3]) node.receive(from, vote({ preVote: true }));
    assert.equal(roleOf(node), "follower");
  });

  it("remains leader if there is no other voter", () => {
    const node = loneLeader({ configuration: configurationOf([1], { learners: [2] }) });
    node.run({ type: "storageStalled" });
    assert.equal(node.core.isLeader, true);
  });
});

describe("a node whose state has diverged", () => {
  it("transfers leadership and still votes, but never campaigns again", () => {
    const cluster = electedCluster({ nodes: 3 });
    const node = cluster.node(1);
    node.run({ type: "stateDeviates" });
    cluster.stabilize();
    assert.deepEqual([cluster.leader?.id, node.core.leaderId], [2, 2]);
    node.run({ type: "peerGone", peer: 2 });
    node.fire("election");
    assert.equal(roleOf(node), "follower");
    node.receive(3, requestVote({ term: 3, lastLogIndex: 9, lastLogTerm: 2 }));
    assert.equal(node.core.status().votedFor, 3);
  });
});
