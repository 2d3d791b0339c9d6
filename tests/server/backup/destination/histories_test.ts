/** Tests several clusters that share a name and a backup destination. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { backupFileName } from "../../../../src/server/backup/destination/backup_names.ts";
import {
  type DestinationScan,
  scanDestination,
} from "../../../../src/server/backup/restore/destination_survey.ts";
import { FolderDestination } from "../../../../src/server/backup/destination/folder_destination.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { nodeAddress } from "../../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";

const TIMING = "--heartbeat 1s --election-timeout 3s";
const BACKUP = `${TIMING} --backup ${SHARE}`;
const AUTOMATIC = `--bootstrap ${BACKUP} --restore latest --new --restore-after 1s`;

function survey(world: BackupWorld): Promise<DestinationScan> {
  const runtime = world.store.runtime!;
  const visit = new FolderDestination(runtime, SHARE).open(new AbortController().signal);
  return world.settle(scanDestination(visit, { clusterName: "raft", runtime }));
}

/** The id of the cluster with the latest backup, or the reason why there is none. */
async function latestId(world: BackupWorld): Promise<string> {
  const { latest } = await survey(world);
  return latest.kind === "backup" ? latest.backup.clusterId : latest.kind;
}

/** Starts a cluster of one node, and returns its id once it has a backup. */
async function begin(world: BackupWorld, id: number, flags = AUTOMATIC): Promise<string> {
  world.startNode(id, flags);
  await world.nextBackup();
  return world.backups.at(-1)!.clusterId;
}

/** Like `begin`, then kills the node. */
async function backUpAndStop(world: BackupWorld, id: number, flags = AUTOMATIC): Promise<string> {
  const clusterId = await begin(world, id, flags);
  world.stopAll();
  return clusterId;
}

async function isHealthy(world: BackupWorld, id: number): Promise<boolean> {
  return (await world.run(`health -e ${nodeAddress(id)}`)).exit === 0;
}

function damage(world: BackupWorld, suffix: string): void {
  for (const name of world.names.filter((one) => one.endsWith(suffix))) {
    world.store.disk.corrupt({ path: `${SHARE}/${name}`, offset: 40, mask: 1 });
  }
}

async function removeAll(world: BackupWorld, suffix: string): Promise<void> {
  for (const name of world.names.filter((one) => one.endsWith(suffix))) {
    await world.settle(world.storeFiles.remove(`${SHARE}/${name}`));
  }
}

/** Loses a cluster, then starts node 2 as an empty cluster while the share is unmounted. */
async function loseCluster(seed: number): Promise<[BackupWorld, real: string, empty: string]> {
  const world = await BackupWorld.create(seed);
  const real = await backUpAndStop(world, 1);
  const mount = await world.unmount();
  const empty = await begin(world, 2);
  await mount();
  return [world, real, empty];
}

describe("the membership records at a backup destination", () => {
  it("are updated after a membership change, without waiting for a backup", async () => {
    const world = await BackupWorld.create(1);
    await begin(world, 1);
    world.startNode(2, `${BACKUP} --join ${nodeAddress(1)}`);
    await world.document("wait healthy --voters 2 --timeout 20s");
    await world.pass(1_000);
    const { clusters, backups } = await survey(world);
    assert.deepEqual(clusters[0]!.members.map(({ id }) => id), [1, 2]);
    assert.equal(backups.length, 1);
    assert.equal(world.names.filter((name) => name.endsWith(".members")).length, 1);
  });

  it("do not prevent a restore if they are damaged", async () => {
    const world = await BackupWorld.create(2);
    await backUpAndStop(world, 1);
    const restored = await backUpAndStop(world, 2);
    damage(
      world,
      world.names.find((name) => name.endsWith(".members") && name.includes(restored))!,
    );
    assert.equal(await latestId(world), restored);
    assert.deepEqual((await survey(world)).clusters.map((one) => one.members.length), [1, 1]);
  });
});

