import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UNCOMMITTED_BYTES_MAX } from "../../../src/base/limits.ts";
import { EntryKind } from "../../../src/base/types.ts";
import { proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { acknowledgeAll, loneLeader, loneNode } from "../../kit/core_lone_node.ts";
import { appendEntries, vote } from "../../kit/core_messages.ts";

function bytesOf(bytes: number) {
  return { type: "propose", kind: EntryKind.command, count: 1, bytes, source: ["a"] } as const;
}

describe("proposal", () => {
  it("appends a batch at the end of the leader's log, in its term", () => {
    const node = loneLeader({ terms: [1] });
    node.run(proposalInput(["a", "b"]));
    assert.deepEqual(node.log.slice(2), [{ term: 2, payload: "a" }, { term: 2, payload: "b" }]);
  });

  it("is rejected by a non-leader without appending anything", () => {
    const node = loneNode();
    const source = ["a"];
    const propose = { ...bytesOf(1), source };
    node.run(propose);
    node.fire("election");
    node.run(propose);
    node.receive(2, vote({ preVote: true }));
    node.run(propose);
    node.receive(3, appendEntries());
    node.run(propose);
    assert.deepEqual(node.refusals, Array(4).fill({ source, reason: "not_leader" }));
    assert.equal(node.refusals[0]!.source, source, "the same source is returned");
    assert.deepEqual(node.log, []);
  });

  it("is rejected while the uncommitted bytes would exceed the limit (bug: unbounded queue)", () => {
    const node = loneLeader();
    node.run(bytesOf(UNCOMMITTED_BYTES_MAX - 1));
    node.run(bytesOf(2));
    assert.deepEqual(node.refusals.map(({ reason }) => reason), ["overloaded"]);
    assert.equal(node.core.lastIndex, 2);
    acknowledgeAll(node, [2]);
    node.run(bytesOf(2));
    assert.equal(node.core.lastIndex, 3);
  });

  it("accepts a batch larger than the limit on uncommitted bytes if no other proposal is uncommitted (bug: unbounded queue)", () => {
    const node = loneLeader();
    node.run(bytesOf(2 * UNCOMMITTED_BYTES_MAX));
    assert.equal(node.core.lastIndex, 2);
    node.run(bytesOf(1));
    assert.equal(node.refusals.length, 1);
  });

  it("resets the count of uncommitted bytes when a leader is re-elected (bug: unbounded replication)", () => {
    const node = loneLeader({ voters: [1] });
    const other = loneLeader();
    other.run(bytesOf(UNCOMMITTED_BYTES_MAX));
    other.receive(2, vote({ term: 5, voteGranted: false }));
    other.fire("election");
    other.receive(2, vote({ term: 6, preVote: true }));
    other.receive(2, vote({ term: 6 }));
    other.run(bytesOf(UNCOMMITTED_BYTES_MAX));
    assert.deepEqual([node.refusals, other.refusals], [[], []]);
  });

  it("an empty command is an entry like any other (bug: crash on an empty command)", () => {
    const node = loneLeader({ voters: [1] });
    node.run({ ...bytesOf(0), source: [""] });
    assert.equal(node.core.commitIndex, 2);
    assert.equal(node.appliedIndex, 2);
    assert.deepEqual(node.log[1], { term: 1, payload: "" });
  });

  it("throws for an empty batch", () => {
    assert.throws(() => loneLeader().run(proposalInput([])), /cannot propose 0/);
  });

  it("reports lost leadership immediately, with the new term and no leader (bug: proposals left pending)", () => {
    const node = loneLeader();
    node.run(proposalInput(["a"]));
    node.core.step({ type: "message", from: 2, message: vote({ term: 4, voteGranted: false }) });
    const { softState } = node.core.takeEffects();
    assert.deepEqual(softState, { role: "follower", term: 4, leaderId: null });
  });
});
