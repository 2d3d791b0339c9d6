/** Tests two clusters with the same name: the alarm, which nodes stop, and retiring one side. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  findMembersToRetire,
  retireMembers,
} from "../../../../src/client/administration/retire_cluster.ts";
import { DeniedError } from "../../../../src/base/errors.ts";
import { SEED_PROBE_MS } from "../../../../src/base/limits.ts";
import { RemovedError } from "../../../../src/server/node/cluster/removed_error.ts";
import { recoverDirectory } from "../../../../src/server/repair/recover_directory.ts";
import { restoreDirectory } from "../../../../src/server/repair/restore_directory.ts";
import { addressOf, MembershipWorld } from "./membership_world.ts";

const SHOP = { clusterName: "shop" };
const EXISTING = { ...SHOP, formation: { kind: "existing" } } as const;

function forksOf(world: MembershipWorld, id: number): readonly string[] {
  return world.node(id).raft?.status().forkedClusterIds ?? [];
}

/** Machines 1 and 2 run a cluster restored from node 1. Then the original node 3 returns. */
async function forkedByRestore(
  { isAutomatic, witness = false }: { readonly isAutomatic: boolean; readonly witness?: boolean },
): Promise<MembershipWorld> {
  const world = await MembershipWorld.grown("restored", 2, SHOP);
  world.start(3, { ...SHOP, witness });
  await world.until(() =>
    world.node(3).raft?.status().members.some((one) => one.id === 3 && one.voter) === true
  );
  await world.works([1, 2]);
  await world.settle(world.node(1).raft!.triggerSnapshot());
  for (const id of [1, 2, 3]) world.kill(id);
  const { machine } = world.node(1);
  const file = `/data/snapshots/${machine.disk.list("/data/snapshots")[0]}`;
  const options = { ...SHOP, file, path: "/new", nodeId: 1, isAutomatic };
  await world.settle(restoreDirectory(machine.boot(), options));
  world.start(1, { ...EXISTING, dataPath: "/new", isForeign: true });
  world.start(2, { ...SHOP, dataPath: "/new", isForeign: true });
  await world.settled([1, 2]);
  world.start(3, { ...EXISTING, witness });
  return world;
}

describe("nodes of the original cluster that still run after a restore or recovery", () => {
  it("keep running after an automatic restore, and both the original and the restored cluster raise the fork alarm", async () => {
    const world = await forkedByRestore({ isAutomatic: true });
    await world.pass(30_000);
    assert.equal(world.node(3).ended, null);
    assert.deepEqual(forksOf(world, 3), [world.node(1).raft!.clusterId]);
    assert.deepEqual(forksOf(world, 1), [world.node(3).raft!.clusterId]);
    const alarmOf = (id: number): string => world.node(id).raft!.status().notes[0]!;
    assert.deepEqual(
      [1, 2, 3].map((id) => alarmOf(id).match(/\w+(?= side was recovered)/g)),
      [["This"], ["This"], ["other"]],
    );
  });

  it("stop if an operator restored the cluster manually from a backup", async () => {
    const world = await forkedByRestore({ isAutomatic: false });
    await world.until(() => world.node(3).ended?.error instanceof DeniedError);
  });

  it("stop if the node is a witness whose servers are all in the restored cluster", async () => {
    const world = await forkedByRestore({ isAutomatic: true, witness: true });
    await world.until(() => world.node(3).ended?.error instanceof RemovedError);
  });

  it("stop if the node is a learner that was running during a recovery", async () => {
    const world = await MembershipWorld.grown("learner", 2, SHOP);
    world.start(3, {
      ...SHOP,
      formation: { kind: "join", endpoints: [addressOf(1)], learner: true },
    });
    await world.settled([1, 2], [3]);
    for (const id of [1, 2]) world.kill(id);
    const options = { path: "/data", nodeId: 1, confirm: "shop" };
    await world.settle(recoverDirectory(world.node(1).machine.boot(), options));
    world.start(1, { ...EXISTING, isForeign: true });
    await world.until(() => world.node(3).ended?.error instanceof DeniedError);
  });
});