describe("backups of several clusters with the same name at one destination", () => {
  it("raise no alarm, and the newest counts as the latest backup, if each cluster was restored from the previous one", async () => {
    const world = await BackupWorld.create(3);
    for (const id of [1, 2, 3]) {
      assert.equal(await begin(world, id), await latestId(world));
      await world.pass(11_000);
      assert.ok(await isHealthy(world, id));
      world.stopAll();
    }
  });

  it("do not count an accidentally empty cluster as the latest until the original is retired", async () => {
    const [world, real, empty] = await loseCluster(4);
    await world.pass(11_000);
    assert.equal(await isHealthy(world, 2), false);
    await world.document(`backup run ${SHARE} --keep 1s`);
    const { backups } = await world.document(`backup ls ${SHARE}`);
    assert.deepEqual([backups[0].latest, backups[1].history], [true, "held"]);
    assert.equal(await latestId(world), real);
    await world.document(`backup retire ${SHARE} ${real}`);
    await world.pass(11_000);
    assert.ok(await isHealthy(world, 2));
    assert.deepEqual([await latestId(world), world.backups.length], [empty, 2]);
  });

  it("raise the alarm for conflicting histories even if the share is mounted read-only", async () => {
    const [world] = await loseCluster(12);
    world.store.disk.faults.onCall = ({ kind, path }) =>
      kind === "open" && path.endsWith(".partial")
        ? new FileError("EACCES", path, "It is refused")
        : "ok";
    await world.pass(11_000);
    assert.equal(await isHealthy(world, 2), false);
  });

  it("restore the cluster with data instead of a later empty one, even if records are damaged", async () => {
    const [world, real] = await loseCluster(5);
    world.stopAll();
    await backUpAndStop(world, 2);
    assert.equal(await latestId(world), real);
    damage(world, ".members");
    assert.equal(await latestId(world), real);
    assert.equal(await begin(world, 3), await latestId(world));
    assert.ok(await isHealthy(world, 3));
  });

  it("raise an alarm on both sides of a fork, and have no latest backup until one side is retired", async () => {
    const world = await BackupWorld.create(6);
    const old = await backUpAndStop(world, 1);
    const restored = await begin(world, 2);
    world.world.network.cut({ from: ["node-1"], to: ["node-2"] });
    world.startNode(1, AUTOMATIC);
    for (const _ of [1, 2]) {
      await world.pass(30_000);
      assert.deepEqual([await isHealthy(world, 1), await isHealthy(world, 2)], [false, false]);
    }
    world.stopNode(1);
    await world.pass(25_000);
    assert.equal(await isHealthy(world, 2), false);
    assert.equal(await latestId(world), "ambiguous");
    await world.document(`backup retire ${SHARE} ${old}`);
    assert.equal(await latestId(world), restored);
    await world.pass(3_000);
    assert.ok(await isHealthy(world, 2));
  });

  it("`raft backup retire` exits with code 3 and writes nothing if the destination has no backup with the given cluster id", async () => {
    const world = await BackupWorld.create(7);
    assert.equal((await world.run(`backup retire ${SHARE} ${"0".repeat(32)}`)).exit, 3);
    assert.deepEqual(world.names, []);
  });

  it("count the newest cluster's backup as the latest, even if that cluster wrote no membership records to the destination", async () => {
    const world = await BackupWorld.create(21);
    await backUpAndStop(world, 1);
    const second = await backUpAndStop(world, 2);
    for (const name of world.names.filter((one) => one.includes(second) && /members$/.test(one))) {
      await world.settle(world.storeFiles.remove(`${SHARE}/${name}`));
    }
    assert.equal(await latestId(world), second);
  });

  it("count the restored cluster's backup as the latest, even if that cluster was restored from an older cluster's backup", async () => {
    const world = await BackupWorld.create(22);
    await begin(world, 1);
    const file = `${SHARE}/${world.backups[0]!.file}`;
    world.stopAll();
    await backUpAndStop(world, 2);
    await world.document(`snapshot restore ${file} --data ${SHARE}-data --id 3`);
    const third = await begin(world, 3, `${BACKUP} --data ${SHARE}-data`);
    assert.equal(await latestId(world), third);
  });

  it("keep identifying the same cluster as the most recent one after an upgrade from a release that wrote no membership records", async () => {
    const world = await BackupWorld.create(8);
    await backUpAndStop(world, 1);
    const second = await backUpAndStop(world, 2, `--bootstrap ${BACKUP} --new`);
    await removeAll(world, ".members");
    assert.equal(await latestId(world), second);
    world.startNode(2, BACKUP);
    await world.pass(11_000);
    assert.ok(await isHealthy(world, 2));
    assert.equal(await latestId(world), second);
  });
});

describe("snapshots without a .verified file", () => {
  it("can be restored if they are intact, and are not deleted by later backup runs as if they were incomplete uploads", async () => {
    const world = await BackupWorld.create(9);
    await begin(world, 1);
    await world.document("put key saved");
    const { file } = await world.document(`backup run ${SHARE}`);
    await removeAll(world, ".verified");
    for (const _ of [1, 2, 3]) await world.document(`backup run ${SHARE} --keep 1d`);
    assert.ok(world.names.includes(file));
    world.stopAll();
    await removeAll(world, ".verified");
    await removeAll(world, ".members");
    await begin(world, 2);
    assert.equal((await world.document("get key")).value, "saved");
  });

  it("are reported as unusable, not chosen as the latest backup, if their content is damaged", async () => {
    const world = await BackupWorld.create(10);
    await backUpAndStop(world, 1);
    await removeAll(world, ".verified");
    damage(world, ".snapshot");
    assert.equal(await latestId(world), "unusable");
  });
});

describe("a retention period that is shorter than the backup interval", () => {
  it("deletes no backups, and causes an event and a warning", async () => {
    const world = await BackupWorld.create(11);
    await backUpAndStop(world, 1);
    const [first] = world.backups;
    for (let number = 2; number <= 40; number += 1) {
      const name = { ...first!, number, timeMs: first!.timeMs - (41 - number) * 86_400_000 };
      for (const kind of ["snapshot", "verified"] as const) {
        await world.settle(
          world.storeFiles.open(`${SHARE}/${backupFileName(name, kind)}`, "create"),
        );
      }
    }
    await begin(world, 1, `${BACKUP} --backup-every 24h --backup-keep 6m`);
    assert.match((await world.run("events -o json")).output, /backup_not_removed/);
    const { exit, errors } = await world.run(`backup run ${SHARE} --keep 6m`);
    assert.deepEqual([exit, errors !== "", world.backups.length], [0, true, 42]);
  });
});
