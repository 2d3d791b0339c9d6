import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Message } from "../../../src/core/consensus/messages.ts";
import { ReadQueue } from "../../../src/core/consensus/state_groups.ts";
import { READS_WAITING_MAX } from "../../../src/base/limits.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import {
  acknowledgeAll,
  loneLeader,
  loneNode,
  readyLeader,
  sentTo,
} from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, rejected, vote } from "../../kit/core_messages.ts";
import { memberChange } from "../../../src/tools/simulator/cores/cluster.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** With these voters, the read of a follower needs a round. */
const FIVE_VOTERS = [1, 2, 3, 4, 5];

function read(node: CoreNode, readId: number): void {
  node.run({ type: "readIndex", readId });
}

/** Returns the read sequences of the requests sent to node 2. */
function roundsTo2(node: CoreNode): number[] {
  return sentTo(node, 2).map((message) => {
    assert.ok(message.type === "appendEntriesRequest");
    return message.readSequence;
  });
}

function readReply(fields: { term: number; readId: number; readIndex: number | null }): Message {
  return { type: "readIndexResponse", ...fields };
}

describe("read_index", () => {
  it("serves a read once a quorum acknowledges a message sent after the read arrived", () => {
    const node = readyLeader();
    read(node, 1);
    assert.deepEqual(node.reads, []);
    assert.deepEqual(roundsTo2(node), [1], "the round starts at once");
    node.receive(2, accepted({ matchIndex: 1, readSequence: 1 }));
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: 1 }]);
  });

  it("a single voter serves reads immediately", () => {
    const node = loneLeader({ configuration: configurationOf([1], { learners: [2] }) });
    read(node, 1);
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: 1 }]);
  });

  it("a leader serves no reads without confirmation from a quorum (bug: read without a quorum)", () => {
    const node = readyLeader();
    read(node, 1);
    node.fire("heartbeat");
    node.fire("quorum");
    assert.deepEqual(node.reads, []);
    node.fire("quorum");
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: null, reason: "lost" }]);
  });

  it("a new leader delays reads until its no-op is committed (bug: read before the first commit)", () => {
    const node = loneLeader({ terms: [1, 1] });
    read(node, 1);
    node.fire("heartbeat");
    for (const from of [2, 3]) node.receive(from, accepted({ term: 2, readSequence: 0 }));
    for (const from of [2, 3]) node.receive(from, accepted({ term: 2, readSequence: 1 }));
    assert.deepEqual(node.reads, []);
    acknowledgeAll(node, [2]);
    node.receive(2, accepted({ term: 2, matchIndex: 3, readSequence: 1 }));
    assert.deepEqual(node.reads, [], "round 1 started before the commit");
    node.receive(2, accepted({ term: 2, matchIndex: 3, readSequence: 2 }));
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: 3 }]);
  });

  it("a new leader has all committed entries, but a stale commit index at first", () => {
    const cluster = electedCluster({ nodes: 3 });
    const index = cluster.propose(1, "a");
    // Node 2 has the entry, but does not know that it is committed.
    cluster.stabilize();
    const before = cluster.node(2).core.commitIndex;
    cluster.crash(1);
    cluster.node(2).fire("leaderContact");
    cluster.node(3).fire("leaderContact");
    cluster.node(2).fire("election");
    while (!cluster.node(2).core.isLeader && cluster.inFlight.length > 0) cluster.deliver();
    assert.ok(cluster.node(2).core.lastIndex > index && before < index, `commit is ${before}`);
    assert.equal(cluster.node(2).core.commitIndex, before);
    cluster.stabilize();
    assert.equal(cluster.node(2).core.commitIndex, index + 1, "with the no-op of its term");
  });

  it("a response to an older round does not confirm a read (bug: read confirmed by an old round)", () => {
    const node = readyLeader();
    read(node, 1);
    for (const from of [2, 3]) node.receive(from, accepted({ matchIndex: 1, readSequence: 0 }));
    assert.deepEqual(node.reads, []);
  });

  it("reads that arrive during a round wait for the next round (bug: read confirmed by an old round)", () => {
    const node = readyLeader();
    read(node, 1);
    read(node, 2);
    read(node, 3);
    assert.deepEqual(roundsTo2(node), [1]);
    node.receive(2, accepted({ matchIndex: 1, readSequence: 1 }));
    assert.deepEqual(node.reads.map(({ readId }) => readId), [1]);
    assert.deepEqual(roundsTo2(node), [2], "round 2 starts when round 1 completes");
    node.receive(3, accepted({ matchIndex: 1, readSequence: 2 }));
    assert.deepEqual(node.reads.map(({ readId }) => readId), [1, 2, 3]);
  });

  it("rounds from an earlier term do not confirm a read (bug: read confirmed by an old round)", () => {
    const node = readyLeader();
    for (let readId = 1; readId <= 3; readId += 1) {
      read(node, readId);
      node.receive(2, accepted({ matchIndex: 1, readSequence: readId }));
    }
    node.receive(3, rejected({ term: 2 }));
    node.fire("election");
    node.receive(2, vote({ term: 3, preVote: true }));
    node.receive(2, vote({ term: 3 }));
    acknowledgeAll(node, [2]);
    read(node, 4);
    node.receive(2, accepted({ term: 1, matchIndex: 1, readSequence: 3 }));
    assert.equal(node.reads.length, 3);
    node.receive(2, accepted({ term: 3, matchIndex: 2, readSequence: 1 }));
    assert.deepEqual(node.reads[3], { readId: 4, readIndex: 2 });
  });

  it("a restarted follower confirms only rounds received since the restart (bug: read confirmed by an old round)", () => {
    const node = loneNode();
    node.receive(2, appendEntries({ readSequence: 8 }));
    node.crash();
    node.restart();
    node.takeOutgoing();
    node.receive(2, appendEntries({ readSequence: 3 }));
    const [answer] = sentTo(node, 2);
    assert.ok(answer?.type === "appendEntriesResponse" && answer.readSequence === 3);
  });

  it("a follower resets its read sequence for a new leader (bug: read confirmed by an old round)", () => {
    const node = loneNode();
    node.receive(2, appendEntries({ readSequence: 8 }));
    node.receive(3, appendEntries({ term: 2, readSequence: 1 }));
    const [answer] = sentTo(node, 3);
    assert.ok(answer?.type === "appendEntriesResponse" && answer.readSequence === 1);
  });

  it("uses the commit index from the start of the round, not a later one (bug: wrong read index)", () => {
    const node = readyLeader();
    read(node, 1);
    node.run({ type: "propose", kind: 2, count: 1, bytes: 1, source: ["a"] });
    node.receive(3, accepted({ matchIndex: 2, readSequence: 0 }));
    assert.equal(node.core.commitIndex, 2);
    node.receive(3, accepted({ matchIndex: 2, readSequence: 1 }));
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: 1 }]);
  });

  it("learners do not count towards confirming a read (bug: miscounted quorum)", () => {
    const node = readyLeader({ configuration: configurationOf([1, 2, 3], { learners: [4, 5] }) });
    read(node, 1);
    for (const from of [4, 5]) node.receive(from, accepted({ matchIndex: 1, readSequence: 1 }));
    assert.deepEqual(node.reads, []);
  });

  it("an AppendEntries rejection in the current term also confirms leadership", () => {
    const node = readyLeader();
    read(node, 1);
    node.receive(2, rejected({ prevLogIndex: 1, readSequence: 1 }));
    assert.equal(node.reads.length, 1);
  });

  it("a round whose messages were lost is confirmed by the next heartbeat", () => {
    const cluster = electedCluster({ nodes: 3 });
    const readId = cluster.read(1);
    cluster.drop();
    cluster.heartbeat(1);
    assert.equal(cluster.readOutcome(1, readId)?.readIndex, 1);
  });

  it("a read at any node includes every previously acknowledged write", () => {
    const cluster = electedCluster({ nodes: 3 });
    for (const payload of ["a", "b", "c"]) {
      const index = cluster.propose(1, payload);
      cluster.stabilize();
      for (const id of [1, 2, 3]) {
        const readId = cluster.read(id);
        cluster.stabilize();
        assert.equal(cluster.readOutcome(id, readId)?.readIndex, index, `read at node ${id}`);
      }
    }
  });

  it("a follower fails its pending reads if it loses the connection to the leader", () => {
    for (const isAsked of [false, true]) {
      const cluster = electedCluster({ nodes: 3 });
      const readId = cluster.read(2);
      if (isAsked) cluster.deliver();
      cluster.disconnect(1, 2);
      assert.deepEqual(cluster.readOutcome(2, readId), { readId, readIndex: null, reason: "lost" });
      cluster.stabilize();
      assert.equal(cluster.checker.pendingReadCount, 0, "a late response is ignored");
    }
  });

  it("a follower keeps its reads if it loses the connection to another follower", () => {
    const cluster = electedCluster({ nodes: 3 });
    const readId = cluster.read(2);
    cluster.disconnect(2, 3);
    cluster.stabilize();
    assert.equal(cluster.readOutcome(2, readId)?.readIndex, 1);
  });

  it("reads fail immediately if no leader is known", () => {
    const node = loneNode();
    read(node, 1);
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: null, reason: "no_leader" }]);
  });

  it("pending reads fail if the leader changes", () => {
    const follower = loneNode();
    follower.receive(2, appendEntries());
    read(follower, 1);
    follower.receive(3, appendEntries({ term: 2 }));
    read(follower, 2);
    follower.fire("election");
    const lost = (readId: number) => ({ readId, readIndex: null, reason: "lost" });
    assert.deepEqual(follower.reads, [lost(1), lost(2)]);
    const leader = readyLeader({ voters: FIVE_VOTERS });
    read(leader, 1);
    leader.receive(2, { type: "readIndexRequest", term: 1, readId: 7 });
    leader.takeOutgoing();
    leader.receive(3, vote({ term: 9, voteGranted: false }));
    assert.deepEqual(leader.reads, [lost(1)]);
    assert.deepEqual(sentTo(leader, 2), [readReply({ term: 9, readId: 7, readIndex: null })]);
  });

  it("a follower accepts the refusal of a read request from any term, but accepts a read index only from its current term", () => {
    const node = loneNode();
    node.receive(2, appendEntries({ term: 4 }));
    read(node, 1);
    node.receive(2, readReply({ term: 3, readId: 1, readIndex: 9 }));
    assert.deepEqual(node.reads, []);
    node.receive(2, readReply({ term: 5, readId: 1, readIndex: null }));
    assert.deepEqual(node.reads, [{ readId: 1, readIndex: null, reason: "lost" }]);
    node.receive(2, readReply({ term: 4, readId: 1, readIndex: 9 }));
    assert.equal(node.reads.length, 1, "the read has ended");
  });

  it("refuses a read request unless it is the leader of the request's term", () => {
    const refusalOf = (node: CoreNode, term: number): Message | undefined => {
      node.takeOutgoing();
      node.receive(2, { type: "readIndexRequest", term, readId: 7 });
      return sentTo(node, 2)[0];
    };
    const follower = loneNode({ currentTerm: 1 });
    assert.deepEqual(refusalOf(follower, 1), readReply({ term: 1, readId: 7, readIndex: null }));
    for (const term of [0, 2]) {
      assert.deepEqual(
        refusalOf(readyLeader(), term),
        readReply({ term: 1, readId: 7, readIndex: null }),
      );
    }
  });

  it("a leader drops a peer's reads if it loses the connection to that peer", () => {
    const node = readyLeader({ voters: FIVE_VOTERS });
    node.receive(2, { type: "readIndexRequest", term: 1, readId: 7 });
    node.receive(2, { type: "readIndexRequest", term: 1, readId: 8 });
    read(node, 1);
    node.run({ type: "connectionLost", peer: 2 });
    for (const readSequence of [1, 2]) {
      for (const from of [3, 4]) node.receive(from, accepted({ matchIndex: 1, readSequence }));
    }
    assert.equal(node.reads.length, 1);
    const answers = node.takeOutgoing().filter(({ message }) => {
      return message.type === "readIndexResponse";
    });
    assert.deepEqual(answers, []);
  });

  it("reads beyond the limit fail immediately (bug: unbounded queue)", () => {
    const follower = loneNode();
    follower.receive(2, appendEntries());
    const leader = readyLeader();
    for (const node of [follower, leader]) {
      for (let readId = 1; readId <= READS_WAITING_MAX + 1; readId += 1) {
        node.step({ type: "readIndex", readId });
      }
      node.flushEffects();
      assert.equal(node.reads.length, node === follower ? 1 : 0);
      node.step({ type: "readIndex", readId: READS_WAITING_MAX + 2 });
      node.flushEffects();
      assert.equal(node.reads.length, node === follower ? 2 : 1);
    }
  });
});