describe("retireMembers", () => {
  it("permanently stops one side of a fork, even if that side has no quorum, and leaves the other side running", async () => {
    const world = await forkedByRestore({ isAutomatic: true });
    await world.until(() => forksOf(world, 1).length > 0);
    const runtime = world.world.addMachine("operator").boot();
    const target = { ...SHOP, clusterId: forksOf(world, 1)[0]!, timeoutMs: 1_000 };
    const members = await world.settle(
      findMembersToRetire(runtime, { ...target, endpoints: [addressOf(3)] }),
    );
    const results = await world.settle(retireMembers(runtime, { ...target, members }));
    assert.deepEqual(results.map(({ error }) => error?.code), ["denied", "denied", undefined]);
    assert.deepEqual(results.map(({ isReplaced }) => isReplaced), [false, false, undefined]);
    await world.until(() => world.node(3).ended?.error instanceof DeniedError);
    await world.until(() => forksOf(world, 1).length === 0);
    await world.works([1, 2]);
    world.start(3, EXISTING);
    await world.until(() => world.node(3).ended?.error instanceof DeniedError);
    assert.equal(world.node(3).raft, null);
  });
});

describe("ForkWatch", () => {
  it("keeps the alarm about a forked cluster raised after one failed probe of the other cluster, and clears it if probes keep failing", async () => {
    const world = await forkedByRestore({ isAutomatic: true });
    await world.until(() => forksOf(world, 1).length > 0);
    world.kill(3);
    await world.pass(SEED_PROBE_MS * 1.5);
    assert.equal(forksOf(world, 1).length, 1);
    await world.until(() => forksOf(world, 1).length === 0);
  });

  it("reports the last write of each cluster in a fork, and marks a write that was only replayed from the log", async () => {
    const world = await forkedByRestore({ isAutomatic: true });
    await world.works([1, 2]);
    const { lastWrite, commitIndex } = world.node(1).raft!.status();
    assert.deepEqual([lastWrite?.index, lastWrite?.isReplayed], [commitIndex, false]);
    await world.until(() => forksOf(world, 3).length > 0);
    await world.pass(2 * SEED_PROBE_MS);
    assert.ok(world.node(3).raft!.status().notes.some((note) => note.includes(`${commitIndex}`)));
    assert.equal(world.node(3).raft!.status().noteCodes?.[0], "forked_cluster");
    world.start(2, { ...EXISTING, dataPath: "/new", isForeign: true });
    await world.until(() => world.node(2).raft?.status().lastWrite?.index === commitIndex);
    assert.equal(world.node(2).raft!.status().lastWrite?.isReplayed, true);
  });

  it("raises the alarm on both sides of a fork, and clears it when one side is gone", async () => {
    const world = await MembershipWorld.grown("fork", 3, { clusterName: "shop" });
    for (const id of [1, 2]) world.kill(id);
    const formation = { kind: "bootstrap" } as const;
    world.start(3, { formation, dataPath: "/other", clusterName: "shop", isForeign: true });
    world.start(8, {
      formation: { kind: "join", endpoints: ["node-3:7238"], learner: true },
      clusterName: "shop",
      isForeign: true,
    });
    await world.until(() => world.node(3).raft?.status().members.length === 2);
    for (const id of [1, 2]) world.start(id, { clusterName: "shop" });
    await world.until(() => forksOf(world, 1).length > 0 && forksOf(world, 3).length > 0);
    assert.deepEqual(forksOf(world, 1), [world.node(3).raft!.clusterId]);
    assert.deepEqual(forksOf(world, 3), [world.node(1).raft!.clusterId]);
    world.kill(3);
    world.kill(8);
    await world.until(() => forksOf(world, 1).length === 0);
  });
});
