import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { ManualCluster } from "../../kit/core_manual_cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { acknowledgeAll, loneLeader, loneNode } from "../../kit/core_lone_node.ts";
import { accepted, appendEntries } from "../../kit/core_messages.ts";

describe("commit", () => {
  it("commits entries that are durable on a quorum", () => {
    const node = loneLeader({ voters: [1, 2, 3, 4, 5] });
    node.run(proposalInput(["a"]));
    node.receive(2, accepted({ matchIndex: 2 }));
    assert.equal(node.core.commitIndex, 0);
    node.receive(3, accepted({ matchIndex: 1 }));
    assert.equal(node.core.commitIndex, 1);
    node.receive(4, accepted({ matchIndex: 2 }));
    assert.equal(node.core.commitIndex, 2);
    assert.equal(node.appliedIndex, 2);
  });

  it("does not commit an entry of an older term by counting replicas (bug: old-term commit)", () => {
    const node = loneLeader({ terms: [1, 2], voters: [1, 2, 3] });
    for (const from of [2, 3]) node.receive(from, accepted({ term: 3, matchIndex: 2 }));
    assert.equal(node.core.commitIndex, 0, "entry 2 on all nodes is not enough");
    node.receive(2, accepted({ term: 3, matchIndex: 3 }));
    assert.equal(node.core.commitIndex, 3);
  });

  it("Figure 8: an old-term entry on a majority can still be overwritten (bug: old-term commit)", () => {
    // (a), (b): S1 led term 2 and replicated entry 2 to S2. S5 led term 3 and has its own entry 2.
    const logs = { 1: [1, 2], 2: [1, 2], 3: [1], 4: [1], 5: [1, 3] };
    const cluster = new ManualCluster({ nodes: 5, logs });
    for (const id of [1, 2, 3, 4]) {
      cluster.node(id).receive(5, appendEntries({ term: 3 }));
      cluster.node(id).fire("leaderContact");
    }
    cluster.drop();
    // (c): S1 leads term 4. Entry 2 reaches S3, making a majority. Entry 3 is not replicated.
    cluster.cut(1, 5);
    cluster.node(1).entriesPerMessageMax = 1;
    cluster.node(1).fire("election");
    for (let rounds = 0; rounds < 20; rounds += 1) {
      cluster.drop(({ to, message }) =>
        message.type === "appendEntriesRequest" && message.entries?.lastIndex === 3 &&
        cluster.node(to).log.length > 1
      );
      cluster.deliver(({ to }) => to !== 4 || !cluster.node(1).core.isLeader);
    }
    assert.deepEqual([1, 2, 3, 4].map((id) => cluster.node(id).logTerms[1]), [2, 2, 2, undefined]);
    assert.equal(cluster.node(1).core.term, 4);
    assert.equal(cluster.node(1).core.commitIndex, 0, "the entry of term 2 is not counted");
    // (d): S1 crashes, and S5 overwrites entry 2 everywhere.
    cluster.crash(1);
    cluster.drop();
    cluster.node(5).fire("election");
    cluster.stabilize();
    assert.equal(cluster.node(5).core.term, 4, "its first attempt updates its term");
    cluster.elect(5);
    assert.deepEqual([2, 3, 4, 5].map((id) => cluster.node(id).logTerms[1]), [3, 3, 3, 3]);
    cluster.heal();
    cluster.restart(1);
    cluster.heartbeat(5);
    assert.deepEqual(cluster.node(1).log, cluster.node(5).log);
  });

  it("the no-op of a new leader commits the entries before it (bug: uncommitted old entries)", () => {
    const node = loneLeader({ terms: [1, 1, 1] });
    acknowledgeAll(node, [3]);
    assert.deepEqual([node.core.commitIndex, node.appliedIndex], [4, 4]);
    assert.deepEqual(node.log[3], { term: 2, payload: "noop@2", isNoop: true });
  });

  it("a leader counts itself only after its own sync (bug: unsynced leader copy counted)", () => {
    const node = loneLeader({ syncsAtOnce: false });
    node.receive(2, accepted({ matchIndex: 1 }));
    assert.equal(node.core.commitIndex, 0, "durable on only one of three");
    node.sync();
    assert.equal(node.core.commitIndex, 1);
  });

  it("a leader can commit before its own sync, but applies only after it (bug: unsynced leader copy counted)", () => {
    const node = loneLeader({ syncsAtOnce: false });
    for (const from of [2, 3]) node.receive(from, accepted({ matchIndex: 1 }));
    assert.equal(node.core.commitIndex, 1);
    assert.equal(node.appliedIndex, 0);
    node.sync();
    assert.equal(node.appliedIndex, 1);
  });

  it("a leader does not count a sync of entries that were overwritten (bug: stale sync completion)", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1, 1] }));
    node.receive(3, appendEntries({ term: 2, terms: [2, 2] }));
    node.sync(1);
    assert.equal(node.core.status().durableIndex, 0);
    node.sync(1);
    assert.equal(node.core.status().durableIndex, 2);
  });

  it("a follower applies committed entries only after its own sync", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1, 1], leaderCommit: 2 }));
    assert.equal(node.core.commitIndex, 2);
    assert.equal(node.appliedIndex, 0);
    node.sync();
    assert.equal(node.appliedIndex, 2);
  });

  it("learners receive entries but do not count towards the quorum (bug: miscounted quorum)", () => {
    const configuration = configurationOf([1, 2, 3], { learners: [4, 5] });
    const node = loneLeader({ configuration });
    assert.deepEqual(node.core.status().followers.map(({ id }) => id), [2, 3, 4, 5]);
    acknowledgeAll(node, [4, 5]);
    assert.equal(node.core.commitIndex, 0);
    acknowledgeAll(node, [3]);
    assert.equal(node.core.commitIndex, 1);
  });

  it("sorts match indexes numerically to find the median (bug: indexes sorted as strings)", () => {
    const node = loneLeader({ voters: [1, 2, 3, 4, 5] });
    for (let count = 0; count < 11; count += 1) node.run(proposalInput(Array(10).fill("a")));
    for (const [from, matchIndex] of [[2, 9], [3, 100], [4, 10], [5, 2]] as const) {
      node.receive(from, accepted({ matchIndex }));
    }
    assert.equal(node.core.commitIndex, 10);
  });
});
