import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { AppendEntriesRequest } from "../../../src/core/consensus/messages.ts";
import { INFLIGHT_MESSAGES_MAX } from "../../../src/base/limits.ts";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { acknowledgeAll, loneLeader, sentTo } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries, rejected } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

function appendsTo2(node: CoreNode): AppendEntriesRequest[] {
  return sentTo(node, 2).map((message) => {
    assert.ok(message.type === "appendEntriesRequest");
    return message;
  });
}

/** Returns "PREV:LAST" for each AppendEntries sent to node 2, or "PREV:" for a heartbeat. */
function rangesTo2(node: CoreNode): string[] {
  return appendsTo2(node).map((message) =>
    `${message.prevLogIndex}:${message.entries?.lastIndex ?? ""}`
  );
}

/** Node 1 leads term 1 with its no-op at index 1, which node 2 acknowledged. */
function leaderOf2(options: Parameters<typeof loneLeader>[0] = {}): CoreNode {
  const node = loneLeader(options);
  acknowledgeAll(node, [2]);
  node.takeOutgoing();
  return node;
}

describe("replication", () => {
  it("a new leader sends its no-op to all followers immediately", () => {
    const cluster = new ManualCluster({ nodes: 3, logs: { 1: [1, 1] } });
    cluster.node(1).fire("election");
    cluster.deliver();
    cluster.deliver();
    cluster.deliver();
    cluster.deliver();
    assert.equal(cluster.node(1).core.isLeader, true);
    const sent = cluster.inFlight.map(({ to, message }) => ({ to, message }));
    assert.deepEqual(sent.map(({ to }) => to), [2, 3]);
    assert.ok(sent.every(({ message }) => {
      return message.type === "appendEntriesRequest" && message.entries?.firstIndex === 3;
    }));
  });

  it("pipelines entries once a follower's log is known to match", () => {
    const node = leaderOf2();
    for (let count = 0; count < 3; count += 1) node.run(proposalInput(["a"]));
    assert.deepEqual(rangesTo2(node), ["1:2", "2:3", "3:4"]);
  });

  it("probes with one message at a time while the match is not known", () => {
    const node = loneLeader({ terms: [1, 1] });
    node.run(proposalInput(["a"]));
    node.run(proposalInput(["b"]));
    assert.deepEqual(rangesTo2(node), [], "the no-op is unacknowledged");
    node.receive(2, accepted({ term: 2, matchIndex: 3 }));
    assert.deepEqual(rangesTo2(node), ["3:5"]);
  });

  it("a heartbeat retries a probe whose request or response was lost", () => {
    const node = loneLeader({ terms: [1, 1] });
    node.fire("heartbeat");
    assert.deepEqual(rangesTo2(node), ["2:3"]);
  });

  it("keeps sending heartbeats even if no follower responds (bug: heartbeats stop)", () => {
    const node = leaderOf2();
    for (let round = 0; round < 5; round += 1) {
      assert.ok(node.timers.has("heartbeat"));
      node.fire("heartbeat");
      const sent = node.takeOutgoing().map(({ to }) => to);
      assert.deepEqual(sent, [2, 3]);
    }
  });

  it("skips a heartbeat if it sends entries at the same time", () => {
    const node = leaderOf2();
    node.step({ type: "timer", timer: "heartbeat" });
    node.step(proposalInput(["a"]));
    node.flushEffects();
    assert.deepEqual(rangesTo2(node), ["1:2"]);
  });

  it("heartbeats go out while entries are being fetched", () => {
    const node = leaderOf2({ fetchesAtOnce: false });
    node.run(proposalInput(["a"]));
    node.fire("heartbeat");
    assert.deepEqual(rangesTo2(node), ["1:"]);
  });

  it("fetches no more entries until the previous ones are sent (bug: unbounded queue)", () => {
    const node = leaderOf2({ entriesPerMessageMax: 2 });
    node.fetchesAtOnce = false;
    node.run(proposalInput(["a", "b", "c"]));
    node.run(proposalInput(["d"]));
    assert.equal(node.fetches.filter(({ to }) => to === 2).length, 1);
    node.fetches = node.fetches.filter(({ to }) => to === 2);
    node.stepFetch();
    node.flushEffects();
    assert.deepEqual(rangesTo2(node), ["1:3"], "limited by the driver's message size");
    node.stepFetch();
    node.flushEffects();
    assert.deepEqual(rangesTo2(node), ["3:5"]);
  });

  it("pauses when the window is full and resumes after an acknowledgement (bug: unbounded queue)", () => {
    const node = leaderOf2();
    for (let count = 0; count <= INFLIGHT_MESSAGES_MAX; count += 1) node.run(proposalInput(["a"]));
    assert.equal(appendsTo2(node).length, INFLIGHT_MESSAGES_MAX);
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.equal(appendsTo2(node).length, 1);
  });

  it("once an unresponsive follower has the maximum number of messages in flight, it gets only empty heartbeats (bug: unbounded replication)", () => {
    const node = leaderOf2();
    for (let count = 0; count < 2 * INFLIGHT_MESSAGES_MAX; count += 1) {
      node.run(proposalInput(["a"]));
    }
    node.takeOutgoing();
    node.fire("heartbeat");
    assert.ok(appendsTo2(node).every((message) => message.entries === null));
  });

  it("the next heartbeat recovers from a full window of lost messages", () => {
    const cluster = electedCluster({ nodes: 2, entriesPerMessageMax: 1 });
    for (let count = 0; count < 2 * INFLIGHT_MESSAGES_MAX; count += 1) cluster.propose(1, "a");
    assert.equal(cluster.inFlight.length, INFLIGHT_MESSAGES_MAX);
    cluster.drop();
    cluster.heartbeat(1);
    assert.equal(cluster.node(1).core.commitIndex, 2 * INFLIGHT_MESSAGES_MAX + 1);
  });

  it("the next heartbeat recovers from lost acknowledgements", () => {
    const cluster = electedCluster({ nodes: 2 });
    const index = cluster.propose(1, "a", "b");
    cluster.deliver();
    cluster.drop();
    assert.equal(cluster.node(1).core.commitIndex, 1);
    cluster.heartbeat(1);
    assert.equal(cluster.node(1).core.commitIndex, index);
  });

  it("after a lost connection, resends only the entries that did not arrive", () => {
    const node = leaderOf2();
    for (let count = 0; count < 3; count += 1) node.run(proposalInput(["a"]));
    node.takeOutgoing();
    node.run({ type: "connectionLost", peer: 2 });
    assert.deepEqual(rangesTo2(node), ["4:"], "an empty probe comes first");
    node.receive(2, rejected({ prevLogIndex: 4, hintIndex: 2, hintTerm: 1 }));
    assert.deepEqual(rangesTo2(node), ["2:4"]);
  });

  it("a new leader does not resend entries that a reconnecting follower has", () => {
    for (const lastIndex of [100, 101]) {
      const node = loneLeader({ terms: Array(100).fill(1) });
      node.run({ type: "connectionLost", peer: 2 });
      assert.deepEqual(rangesTo2(node), ["101:"]);
      if (lastIndex === 101) node.receive(2, accepted({ term: 2, matchIndex: 101 }));
      else node.receive(2, rejected({ term: 2, prevLogIndex: 101, hintIndex: 100, hintTerm: 1 }));
      assert.deepEqual(rangesTo2(node), lastIndex === 101 ? [] : ["100:101"]);
    }
  });

  it("a new leader catches up a lagging or empty follower in a few messages", () => {
    const terms = [1, 1, 1, ...Array(50).fill(2)];
    for (const own of [[], [1, 1], [1, 1, 1, 1, 1], terms.slice(0, 40)]) {
      const cluster = new ManualCluster({ nodes: 3, logs: { 1: terms, 2: own, 3: terms } });
      cluster.isolate(2);
      cluster.elect(1);
      cluster.heal();
      cluster.disconnect(1, 2);
      cluster.stabilize();
      assert.deepEqual(cluster.node(2).log, cluster.node(1).log);
      const sent = cluster.trace().split("\n").filter((line) => /^1 sends to 2: append/.test(line));
      assert.ok(sent.length < 8, sent.join("\n"));
    }
  });

  it("sends no entries until the follower responds to an empty probe", () => {
    const node = leaderOf2();
    node.run({ type: "connectionLost", peer: 2 });
    node.run(proposalInput(["a"]));
    assert.deepEqual(rangesTo2(node), ["1:"]);
    node.fire("heartbeat");
    assert.deepEqual(rangesTo2(node), ["1:"], "the probe or its response may be lost");
    node.run(proposalInput(["b"]));
    assert.deepEqual(rangesTo2(node), []);
    node.receive(2, accepted({ matchIndex: 1 }));
    assert.deepEqual(rangesTo2(node), ["1:3"]);
  });

  it("sends entries only once for duplicate rejections of a probe", () => {
    const node = loneLeader({ terms: Array(100).fill(1) });
    node.run({ type: "connectionLost", peer: 2 });
    for (let count = 0; count < 2; count += 1) node.fire("heartbeat");
    assert.deepEqual(rangesTo2(node), ["101:", "101:", "101:"]);
    const refusal = rejected({ term: 2, prevLogIndex: 101, hintIndex: 90, hintTerm: 1 });
    node.receive(2, refusal);
    assert.deepEqual(rangesTo2(node), ["90:101"]);
    for (let count = 0; count < 2; count += 1) node.receive(2, refusal);
    assert.deepEqual(rangesTo2(node), [], "still in flight");
    node.fire("heartbeat");
    node.receive(2, refusal);
    assert.deepEqual(rangesTo2(node), ["101:", "90:"], "it was lost");
  });

  it("resends the in-flight entries only once if the follower rejects several pipelined messages", () => {
    const node = leaderOf2();
    for (let count = 0; count < 3; count += 1) node.run(proposalInput(["a"]));
    assert.deepEqual(rangesTo2(node), ["1:2", "2:3", "3:4"]);
    for (const prevLogIndex of [2, 3]) {
      node.receive(2, rejected({ prevLogIndex, hintIndex: 1, hintTerm: 1 }));
    }
    assert.deepEqual(rangesTo2(node), ["1:"]);
    node.receive(2, accepted({ matchIndex: 1 }));
    assert.deepEqual(rangesTo2(node), ["1:4"]);
  });

  it("recovers from a stale response that was sent before a lost connection", () => {
    const node = leaderOf2();
    for (let count = 0; count < 3; count += 1) node.run(proposalInput(["a"]));
    node.run({ type: "connectionLost", peer: 2 });
    node.receive(2, accepted({ matchIndex: 2 }));
    node.takeOutgoing();
    node.run(proposalInput(["b"]));
    assert.deepEqual(rangesTo2(node), ["4:5"], "assumes that all three arrived");
    node.receive(2, rejected({ prevLogIndex: 4, hintIndex: 2, hintTerm: 1 }));
    node.fire("heartbeat");
    node.receive(2, rejected({ prevLogIndex: 5, hintIndex: 2, hintTerm: 1 }));
    assert.deepEqual(rangesTo2(node), ["5:", "2:"]);
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.deepEqual(rangesTo2(node), ["2:5"]);
    assert.equal(node.core.commitIndex, 2);
  });

  it("a log read that completes after the connection was lost does not delay the next probe", () => {
    const node = leaderOf2();
    node.fetchesAtOnce = false;
    node.run(proposalInput(["a"]));
    node.run({ type: "connectionLost", peer: 2 });
    assert.deepEqual(rangesTo2(node), ["2:"]);
    node.receive(2, rejected({ prevLogIndex: 2, hintIndex: 1, hintTerm: 1 }));
    node.fetches = node.fetches.filter(({ to }) => to === 2);
    node.stepFetch(true);
    node.flushEffects();
    assert.equal(node.fetches.length, 1, "the probe does not wait for a heartbeat");
  });

  it("retries sending entries only at the next heartbeat if the driver could not reach the peer", () => {
    const node = leaderOf2();
    node.fetchesAtOnce = false;
    node.run(proposalInput(["a"]));
    node.fetches = [];
    node.run({ type: "sent", peer: 2, term: 1, lastIndex: 1, bytes: 0 });
    node.run(proposalInput(["b"]));
    assert.deepEqual(node.fetches, []);
    node.fire("heartbeat");
    assert.equal(node.fetches.filter(({ to }) => to === 2).length, 1);
  });

  it("the match index follows acknowledgements and never decreases (bug: wrong match index)", () => {
    const node = leaderOf2();
    node.run(proposalInput(["a", "b"]));
    const matchOf2 = (): number | undefined =>
      node.core.status().followers.find(({ id }) => id === 2)?.matchIndex;
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.equal(matchOf2(), 2);
    node.receive(2, accepted({ matchIndex: 1 }));
    assert.equal(matchOf2(), 2);
    node.receive(2, rejected({ prevLogIndex: 2, hintIndex: 0 }));
    assert.equal(matchOf2(), 2);
  });

  it("an acknowledgement beyond the leader's log commits nothing (bug: wrong match index)", () => {
    const node = leaderOf2();
    node.receive(2, accepted({ matchIndex: 99 }));
    assert.equal(node.core.commitIndex, 1);
  });

  it("ignores acknowledgements from an older term or a non-member", () => {
    const node = loneLeader({ terms: [1], currentTerm: 1 });
    node.receive(2, accepted({ term: 1, matchIndex: 2 }));
    node.receive(9, accepted({ term: 2, matchIndex: 2 }));
    assert.equal(node.core.commitIndex, 0);
    assert.equal(node.core.isLeader, true);
  });

  it("ignores a stale rejection", () => {
    const node = leaderOf2();
    node.receive(2, rejected({ prevLogIndex: 1, hintIndex: 0 }));
    node.run(proposalInput(["a"]));
    node.run(proposalInput(["b"]));
    assert.deepEqual(rangesTo2(node), ["1:2", "2:3"], "it still replicates");
    const probing = loneLeader({ terms: [1, 1, 1] });
    probing.receive(2, rejected({ term: 2, prevLogIndex: 2, hintIndex: 1, hintTerm: 1 }));
    assert.deepEqual(rangesTo2(probing), [], "the probe is at 3");
  });

  it("a leader never overwrites or deletes entries of its own log", () => {
    const node = loneLeader({ terms: [1, 1] });
    const before = [...node.log];
    node.receive(2, rejected({ term: 2, prevLogIndex: 2 }));
    node.receive(3, rejected({ term: 2, prevLogIndex: 2, hintIndex: 1, hintTerm: 1 }));
    assert.throws(() => node.receive(2, appendEntries({ term: 2, terms: [2] })), /two leaders/);
    assert.deepEqual(node.log, before);
  });

  it("finds the match index in one round trip per conflicting term (bug: slow backtracking)", () => {
    const terms1 = [1, 1, 1, ...Array(50).fill(4), ...Array(50).fill(5), ...Array(50).fill(6)];
    const terms2 = [1, 1, 1, ...Array(70).fill(2), ...Array(80).fill(3)];
    const cluster = electedCluster({ nodes: 3, logs: { 1: terms1, 2: terms2, 3: terms1 } });
    assert.deepEqual(cluster.node(2).log, cluster.node(1).log);
    const rejections = cluster.trace().split("\n").filter((line) => {
      return line.startsWith("2 sends to 1: appendEntriesResponse accepted false");
    });
    assert.ok(rejections.length <= 3, `${rejections.length} round trips for three terms`);
  });

  it("finds the end of a short log in one round trip (bug: slow backtracking)", () => {
    const cluster = new ManualCluster({ nodes: 3, logs: { 1: Array(300).fill(1), 2: [1] } });
    cluster.isolate(3);
    cluster.elect(1);
    assert.deepEqual(cluster.node(2).logTerms, cluster.node(1).logTerms);
    const rejections = cluster.trace().match(/2 sends to 1: appendEntriesResponse accepted false/g);
    assert.equal(rejections?.length, 1);
  });

  it("sends a new commit index once, when the commit notice timer fires", () => {
    const node = leaderOf2();
    assert.ok(node.timers.has("commitNotice"));
    node.fire("commitNotice");
    assert.deepEqual(appendsTo2(node).map((message) => message.leaderCommit), [1]);
    node.fire("commitNotice");
    assert.deepEqual(appendsTo2(node), []);
    node.run(proposalInput(["a"]));
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.ok(node.timers.has("commitNotice"), "every commit arms the timer");
  });

  it("sends no separate commit index update to a follower that already got that commit index along with entries", () => {
    const node = leaderOf2();
    node.run(proposalInput(["a"]));
    assert.deepEqual(appendsTo2(node).map((message) => message.leaderCommit), [1]);
    node.fire("commitNotice");
    assert.deepEqual(appendsTo2(node), []);
  });

  it("after a burst, all nodes apply every entry without a heartbeat", () => {
    const cluster = electedCluster({ nodes: 3, syncsAtOnce: false, fetchesAtOnce: false });
    for (let count = 0; count < 10; count += 1) {
      cluster.propose(1, "a");
      cluster.deliver();
      for (const node of cluster.nodesUp) if (node.unsyncedBatchCount > 1) node.sync(1);
    }
    cluster.stabilize();
    assert.equal(cluster.node(1).core.commitIndex, 11);
    cluster.node(1).fire("commitNotice");
    cluster.stabilize();
    assert.deepEqual(cluster.nodesUp.map((node) => node.appliedIndex), [11, 11, 11]);
  });
});
