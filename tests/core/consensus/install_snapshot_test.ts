import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Membership } from "../../../src/core/consensus/membership.ts";
import {
  configurationOf,
  type CoreSnapshot,
  entriesOfTerms,
} from "../../../src/tools/simulator/cores/log.ts";
import { snapshotOf } from "../../kit/core_fixtures.ts";
import {
  acknowledgeAll,
  lead,
  loneLeader,
  loneNode,
  onlySent,
  roleOf,
  sentTo,
} from "../../kit/core_lone_node.ts";
import {
  accepted,
  appendEntries,
  installed,
  installSnapshot,
  rejected,
} from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";

/** Node 1 leads term 2, has committed up to 6 and compacted up to 5. Node 3 has not responded. */
function compactedLeader(): CoreNode {
  const node = loneLeader({ terms: [1, 1, 1, 1, 1] });
  acknowledgeAll(node, [2]);
  node.takeSnapshot();
  node.stepCompaction(5);
  node.flushEffects();
  node.takeOutgoing();
  return node;
}

/** Delivers a rejection from node 3 that shows that it needs compacted entries. */
function needSnapshot(node: CoreNode): void {
  node.receive(3, rejected({ term: 2, prevLogIndex: 5, hintIndex: 1, hintTerm: 1 }));
}

/** Delivers an InstallSnapshot request and stores the complete snapshot. */
function receive(node: CoreNode, message: ReturnType<typeof installSnapshot>): void {
  node.receive(2, message);
  while (node.receptions.length > 0) node.stepSnapshotInstall();
  node.flushEffects();
}

const AS_LEARNER = configurationOf([2, 3], { learners: [1] });

/** Creates a node that is still restoring `snapshot` and has received two more entries. */
function restoring(snapshot: CoreSnapshot): { node: CoreNode; matchIndex: number } {
  const node = loneNode({ currentTerm: 1 });
  node.receive(2, installSnapshot(snapshot));
  node.receptions.length = 0;
  node.storage.snapshot = snapshot;
  node.step({ type: "snapshotReceived", snapshot, source: snapshot });
  node.flushEffects();
  node.takeOutgoing();
  node.receive(2, appendEntries({ prevLogIndex: 2, prevLogTerm: 1, terms: [1, 1] }));
  const answer = onlySent(node, "appendEntriesResponse");
  assert.ok(answer.accepted);
  return { node, matchIndex: answer.matchIndex };
}

