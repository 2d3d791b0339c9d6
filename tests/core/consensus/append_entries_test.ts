import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { configurationOf, entriesOfTerms } from "../../../src/tools/simulator/cores/log.ts";
import {
  loneLeader,
  loneNode,
  nodesOfEveryRole,
  onlySent,
  roleOf,
  sentTo,
} from "../../kit/core_lone_node.ts";
import { appendEntries } from "../../kit/core_messages.ts";
import type { CoreNode } from "../../../src/tools/simulator/cores/node.ts";
import { electedCluster } from "../../kit/core_elected_cluster.ts";

/** Delivers a request from node 2 and returns the only response. */
function responseTo(node: CoreNode, fields: Parameters<typeof appendEntries>[0]) {
  node.receive(2, appendEntries(fields));
  const answer = onlySent(node, "appendEntriesResponse");
  return answer;
}

/** Delivers a request from node 2, expects success and returns the match index. */
function matchOf(node: CoreNode, fields: Parameters<typeof appendEntries>[0]): number {
  const answer = responseTo(node, fields);
  assert.ok(answer.accepted, "the request was rejected");
  return answer.matchIndex;
}

describe("append_entries", () => {
  it("rejects an older term in every role and responds with its own term", () => {
    for (const node of nodesOfEveryRole()) {
      const before = [roleOf(node), node.core.leaderId];
      const armed = node.timers.get("election");
      const answer = responseTo(node, { term: 0, terms: [0] });
      assert.deepEqual([answer.accepted, answer.term], [false, 1]);
      assert.deepEqual([roleOf(node), node.core.leaderId], before);
      assert.equal(node.timers.get("election"), armed, "a stale leader must not reset the timer");
    }
  });

  it("rejects a log mismatch, but records the leader and resets the election timer", () => {
    for (const [prevLogIndex, prevLogTerm] of [[1, 2], [2, 1], [3, 2]] as const) {
      const node = loneNode({ terms: [1, 2] });
      const armed = node.timers.get("election");
      const answer = responseTo(node, { term: 2, prevLogIndex, prevLogTerm, terms: [2] });
      assert.equal(answer.accepted, false);
      assert.deepEqual(node.logTerms, [1, 2]);
      assert.equal(node.core.leaderId, 2);
      assert.notEqual(node.timers.get("election"), armed);
    }
  });

  it("echoes the highest read sequence number that it has received, but only to the leader of the current term", () => {
    const node = loneNode({ currentTerm: 2 });
    assert.equal(responseTo(node, { term: 2, readSequence: 7 }).readSequence, 7);
    const refused = responseTo(node, { term: 2, readSequence: 8, prevLogIndex: 5, prevLogTerm: 2 });
    assert.deepEqual([refused.accepted, refused.readSequence], [false, 8]);
    assert.equal(responseTo(node, { term: 2, readSequence: 6 }).readSequence, 8);
    assert.equal(responseTo(node, { term: 1, readSequence: 9 }).readSequence, 0);
  });

  it("acknowledges only what is durable, also for an empty or repeated request (bug: acknowledgement before sync)", () => {
    const node = loneNode({ syncsAtOnce: false, terms: [1] });
    const entries = { prevLogIndex: 1, prevLogTerm: 1, terms: [1, 1] };
    node.receive(2, appendEntries(entries));
    assert.deepEqual(node.takeOutgoing(), []);
    assert.equal(matchOf(node, entries), 1, "a repeated request");
    assert.equal(matchOf(node, { prevLogIndex: 3, prevLogTerm: 1 }), 1, "a heartbeat");
    node.sync();
    const answer = onlySent(node, "appendEntriesResponse");
    assert.ok(answer.accepted && answer.matchIndex === 3);
  });

  it("acknowledges after every sync, not only the first", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1] }));
    node.receive(2, appendEntries({ prevLogIndex: 1, prevLogTerm: 1, terms: [1] }));
    for (const index of [1, 2]) {
      node.sync(1);
      const answer = onlySent(node, "appendEntriesResponse");
      assert.ok(answer.accepted);
      assert.equal(answer.matchIndex, index);
    }
  });

  it("acknowledges a previous leader's entries to the new leader once they are durable", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1] }));
    node.receive(3, appendEntries({ term: 2, prevLogIndex: 1, prevLogTerm: 1 }));
    const early = onlySent(node, "appendEntriesResponse");
    assert.ok(early.accepted && early.matchIndex === 0);
    node.sync();
    const [late] = sentTo(node, 3);
    assert.ok(late?.type === "appendEntriesResponse" && late.accepted);
    assert.deepEqual([late.matchIndex, late.term], [1, 2]);
  });

  it("does not acknowledge a sync after it has started an election", () => {
    const node = loneNode({ syncsAtOnce: false });
    node.receive(2, appendEntries({ terms: [1] }));
    node.fire("election");
    node.takeOutgoing();
    node.sync();
    assert.deepEqual(node.takeOutgoing(), []);
  });

  it("acknowledges the index that the request matched, not its last index (bug: wrong match index)", () => {
    const node = loneNode({ terms: [1, 1, 2, 2, 2], currentTerm: 3 });
    assert.equal(matchOf(node, { term: 3, prevLogIndex: 2, prevLogTerm: 1 }), 2);
    assert.equal(matchOf(node, { term: 3, prevLogIndex: 2, prevLogTerm: 1, terms: [2] }), 3);
    assert.equal(node.core.lastIndex, 5, "no conflict, so no truncation");
  });

  it("a longer stale tail is neither acknowledged nor committed (bug: commit of unmatched entries)", () => {
    const node = loneNode({ terms: [1, 2, 2, 2], currentTerm: 3 });
    assert.equal(matchOf(node, { term: 3, prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 4 }), 1);
    assert.equal(node.core.commitIndex, 1);
  });

  it("a follower does not report to a new leader the match index that it reached with the previous leader (bug: wrong match index)", () => {
    const node = loneNode({ terms: [1, 1, 1], currentTerm: 1 });
    assert.equal(matchOf(node, { prevLogIndex: 3, prevLogTerm: 1 }), 3);
    node.receive(3, appendEntries({ term: 2, prevLogIndex: 1, prevLogTerm: 1 }));
    const answer = onlySent(node, "appendEntriesResponse");
    assert.ok(answer.accepted && answer.matchIndex === 1);
  });

  it("advances the commit index to min(leaderCommit, index of the last new entry) and never lowers it (bug: commit of unmatched entries)", () => {
    const node = loneNode({ terms: [1, 1, 1, 1], currentTerm: 1 });
    const commitAfter = (fields: Parameters<typeof appendEntries>[0]): number => {
      matchOf(node, fields);
      return node.core.commitIndex;
    };
    assert.equal(commitAfter({ prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 9 }), 1);
    assert.equal(commitAfter({ prevLogIndex: 1, prevLogTerm: 1, terms: [1], leaderCommit: 9 }), 2);
    assert.equal(commitAfter({ prevLogIndex: 4, prevLogTerm: 1, leaderCommit: 3 }), 3);
    assert.equal(commitAfter({ prevLogIndex: 1, prevLogTerm: 1, leaderCommit: 9 }), 3);
    assert.equal(commitAfter({ prevLogIndex: 4, prevLogTerm: 1, leaderCommit: 0 }), 3);
  });

  it("appends missing entries and never truncates for a stale or shorter request (bug: needless truncation)", () => {
    const node = loneNode();
    matchOf(node, { terms: [1, 1] });
    matchOf(node, { terms: [1, 1, 1, 1] });
    matchOf(node, { terms: [1, 1] });
    matchOf(node, { prevLogIndex: 1, prevLogTerm: 1, terms: [1] });
    matchOf(node, { prevLogIndex: 2, prevLogTerm: 1 });
    assert.deepEqual(node.logTerms, [1, 1, 1, 1]);
    assert.equal(node.core.lastIndex, 4);
  });

  it("truncates exactly from the first conflicting entry (bug: needless truncation)", () => {
    for (const terms of [[1, 2, 3], [2, 3]]) {
      const kept = [1, ...terms.slice(0, -1)];
      const node = loneNode({ terms: [...kept, 2, 2], currentTerm: 3 });
      matchOf(node, { term: 3, prevLogIndex: 1, prevLogTerm: 1, terms });
      assert.deepEqual(node.logTerms, [...kept, 3]);
      assert.deepEqual(node.storage.entries, node.log);
    }
  });

  it("throws instead of truncating committed entries (bug: lost committed entries)", () => {
    const node = loneNode({ terms: [1, 1], currentTerm: 1 });
    matchOf(node, { prevLogIndex: 2, prevLogTerm: 1, leaderCommit: 2 });
    assert.throws(
      () =>
        node.receive(3, appendEntries({ term: 3, prevLogIndex: 1, prevLogTerm: 1, terms: [3] })),
      /conflict with committed ones: commit index is 2, truncation would keep 1/,
    );
  });

  it("a sync of overwritten entries does not acknowledge their replacements (bug: stale sync completion)", () => {
    const node = loneNode({ syncsAtOnce: false, terms: [1], currentTerm: 1 });
    node.receive(2, appendEntries({ prevLogIndex: 1, prevLogTerm: 1, terms: [1, 1] }));
    node.receive(3, appendEntries({ term: 2, prevLogIndex: 1, prevLogTerm: 1, terms: [2, 2] }));
    node.sync(1);
    const [early] = sentTo(node, 3);
    assert.ok(early?.type === "appendEntriesResponse" && early.accepted);
    assert.equal(early.matchIndex, 1);
    node.sync(1);
    const [late] = sentTo(node, 3);
    assert.ok(late?.type === "appendEntriesResponse" && late.accepted);
    assert.equal(late.matchIndex, 3);
  });

  it("throws if entries do not follow prevLogIndex or have a future term (bug: gap in the log)", () => {
    const node = loneNode({ terms: [1], currentTerm: 1 });
    const { entries } = appendEntries({ prevLogIndex: 2, terms: [1] });
    const broken = { ...appendEntries({ prevLogIndex: 1, prevLogTerm: 1 }), entries };
    assert.throws(() => node.receive(2, broken), /index 3 do not follow index 1/);
    const future = appendEntries({ prevLogIndex: 1, prevLogTerm: 1, terms: [2] });
    assert.throws(() => loneNode({ terms: [1] }).receive(2, future), /above the current term/);
  });

  it("the rejection hint skips all terms above prevLogTerm (bug: slow backtracking)", () => {
    const node = loneNode({ terms: [1, 1, 3, 3, 3], currentTerm: 4 });
    const answer = responseTo(node, { term: 4, prevLogIndex: 5, prevLogTerm: 2 });
    assert.ok(!answer.accepted);
    assert.deepEqual([answer.hintIndex, answer.hintTerm], [2, 1]);
    assert.equal(answer.prevLogIndex, 5);
  });

  it("reverts to the previous configuration if the latest is truncated (bug: configuration not rolled back)", () => {
    const node = loneNode({ currentTerm: 1 });
    const added = { term: 1, payload: "add", configuration: configurationOf([1, 2, 3, 4]) };
    node.receive(2, appendEntries({ slice: [...entriesOfTerms([1]), added] }));
    assert.equal(node.core.configuration.voters.length, 4);
    assert.equal(node.core.status().configurationIndex, 2);
    node.receive(3, appendEntries({ term: 2, prevLogIndex: 1, prevLogTerm: 1, terms: [2] }));
    assert.equal(node.core.configuration.voters.length, 3);
    assert.equal(node.core.status().configurationIndex, 0);
  });

  it("an uncommitted configuration is still in effect after a restart (bug: configuration applied late)", () => {
    const node = loneNode({ currentTerm: 1 });
    const alone = { term: 1, payload: "alone", configuration: configurationOf([1]) };
    node.receive(2, appendEntries({ slice: [alone] }));
    assert.equal(node.core.commitIndex, 0);
    node.crash();
    node.restart();
    node.fire("election");
    assert.equal(node.core.isLeader, true, "it is the only voter");
  });

  it("throws if it detects two leaders in one term", () => {
    const follower = loneNode();
    follower.receive(2, appendEntries());
    assert.throws(() => follower.receive(3, appendEntries()), /two leaders in term 1: 2 and 3/);
    const leader = loneLeader();
    assert.throws(() => leader.receive(2, appendEntries()), /two leaders in term 1: 1 and 2/);
  });

  it("persists a new term before the entries of that term (bug: log written before the term)", () => {
    const node = loneNode();
    node.step({ type: "message", from: 2, message: appendEntries({ term: 4, terms: [4] }) });
    node.crash({ point: "hardState" });
    const { currentTerm, votedFor, entries } = node.storage;
    assert.deepEqual([currentTerm, votedFor, entries], [4, 0, []]);
    node.restart();
    node.step({ type: "message", from: 2, message: appendEntries({ term: 5, terms: [4] }) });
    node.crash({ point: "logChanges", changesKept: 1 });
    assert.equal(node.storage.currentTerm, 5);
    assert.equal(node.storage.entries.length, 1);
  });

  it("the leader resends unsynced entries that a follower lost in a crash", () => {
    const cluster = electedCluster({ nodes: 3, syncsAtOnce: false });
    cluster.propose(1, "a", "b", "c");
    cluster.deliver();
    cluster.crash(2, { changesKept: 1 });
    cluster.restart(2);
    assert.equal(cluster.node(2).core.lastIndex, 2);
    cluster.stabilize();
    cluster.heartbeat(1);
    assert.deepEqual(cluster.node(2).log, cluster.node(1).log);
  });
});
