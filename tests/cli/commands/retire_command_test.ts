/** Runs `raft recover retire` against full nodes in simulated time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { retireCommand } from "../../../src/client/administration/fork_advice.ts";
import {
  mayReplacedFormQuorum,
  type SideMember,
} from "../../../src/client/administration/retire_cluster.ts";
import { restoreDirectory } from "../../../src/server/repair/restore_directory.ts";
import { addressOf, MembershipWorld } from "../../server/node/cluster/membership_world.ts";
import { LineWorld } from "../line_world.ts";
import { loadedCatalogue } from "../loaded_catalogue.ts";
import { runLine } from "../run_line.ts";

/**
 * Retires a cluster of three voters through node 1. Before that, each machine in `restores` has
 * restored a snapshot, under the given node id.
 */
async function retireAfter(restores: readonly { machine: number; nodeId: number }[]) {
  const clusterName = "shop";
  const world = await MembershipWorld.grown("retire", 3, { clusterName });
  await world.works([1, 2, 3]);
  const { clusterId } = world.node(1).raft!;
  for (const id of [2, 3]) await world.settle(world.node(id).raft!.triggerSnapshot());
  for (const { machine: id, nodeId } of restores) {
    const { machine } = world.node(id);
    world.kill(id);
    // An old node without a leader would stop by itself if it reached a successor.
    world.world.network.cut({ from: [machine.name], to: ["node-1", "node-2"], bothWays: true });
    const file = `/data/snapshots/${machine.disk.list("/data/snapshots")[0]}`;
    await world.settle(
      restoreDirectory(machine.boot(), { clusterName, file, path: "/new", nodeId }),
    );
    const formation = { kind: "existing" } as const;
    world.start(id, { clusterName, nodeId, formation, dataPath: "/new", isForeign: true });
    await world.until(() => world.node(id).raft?.isLeader === true);
  }
  const runtime = world.world.addMachine("operator").boot();
  const line = `recover retire ${clusterId} --confirm shop -e ${addressOf(1)} --json`;
  const running = runLine(line, { runtime, catalogue: loadedCatalogue });
  const { exit, output } = await world.settle(running);
  const { retired, successorId } = JSON.parse(output).members[2];
  assert.deepEqual([retired, world.node(3).ended], [false, null]);
  return { exit, namesSuccessor: successorId === world.node(3).raft!.clusterId };
}

describe("raft recover retire", () => {
  it("requires the cluster id and a confirmation, and reports a member that is down", async () => {
    const world = await LineWorld.withLeader(1);
    const { clusterId } = world.cluster.leader!.running!.raft;
    const other = "0".repeat(32);
    assert.equal((await world.run("recover retire shop")).exit, 2);
    assert.equal((await world.run(`recover retire ${other} --confirm ${other}`)).exit, 8);
    const unconfirmed = await world.run(`recover retire ${clusterId} --cluster default --json`);
    assert.equal(unconfirmed.exit, 10);
    assert.match(JSON.parse(unconfirmed.errors).error.fix[0], / -e \S+ --cluster default$/);
    assert.equal((await world.run(`recover retire ${clusterId} --confirm ${other}`)).exit, 10);
    assert.equal((await world.run("health")).exit, 0);
    world.cluster.crash(world.node(3), "kill");
    const printed = retireCommand({ clusterId, addresses: world.endpoints.slice(0, 1) });
    const { ended } = world.start([...printed.split(" ").slice(1), "-o", "json"]);
    // Run the scheduler directly, because the simulated cluster treats any node exit as a defect.
    const { scheduler } = world.world;
    await scheduler.run({ untilMs: scheduler.nowMs + 10_000 });
    const { exit, output } = await ended;
    const { members } = JSON.parse(output) as { members: { retired: boolean }[] };
    assert.deepEqual([exit, members.map(({ retired }) => retired)], [5, [true, true, false]]);
  });
});

describe("raft recover retire after a restore", () => {
  it("succeeds if a minority of the voters was replaced", async () => {
    const result = await retireAfter([{ machine: 3, nodeId: 3 }]);
    assert.deepEqual(result, { exit: 0, namesSuccessor: true });
  });

  it("fails if a majority was replaced, because its old directories could still commit", async () => {
    const result = await retireAfter([{ machine: 2, nodeId: 2 }, { machine: 3, nodeId: 3 }]);
    assert.deepEqual(result, { exit: 5, namesSuccessor: true });
  });

  it("fails if the successor at a member's address has another node id", async () => {
    const result = await retireAfter([{ machine: 3, nodeId: 9 }]);
    assert.deepEqual(result, { exit: 5, namesSuccessor: false });
  });

  it("accepts half of the voters, unless the voters are changing", () => {
    const members = [{ id: 1, voter: true }, { id: 2, voter: true }, { id: 3, voter: false }];
    const verdicts = [{}, { joint: true }, { outgoingVoters: [2] }].map((change) => {
      const status = { members, ...change } as unknown as SideMember["status"];
      return mayReplacedFormQuorum(
        members.map(({ id }) => ({ id, address: "", status, isReplaced: id > 1 })),
      );
    });
    assert.deepEqual(verdicts, [false, true, true]);
  });
});