describe("install_snapshot at a follower", () => {
  it("acknowledges an already committed snapshot without changing the log (bug: stale snapshot)", () => {
    const node = loneNode({ terms: [1, 1, 1] });
    node.receive(2, appendEntries({ prevLogIndex: 3, prevLogTerm: 1, leaderCommit: 3 }));
    node.takeOutgoing();
    receive(node, installSnapshot(snapshotOf([1, 1])));
    assert.equal(onlySent(node, "installSnapshotResponse").status, "installed");
    assert.deepEqual([node.logTerms, node.baseIndex, node.core.commitIndex], [[1, 1, 1], 0, 3]);
  });

  it("keeps a log that has the snapshot's last entry, and commits up to it (bug: stale snapshot)", () => {
    const node = loneNode({ terms: [1, 1, 1, 1] });
    receive(node, installSnapshot(snapshotOf([1, 1, 1])));
    assert.equal(onlySent(node, "installSnapshotResponse").status, "installed");
    assert.deepEqual([node.logTerms.length, node.baseIndex], [4, 0]);
    assert.deepEqual([node.core.commitIndex, node.appliedIndex], [3, 3]);
  });

  it("discards a conflicting log, including entries after the snapshot (bug: stale snapshot)", () => {
    const node = loneNode({ terms: [1, 1, 2, 2, 2], currentTerm: 3 });
    receive(node, installSnapshot(snapshotOf([1, 1, 3])));
    const answer = onlySent(node, "installSnapshotResponse");
    assert.deepEqual([answer.status, answer.lastIncludedIndex], ["installed", 3]);
    assert.deepEqual([node.logTerms, node.baseIndex, node.appliedIndex], [[1, 1, 3], 3, 3]);
    assert.deepEqual([node.core.commitIndex, node.core.lastIndex], [3, 3]);
  });

  it("discards a log that lacks the snapshot's last entry, then checks prevLogTerm of later appends against the snapshot", () => {
    for (const terms of [[], [1], [1, 1, 1], [1, 1, 1, 1, 1]]) {
      const node = loneNode({ terms, currentTerm: 2 });
      receive(node, installSnapshot(snapshotOf([1, 2, 2])));
      assert.deepEqual([node.core.lastIndex, node.baseIndex], [3, 3], `log was ${terms}`);
      node.takeOutgoing();
      const behind = { term: 3, prevLogIndex: 3, terms: [3, 3] };
      node.receive(2, appendEntries({ ...behind, prevLogTerm: 3 }));
      assert.equal(onlySent(node, "appendEntriesResponse").accepted, false, "term mismatch");
      node.receive(2, appendEntries({ ...behind, prevLogTerm: 2 }));
      const answer = onlySent(node, "appendEntriesResponse");
      assert.ok(answer.accepted && answer.matchIndex === 5);
    }
  });

  it("rejects a snapshot from an older term and responds with the newer term", () => {
    const node = loneNode({ terms: [1], currentTerm: 4 });
    node.receive(2, installSnapshot(snapshotOf([1, 1]), { term: 3 }));
    const answer = onlySent(node, "installSnapshotResponse");
    assert.deepEqual([answer.status, answer.term, node.receptions], ["refused", 4, []]);
  });

  it("a chunk resets the election timer and ends a campaign", () => {
    const node = loneNode({ terms: [1] });
    node.fire("election");
    const armed = node.timers.get("election");
    node.receive(2, installSnapshot(snapshotOf([1, 1]), { term: 1 }));
    assert.notEqual(node.timers.get("election"), armed);
    assert.deepEqual([roleOf(node), node.core.leaderId], ["follower", 2]);
  });

  it("does not acknowledge a snapshot of entries in its log until they are durable", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1, 1] }));
    node.takeOutgoing();
    node.receive(2, installSnapshot(snapshotOf([1, 1])));
    assert.equal(onlySent(node, "installSnapshotResponse").status, "refused");
    node.sync();
    const answer = onlySent(node, "appendEntriesResponse");
    assert.ok(answer.accepted && answer.matchIndex === 2);
  });

  it("a late sync of the replaced log does not mark new entries as durable", () => {
    const node = loneNode({ syncsAtOnce: false, currentTerm: 1 });
    node.receive(2, appendEntries({ terms: [1, 1, 1, 1] }));
    receive(node, installSnapshot(snapshotOf([1, 2, 2]), { term: 2 }));
    node.receive(2, appendEntries({ term: 2, prevLogIndex: 3, prevLogTerm: 2, terms: [2] }));
    node.sync(1);
    assert.equal(node.core.status().durableIndex, 3);
    node.sync();
    assert.equal(node.core.status().durableIndex, 4);
  });

  it("adopts the snapshot's configuration and its index (bug: snapshot without its configuration)", () => {
    const old = configurationOf([1, 2, 3, 4]);
    const node = loneNode({ currentTerm: 1 });
    const entry = { term: 1, payload: "configuration", configuration: old };
    node.receive(2, appendEntries({ slice: [entry] }));
    assert.equal(node.core.status().configurationIndex, 1);
    const carried = { index: 2, configuration: configurationOf([1, 2, 3, 5]) };
    receive(node, installSnapshot(snapshotOf([2, 2, 2], carried)));
    const { configurationIndex, configuration } = node.core.status();
    assert.equal(configurationIndex, 2);
    assert.deepEqual(configuration, carried.configuration);
    // Later entries leave the snapshot's configuration in effect.
    node.receive(3, appendEntries({ term: 3, prevLogIndex: 3, prevLogTerm: 2, terms: [3] }));
    assert.equal(node.core.status().configurationIndex, 2);
  });

  it("restarts from the snapshot after a crash before the log was discarded (bug: half-installed snapshot)", () => {
    const node = loneNode({ terms: [1, 1, 2, 2, 2], currentTerm: 3, syncsAtOnce: false });
    receive(node, installSnapshot(snapshotOf([1, 1, 3])));
    assert.equal(onlySent(node, "installSnapshotResponse").status, "installed");
    node.crash();
    node.restart();
    assert.deepEqual([node.logTerms, node.appliedIndex], [[1, 1, 3], 3]);
  });

  it("a learner does not acknowledge entries after the snapshot until it has restored it, so it is not promoted early", () => {
    const snapshot = snapshotOf([1, 1], { index: 1, configuration: AS_LEARNER });
    const { node, matchIndex } = restoring(snapshot);
    assert.equal(matchIndex, 2);
    node.step({ type: "snapshotRestored", index: 1 });
    assert.deepEqual(sentTo(node, 2), [], "it was another snapshot");
    node.step({ type: "snapshotRestored", index: 2 });
    node.flushEffects();
    const answer = onlySent(node, "appendEntriesResponse");
    assert.ok(answer.accepted && answer.matchIndex === 4);
  });

  it("a voter acknowledges later entries while restoring, because a quorum may need it", () => {
    const { node, matchIndex } = restoring(snapshotOf([1, 1]));
    assert.equal(matchIndex, 4);
    node.step({ type: "snapshotRestored", index: 2 });
    node.flushEffects();
    assert.deepEqual(sentTo(node, 2), []);
  });

  it("a candidate abandons its election when it installs a snapshot", () => {
    const node = loneNode({ currentTerm: 1 });
    node.receive(2, installSnapshot(snapshotOf([1, 1])));
    node.fire("leaderContact");
    node.fire("election");
    node.stepSnapshotInstall();
    node.flushEffects();
    assert.equal(node.core.status().role, "follower");
    assert.equal(node.core.lastIndex, 2);
  });

  it("a leader never installs a snapshot", () => {
    const node = loneNode({ terms: [1, 1] });
    node.receive(2, installSnapshot(snapshotOf([1, 1, 1, 1])));
    node.fire("leaderContact");
    lead(node);
    const terms = node.logTerms;
    node.stepSnapshotInstall();
    node.flushEffects();
    assert.ok(node.core.isLeader);
    assert.deepEqual(node.logTerms, terms);
  });
});

