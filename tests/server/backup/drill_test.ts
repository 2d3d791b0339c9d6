/** Tests second installations that have the backups of a running cluster, in simulated time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isDrillId } from "../../../src/base/drill_id.ts";
import { nodeAddress } from "../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "./backup_world.ts";

const BACKUP = `--heartbeat 500ms --election-timeout 2s --backup ${SHARE}`;
const DRILL = `${BACKUP} --backup-every 2s --cluster drill --restore-from shop`;

/** Node 1 is the running original cluster. Its backup misses the last write. */
async function original(seed: number): Promise<BackupWorld> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, `--bootstrap ${BACKUP} --cluster shop`);
  await world.nextBackup();
  await world.document("put key saved");
  await world.document(`backup run ${SHARE}`);
  await world.document("put key later");
  return world;
}

async function exitOf(world: BackupWorld, id: number, flags: string): Promise<number> {
  return (await world.outcome(world.startNode(id, flags))).exit;
}

describe("a node with the backups of a running cluster", () => {
  it("refuses to start if it is not a member, and advises a drill", async () => {
    const world = await original(1);
    for (const flags of ["--restore latest", "--restore latest --restore-after 0s", "--new", ""]) {
      const started = world.startNode(2, `--bootstrap ${BACKUP} --cluster shop ${flags}`.trim());
      const { exit, errors } = await world.outcome(started);
      assert.deepEqual([exit, /--restore-from/.test(errors), /join/.test(errors)], [
        10,
        true,
        false,
      ]);
    }
  });

  it("refuses to start even if it finds the running leader only through a recorded witness", async () => {
    const world = await original(2);
    world.startNode(3, `--join ${nodeAddress(1)} --cluster shop`);
    await world.document("wait healthy --voters 2 --timeout 20s");
    world.startNode(4, `--join ${nodeAddress(1)} --cluster shop --witness`);
    await world.document("wait healthy --voters 3 --timeout 20s");
    await world.document(`backup run ${SHARE}`);
    // Both servers move, and no longer update the record.
    for (const id of [1, 3]) {
      world.stopNode(id);
      const machine = world.world.addMachine(`moved-${id}`);
      machine.disk.copyFrom(world.machineOf(id).disk);
      world.start(`start --id ${id} --listen moved-${id}:7238 --insecure`, machine);
      await world.pass(10_000);
    }
    const flags = `--bootstrap ${BACKUP} --cluster shop --restore latest --restore-after 0s`;
    assert.equal(await exitOf(world, 2, flags), 10);
  });
});

describe("raft start --restore-from", () => {
  it("restores under another name, and leaves the original and its backups alone", async () => {
    const world = await original(3);
    const before = world.names;
    const contacts: string[] = [];
    world.world.network.onConnect = (from, to) => {
      if (from.startsWith("node-") && from !== to && to === "node-1") contacts.push(from);
    };
    // The other two starts lack the setting, and still belong to the drill.
    world.startNode(2, `--bootstrap ${DRILL} --restore latest --new`);
    world.startNode(3, `--join ${nodeAddress(2)} ${BACKUP} --backup-every 2s --cluster drill`);
    world.endpoints = [2, 3].map(nodeAddress);
    await world.document("wait healthy --voters 2 --timeout 20s");
    world.stopNode(2);
    world.startNode(2, `${BACKUP} --backup-every 2s`);
    world.endpoints = [2, 3].map(nodeAddress);
    await world.pass(20_000);
    await world.document("health");
    const { clusterId } = await world.document("status");
    assert.ok(isDrillId(clusterId));
    assert.equal((await world.document("get key")).value, "saved");
    assert.deepEqual([contacts, world.names], [[], before]);
    await world.document(`health -e ${nodeAddress(1)}`);
  });

  it("rejects the original's name, a missing backup, and the data of a real cluster", async () => {
    const world = await original(4);
    const start = `--bootstrap ${BACKUP} --restore-from`;
    assert.equal(await exitOf(world, 2, `${start} shop`), 2);
    assert.equal(await exitOf(world, 2, `${start} shop --cluster shop`), 2);
    assert.equal(await exitOf(world, 2, "--bootstrap --restore-from shop --cluster drill"), 2);
    assert.equal(await exitOf(world, 2, `${start} typo --cluster drill --new`), 3);
    world.stopNode(1);
    assert.equal(await exitOf(world, 1, `${start} other --cluster shop`), 10);
  });
});
