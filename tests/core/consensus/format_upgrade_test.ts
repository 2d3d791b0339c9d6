/** Tests the upgrade to the floor. format_switch_test.ts tests the later formats on whole nodes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FORMAT_FLOOR, FORMAT_MAX, FORMAT_MIN } from "../../../src/base/types.ts";
import { Consensus } from "../../../src/core/consensus/consensus.ts";
import { memberChange, proposalInput } from "../../../src/tools/simulator/cores/cluster.ts";
import { configurationOf } from "../../../src/tools/simulator/cores/log.ts";
import { acknowledgeAll, lead, loneNode } from "../../kit/core_lone_node.ts";

function nodeInFirstFormat() {
  const configuration = { ...configurationOf([1, 2, 3]), format: FORMAT_MIN };
  return loneNode({ configuration, formatMax: FORMAT_MAX, formatFloor: FORMAT_FLOOR });
}

describe("a leader below the floor", () => {
  it("upgrades with its first entry, although no member has declared its formats", () => {
    const node = nodeInFirstFormat();
    lead(node);
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [FORMAT_FLOOR, 1]);
  });

  it("refuses commands and changes until its disk has space for the upgrade", () => {
    const node = nodeInFirstFormat();
    node.run({ type: "storageRoom", isFull: true });
    lead(node);
    acknowledgeAll(node, [2, 3]);
    node.run(proposalInput(["a"]));
    const changes = [memberChange({ action: "demote", id: 3 })];
    node.run({ type: "changeMembership", changes, force: true, source: {} });
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [FORMAT_MIN, 1]);
    const [outcome] = node.changes;
    assert.equal(outcome?.type === "refused" && outcome.refusal.cause.code, "needs_format");
    node.run({ type: "storageRoom", isFull: false });
    node.run(proposalInput(["a"]));
    assert.equal(node.core.lastIndex, 1);
    node.fire("quorum");
    node.run(proposalInput(["a"]));
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [FORMAT_FLOOR, 3]);
  });

  it("does not upgrade in the replay of a recording from before the floor existed", () => {
    const node = nodeInFirstFormat();
    node.run({ type: "storageRoom", isFull: true });
    lead(node);
    acknowledgeAll(node, [2, 3]);
    const recorded = structuredClone(node.core.checkpoint());
    Reflect.deleteProperty(recorded.fields, "formatFloor");
    const core = Consensus.resume(recorded);
    core.step({ type: "storageRoom", isFull: false });
    core.step({ type: "timer", timer: "quorum" });
    assert.equal(core.configuration.format, FORMAT_MIN);
  });
});

describe("a typed leader below the floor", () => {
  function typedLeader() {
    const configuration = { ...configurationOf([1, 2, 3]), format: FORMAT_MIN };
    const formats = { formatMax: FORMAT_MAX, formatFloor: FORMAT_FLOOR };
    const node = loneNode({ configuration, ...formats, awaitsEqualStates: true });
    lead(node);
    acknowledgeAll(node, [2, 3]);
    return node;
  }

  it("serves in format 13, and upgrades as soon as the states are equal", () => {
    const node = typedLeader();
    node.run(proposalInput(["a"]));
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [13, 2]);
    node.run({ type: "statesCompared", areEqual: true });
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [FORMAT_FLOOR, 3]);
  });

  it("accepts commands while a membership change delays the upgrade", () => {
    const node = typedLeader();
    const changes = [memberChange({ action: "demote", id: 3 })];
    node.run({ type: "changeMembership", changes, force: true, source: {} });
    node.run({ type: "statesCompared", areEqual: true });
    node.run(proposalInput(["a"]));
    assert.deepEqual([node.core.configuration.format, node.core.lastIndex], [13, 3]);
  });
});