describe("install_snapshot at a leader", () => {
  it("sends a snapshot and heartbeats to a follower that needs compacted entries", () => {
    const node = compactedLeader();
    node.fetchesAtOnce = false;
    needSnapshot(node);
    assert.equal(node.snapshotSends.length, 1);
    node.fire("heartbeat");
    const [heartbeat, ...others] = sentTo(node, 3);
    assert.ok(heartbeat?.type === "appendEntriesRequest" && heartbeat.entries === null);
    assert.deepEqual([heartbeat.prevLogIndex, others], [5, []], "prevLogIndex is the base");
    node.receive(3, rejected({ term: 2, prevLogIndex: 5, hintIndex: 1, hintTerm: 1 }));
    assert.equal(node.snapshotSends.length, 1, "its rejection changes nothing");
    node.receive(3, installed({ term: 2, lastIncludedIndex: 6 }));
    node.core.step({ type: "snapshotEnded", peer: 3, term: 2, session: 0 });
    node.run({ ...PROPOSAL });
    assert.equal(node.fetches.at(-1)?.message.prevLogIndex, 6);
  });

  it("retries a failed snapshot transfer after the next heartbeat", () => {
    const node = compactedLeader();
    node.fetchesAtOnce = false;
    needSnapshot(node);
    node.stepSnapshotSend(true);
    node.flushEffects();
    assert.equal(node.snapshotSends.length, 0);
    node.fire("heartbeat");
    assert.equal(node.snapshotSends.length, 1);
  });

  it("probes the follower with an empty AppendEntries if the connection is lost during a snapshot transfer", () => {
    const node = compactedLeader();
    needSnapshot(node);
    node.takeOutgoing();
    node.run({ type: "connectionLost", peer: 3 });
    const [probe] = sentTo(node, 3);
    assert.ok(probe?.type === "appendEntriesRequest");
    assert.deepEqual([probe.prevLogIndex, probe.entries], [6, null], "it may be caught up");
    node.receive(3, accepted({ term: 2, matchIndex: 6 }));
    assert.equal(node.core.status().followers.find(({ id }) => id === 3)?.matchIndex, 6);
  });

  it("retains the entries needed by followers that keep up or are receiving a snapshot", () => {
    const node = loneLeader({ terms: [1, 1, 1, 1, 1] });
    node.receive(2, accepted({ term: 2, matchIndex: 6 }));
    node.receive(3, accepted({ term: 2, matchIndex: 4 }));
    assert.equal(node.core.commitIndex, 6);
    assert.equal(node.core.compactableIndex, 4);
    for (const from of [2, 3]) node.receive(from, accepted({ term: 2, matchIndex: 6 }));
    assert.equal(node.core.compactableIndex, 6);
    const served = compactedLeader();
    needSnapshot(served);
    assert.equal(served.core.compactableIndex, 5);
  });

  it("compacts only applied entries", () => {
    const node = loneLeader({ terms: [1, 1, 1] });
    acknowledgeAll(node, [2]);
    node.run(proposalInput(["not committed"]));
    assert.equal(node.core.compactableIndex, 4);
    assert.throws(
      () => node.core.step({ type: "compacted", index: 5 }),
      /past the appliable index/,
    );
  });

  it("ignores responses from another replication session (bug: stale replication state)", () => {
    const node = compactedLeader();
    const matchIndex = () => node.core.status().followers.find(({ id }) => id === 3)?.matchIndex;
    node.receive(3, accepted({ term: 2, matchIndex: 6, session: 4 }));
    node.receive(3, installed({ term: 2, lastIncludedIndex: 6, session: 4 }));
    assert.equal(matchIndex(), 0);
    node.receive(3, installed({ term: 2, lastIncludedIndex: 6 }));
    assert.equal(matchIndex(), 6);
  });
});

describe("replication sessions", () => {
  it("a member that is removed and added again gets a new session (bug: stale replication state)", () => {
    const all = configurationOf([1, 2, 3]);
    const membership = new Membership([{ index: 1, configuration: all }]);
    membership.append({ index: 5, configuration: configurationOf([1, 2]) });
    membership.append({ index: 9, configuration: all });
    assert.deepEqual([1, 2, 3].map((id) => membership.replicationSession(id)), [1, 1, 9]);
    membership.committed(9);
    assert.deepEqual([1, 2, 3].map((id) => membership.replicationSession(id)), [1, 1, 9]);
    membership.append({ index: 2 ** 32 + 7, configuration: configurationOf([1, 2, 3, 4]) });
    assert.equal(membership.replicationSession(4), 7);
    membership.truncateSuffix(9);
    assert.throws(() => membership.replicationSession(4), /not in the configuration/);
  });
});

const PROPOSAL = {
  type: "propose",
  kind: 2,
  count: 1,
  bytes: 1,
  source: entriesOfTerms([2]).map((entry) => entry.payload),
} as const;