describe("the ReadIndex request of a follower", () => {
  /** Returns the read index of an immediate response, or "round" if there is no response yet. */
  function requestFrom(leader: CoreNode, from: number): number | null | "round" {
    leader.takeOutgoing();
    leader.receive(from, { type: "readIndexRequest", term: leader.core.term, readId: 7 });
    const response = sentTo(leader, from).find(({ type }) => type === "readIndexResponse");
    return response?.type === "readIndexResponse" ? response.readIndex : "round";
  }

  function change(leader: CoreNode, id: number, action: "addLearner" | "remove"): void {
    const changes = [memberChange({ id, action })];
    leader.run({ type: "changeMembership", changes, force: true, source: null });
  }

  it("gets the commit index at once if the two nodes are a quorum", () => {
    assert.equal(requestFrom(readyLeader(), 2), 1);
    assert.equal(requestFrom(readyLeader({ voters: [1, 2] }), 2), 1);
  });

  it("takes one round trip, also directly after a commit", () => {
    const cluster = electedCluster({ nodes: 3 });
    const index = cluster.propose(1, "a");
    cluster.stabilize();
    assert.ok(cluster.node(2).core.commitIndex < index);
    const readId = cluster.read(2);
    cluster.deliver();
    while (cluster.inFlight.some(({ from }) => from === 1)) cluster.deliver();
    assert.equal(cluster.readOutcome(2, readId)?.readIndex, index);
    assert.equal(cluster.node(2).core.commitIndex, index);
  });

  it("needs a round with more voters, and from a learner or a stranger", () => {
    assert.equal(requestFrom(readyLeader({ voters: [1, 2, 3, 4] }), 2), "round");
    assert.equal(requestFrom(readyLeader({ voters: FIVE_VOTERS }), 2), "round");
    const configuration = configurationOf([1, 3, 4], { learners: [2] });
    assert.equal(requestFrom(readyLeader({ configuration }), 2), "round");
    assert.equal(requestFrom(readyLeader(), 9), "round");
  });

  it("needs a round before the leader has committed in its term", () => {
    const leader = loneLeader({ terms: [1, 1] });
    leader.receive(2, accepted({ term: 2, matchIndex: 2 }));
    assert.equal(requestFrom(leader, 2), "round");
  });

  it("needs a round until the sender has the latest configuration", () => {
    const leader = readyLeader();
    change(leader, 4, "addLearner");
    acknowledgeAll(leader, [3]);
    assert.equal(leader.core.commitIndex, 2);
    assert.equal(requestFrom(leader, 2), "round");
    acknowledgeAll(leader, [2]);
    assert.equal(requestFrom(leader, 2), 2);
  });

  it("needs a round until the latest configuration is committed", () => {
    const leader = readyLeader();
    leader.syncsAtOnce = false;
    change(leader, 4, "addLearner");
    acknowledgeAll(leader, [2]);
    assert.equal(leader.core.commitIndex, 1);
    assert.equal(requestFrom(leader, 2), "round");
  });

  it("needs a round after a lost connection, and does not count as an acknowledgement", () => {
    const leader = readyLeader();
    leader.run({ type: "connectionLost", peer: 2 });
    assert.equal(requestFrom(leader, 2), "round");
    assert.equal(leader.core.isUp(2), false);
  });

  it("does not keep a leader from stepping down, or confirm its own reads", () => {
    const leader = readyLeader();
    read(leader, 1);
    leader.fire("quorum");
    assert.equal(requestFrom(leader, 2), 1);
    assert.deepEqual(leader.reads, []);
    leader.fire("quorum");
    assert.equal(leader.core.isLeader, false);
  });

  it("needs a round from a removed member, even if the leader alone is a quorum", () => {
    const leader = readyLeader({ configuration: configurationOf([1], { learners: [2] }) });
    change(leader, 2, "remove");
    acknowledgeAll(leader, [2]);
    leader.takeOutgoing();
    leader.receive(2, { type: "readIndexRequest", term: 1, readId: 7 });
    const startsRound = sentTo(leader, 2).some((message) =>
      message.type === "appendEntriesRequest" && message.readSequence === 1
    );
    assert.ok(startsRound);
  });
});

