/** Tests that revisions, and therefore fencing tokens, keep increasing after a fork. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { nodeAddress } from "../../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "../../backup/backup_world.ts";

const PLAIN = "--bootstrap --heartbeat 1s --election-timeout 3s";
const AUTOMATIC = `${PLAIN} --backup ${SHARE} --restore latest --new --restore-after 1s`;

async function put(world: BackupWorld, id: number): Promise<number> {
  return (await world.document(`put key value -t 20s -e ${nodeAddress(id)}`)).revision;
}

/** Node 1 is down, and node 2 runs a cluster that was restored from it. */
async function restoredElsewhere(seed: number): Promise<BackupWorld> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, AUTOMATIC);
  await world.nextBackup();
  world.stopNode(1);
  world.startNode(2, AUTOMATIC);
  await world.nextBackup();
  return world;
}

describe("RevisionFloor", () => {
  it("raises the revision above that of a stopped fork after a restart, even without backups", async () => {
    const world = await restoredElsewhere(1);
    world.startNode(1, PLAIN);
    await world.pass(8_000);
    const token = await put(world, 2);
    assert.ok(await put(world, 1) < token, "a running fork raises no revision");
    world.stopAll();
    world.startNode(1, PLAIN);
    await world.document(`wait healthy -t 20s -e ${nodeAddress(1)}`);
    assert.ok(await put(world, 1) > token);
  });

  it("raises the revision above that of a retired fork, even if the two never ran at the same time", async () => {
    const world = await restoredElsewhere(2);
    const token = await put(world, 2);
    world.stopAll();
    await world.document(`backup retire ${SHARE} ${world.backups.at(-1)!.clusterId}`);
    world.startNode(1, AUTOMATIC);
    await world.document(`wait healthy -t 20s -e ${nodeAddress(1)}`);
    assert.ok(await put(world, 1) > token);
  });

  it("does not raise the revision for an unrelated cluster with the same name and lower revisions", async () => {
    const world = await BackupWorld.create(4);
    world.startNode(1, AUTOMATIC);
    await world.nextBackup();
    for (let count = 0; count < 10; count += 1) await put(world, 1);
    world.stopNode(1);
    world.startNode(2, `${PLAIN} --backup ${SHARE} --new`);
    await world.nextBackup();
    await put(world, 2);
    world.startNode(1, AUTOMATIC);
    await world.pass(8_000);
    world.stopNode(2);
    await world.document(`backup retire ${SHARE} ${world.backups.at(-1)!.clusterId}`);
    await world.pass(15_000);
    assert.ok(await put(world, 1) < 100);
  });

  it("does not raise the revision of a cluster that was started with --new", async () => {
    const world = await restoredElsewhere(3);
    world.stopAll();
    world.startNode(3, `${PLAIN} --backup ${SHARE} --new`);
    await world.pass(15_000);
    assert.ok(await put(world, 3) < 100);
  });
});
