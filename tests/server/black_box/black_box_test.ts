/** Tests the flight recorder of full nodes on virtual time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { unpack } from "../../../src/server/black_box/packing.ts";
import { decodeStored, parseSections } from "../../../src/tools/incident/runs.ts";
import { BLACK_BOX_BYTES_MIN } from "../../../src/base/limits.ts";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { encodeKvCommand } from "../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { put } from "../../stores/key_value/watched_replica.ts";

const PATH = "data/black_box";
const COMMAND = encodeKvCommand(put("key", "value"));

/** Starts a single-node cluster that has applied one command. */
async function loneWorld() {
  const world = new ClusterWorld(1, { nodeCount: 1, blackBoxBytes: BLACK_BOX_BYTES_MIN });
  await world.propose(COMMAND);
  await world.pass(2_000);
  return { world, node: world.node(1) };
}

/** Returns the records in the node's flight recorder file. */
function savedBy({ machine }: SimulatedNode) {
  return parseSections(machine.disk.content(PATH)!).flatMap(({ content }) => [...unpack(content)])
    .flatMap(({ records }) => records.map(decodeStored));
}

const failsBox = ({ path }: { path: string }) =>
  path.endsWith("black_box") ? new FileError("EIO", path, "Cannot use it") : "ok";

const savedIndex = (node: SimulatedNode) =>
  savedBy(node).findLast((one) => one.type === "effects")?.commitIndex;

describe("BlackBox", () => {
  it("has the last committed command on disk after the process is killed, and appends to the same recording after a restart", async () => {
    const { world, node } = await loneWorld();
    await world.propose(COMMAND);
    await world.pass(400);
    const { commitIndex } = node.running!.status();
    world.cluster.crash(node, "kill");
    assert.equal(savedIndex(node), commitIndex);
    world.cluster.start(node);
    await world.propose(COMMAND);
    await world.settle(node.running!.stop());
    const marks = savedBy(node).flatMap((one) =>
      one.type === "begin" ? ["begin"] : one.type === "event" ? [one.event] : []
    ).filter((mark) => mark === "begin" || mark === "stopped");
    assert.deepEqual(marks, ["begin", "begin", "stopped"]);
  });

  it("syncs a role change soon enough to survive a power loss", async () => {
    const { world, node } = await loneWorld();
    world.cluster.crash(node, "power_loss");
    assert.ok(savedBy(node).some((one) => one.type === "role" && one.role === "leader"));
  });

  it("stops writing to its file while the node is idle, and writes the pending records after the next command", async () => {
    const { world, node } = await loneWorld();
    await world.pass(61_000);
    const whenIdle = node.machine.disk.content(PATH)!.slice();
    await world.pass(40_000);
    assert.deepEqual(node.machine.disk.content(PATH), whenIdle);
    await world.propose(COMMAND);
    await world.pass(400);
    assert.equal(savedIndex(node), node.running!.status().commitIndex);
    const sections = parseSections(node.machine.disk.content(PATH)!);
    assert.deepEqual(sections.map(({ isFollowed }) => isFollowed), [true, true, false]);
  });

  it("keeps the node running if writes fail, and saves the records later", async () => {
    const { world, node } = await loneWorld();
    const { faults } = node.machine.disk;
    const before = savedIndex(node);
    faults.onCall = failsBox;
    await world.propose(COMMAND);
    await world.pass(1_000);
    assert.equal(savedIndex(node), before);
    faults.onCall = null;
    await world.pass(1_000);
    assert.equal(savedIndex(node), node.running!.status().commitIndex);
  });

  it("lets the node start if the file cannot be opened", async () => {
    const { world, node } = await loneWorld();
    world.cluster.crash(node, "kill");
    const before = savedIndex(node);
    node.machine.disk.faults.onCall = failsBox;
    world.cluster.start(node);
    await world.propose(COMMAND);
    assert.equal(savedIndex(node), before);
  });

  it("does not delay shutdown if the disk hangs", async () => {
    const { world, node } = await loneWorld();
    const { scheduler } = world.world;
    node.machine.disk.faults.syncLatency = {
      minMs: 60_000,
      typicalMs: 60_000,
      tailChance: 0,
      tailMs: 0,
    };
    const startMs = scheduler.nowMs;
    await world.settle(node.running!.stop());
    assert.ok(scheduler.nowMs - startMs < 300, `${scheduler.nowMs - startMs} ms`);
  });

  it("records a jump of the wall clock", async () => {
    const { world, node } = await loneWorld();
    node.machine.clock.stepWall(-3_600_000);
    await world.pass(1_000);
    const jumps = savedBy(node).flatMap((one) => one.type === "clock" ? [one.jumpMs] : []);
    assert.deepEqual(jumps.map((ms) => Math.round(ms / 1_000)), [-3_600]);
  });

  it("records the error that stopped the node, but no file path", async () => {
    const { world, node } = await loneWorld();
    node.machine.disk.failNextSync();
    await world.outcomeOf(node.running!.raft.propose(COMMAND));
    await world.until(() => !node.up, { what: "the node ends" });
    const stopped = { type: "event", event: "stopped", code: "storage_failed", systemCode: "EIO" };
    assert.deepEqual(savedBy(node).at(-1), stopped);
  });
});