/**
 * Creates a queue with local reads and reads from node 2, both in the current round and waiting.
 */
function filledQueue(): ReadQueue {
  const queue = new ReadQueue();
  queue.readSequence = 4;
  queue.round = {
    readIndex: 9,
    readSequence: 4,
    reads: [{ from: 2, readId: 1 }, { from: 0, readId: 2 }],
  };
  queue.waiting = [{ from: 0, readId: 3 }, { from: 2, readId: 4 }];
  return queue;
}

describe("ReadQueue", () => {
  it("forget(peer) removes that peer's reads, and keeps the other reads and the confirmation round in progress", () => {
    const queue = filledQueue();
    queue.dropReadsFrom(2);
    assert.deepEqual(queue.round?.reads, [{ from: 0, readId: 2 }]);
    assert.equal(queue.round?.readSequence, 4);
    assert.deepEqual(queue.waiting, [{ from: 0, readId: 3 }]);
    new ReadQueue().dropReadsFrom(2);
  });

  it("drain removes and returns all reads, those of the current round first", () => {
    const queue = filledQueue();
    assert.deepEqual(queue.drain().map(({ readId }) => readId), [1, 2, 3, 4]);
    assert.deepEqual([queue.round, queue.waiting, queue.readSequence], [null, [], 0]);
    assert.deepEqual(queue.drain(), []);
  });
});
