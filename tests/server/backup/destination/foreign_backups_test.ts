/** Tests two clusters that derive the same id from the same peer list. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { nodeAddress } from "../../../cli/node_lines.ts";
import { BackupWorld, IDS, PEERS, SHARE } from "../backup_world.ts";

const TIMING = "--heartbeat 1s --election-timeout 3s";
const BACKUP = `${TIMING} --backup ${SHARE} --backup-every 5s --backup-keep 5s`;

/** Node 3 has no `--backup`, so the list determines the cluster id. */
async function startListed(
  world: BackupWorld,
  data: string,
  firstFlags = `${BACKUP} --restore latest --new`,
): Promise<string> {
  for (const id of IDS) {
    const flags = id === 3 ? TIMING : firstFlags;
    world.startNode(id, `${PEERS} ${flags} --data ${data}`);
  }
  await world.document("wait leader --timeout 25s");
  await world.document("transfer 1");
  return (await world.document("status")).clusterId;
}

/** Simulates a lost cluster and an empty one with its id. Returns the lost cluster's files. */
async function loseCluster(
  world: BackupWorld,
  whileUnmounted: () => Promise<void> = () => Promise.resolve(),
): Promise<string[]> {
  const realId = await startListed(world, "real");
  await world.document("put key saved");
  await world.document(`backup run ${SHARE}`);
  world.stopAll();
  const mount = await world.unmount();
  assert.equal(await startListed(world, "empty"), realId);
  await whileUnmounted();
  await mount();
  return world.names;
}

async function putMany(world: BackupWorld): Promise<void> {
  for (let count = 0; count < 20; count += 1) await world.document("incr count");
}

async function remove(world: BackupWorld, names: readonly string[]): Promise<void> {
  for (const name of names) await world.settle(world.storeFiles.remove(`${SHARE}/${name}`));
}

/** The backups are two seconds apart, so `--keep 3s` expires the oldest ones. */
async function takeFiveBackups(world: BackupWorld): Promise<void> {
  for (let count = 0; count < 5; count += 1) {
    await world.document(`backup run ${SHARE}`);
    await world.pass(2_000);
  }
}

function refuseNewFiles(world: BackupWorld): void {
  world.store.disk.faults.onCall = ({ kind, path }) =>
    kind === "open" && path.endsWith(".partial") ? new Error("No space") : "ok";
}

async function hasConflict(world: BackupWorld): Promise<boolean> {
  return (await world.run("events -o json")).output.includes('"backup_conflict"');
}

async function assertProtected(world: BackupWorld, names: readonly string[]): Promise<void> {
  await world.pass(15_000);
  assert.deepEqual(world.names, names);
  assert.equal((await world.run(`backup run ${SHARE} --keep 1s`)).exit, 8);
  assert.deepEqual(world.names, names);
  assert.ok(await hasConflict(world));
  assert.equal((await world.run("health")).exit, 4);
}

async function assertAccepted(world: BackupWorld): Promise<void> {
  await world.document(`backup run ${SHARE}`);
  await world.pass(6_000);
  await world.nextBackup();
  assert.equal(await hasConflict(world), false);
  await world.document("wait healthy --timeout 20s");
}

describe("an empty cluster that has the same id as a lost cluster", () => {
  it("leaves the backup destination unchanged, so the lost cluster's data can still be restored", async () => {
    const world = await BackupWorld.create(1);
    await assertProtected(world, await loseCluster(world, () => putMany(world)));
    world.stopAll();
    await world.startAll(`${BACKUP} --restore latest --data restored`);
    assert.equal((await world.document("get key")).value, "saved");
    await assertAccepted(world);
  });

  it("detects the id conflict and leaves the backups unchanged without .members files, even if a member had been removed", async () => {
    const world = await BackupWorld.create(2);
    await loseCluster(world, async () => {
      await putMany(world);
      await world.document("member remove 3 --yes --force");
      world.stopAll();
    });
    await remove(world, world.names.filter((name) => name.endsWith(".members")));
    const { names } = world;
    for (const id of [1, 2]) world.startNode(id, `${BACKUP} --data empty`);
    await world.pass(20_000);
    assert.deepEqual(world.names, names);
    assert.ok(await hasConflict(world));
  });

  describe("retention after a failed backup", () => {
    const run = `backup run ${SHARE} --keep 3s --timeout 5s`;

    /** The lost cluster has backups that the retention rule would delete. */
    async function withOldBackups(seed: number): Promise<[BackupWorld, string[]]> {
      const world = await BackupWorld.create(seed);
      await startListed(world, "real", TIMING);
      await takeFiveBackups(world);
      world.stopAll();
      const { names } = world;
      await startListed(world, "empty", TIMING);
      return [world, names];
    }

    it("deletes nothing if the backup failed because there was no quorum", async () => {
      const [world, names] = await withOldBackups(7);
      for (const id of [2, 3]) world.stopNode(id);
      assert.equal((await world.run(run)).exit, 6);
      assert.deepEqual(world.names, names);
    });

    it("deletes nothing if the backup failed because its file could not be created", async () => {
      const [world, names] = await withOldBackups(8);
      refuseNewFiles(world);
      assert.notEqual((await world.run(run)).exit, 0);
      assert.deepEqual(world.names, names);
    });
  });

  it("backups resume after the operator removes the conflicting backup files of a lost cluster from the destination", async () => {
    const world = await BackupWorld.create(3);
    const names = await loseCluster(world);
    await assertProtected(world, names);
    await remove(world, names);
    await world.nextBackup();
    await world.document("wait healthy --timeout 20s");
  });
});

describe("a cluster whose id is derived from its peer list", () => {
  async function running(seed: number): Promise<BackupWorld> {
    const world = await BackupWorld.create(seed);
    await world.startAll(`${BACKUP} --new --data real`);
    await world.nextBackup();
    return world;
  }

  it("recognizes its own backups after a restart, even without membership records", async () => {
    const world = await running(4);
    world.stopAll();
    await remove(world, world.names.filter((name) => name.endsWith(".members")));
    await world.startAll(`${BACKUP} --data real`);
    await assertAccepted(world);
  });

  it("recognizes its own backups after all members were replaced while the backup share was not mounted", async () => {
    const world = await running(5);
    const mount = await world.unmount();
    for (const id of IDS) {
      world.startNode(id + 3, `${BACKUP} --join ${nodeAddress(id)}`);
      await world.document("wait healthy --voters 4 --timeout 25s");
      await world.document(`member remove ${id} --yes`);
      if (world.isUp(id)) world.stopNode(id);
    }
    await mount();
    await assertAccepted(world);
  });

  it("recognizes its own backups and deletes the expired ones, even if the new backup file cannot be created", async () => {
    const world = await BackupWorld.create(9);
    await world.startAll(TIMING);
    await takeFiveBackups(world);
    refuseNewFiles(world);
    assert.notEqual((await world.run(`backup run ${SHARE} --keep 3s`)).exit, 0);
    assert.ok(world.backups.length < 5);
  });

  it("recognizes its own backups after `raft recover apply`", async () => {
    const world = await running(6);
    world.stopAll();
    const line = world.start("recover apply --data real --id 1 --confirm raft", world.machineOf(1));
    const { exit, errors } = await world.outcome(line);
    assert.equal(exit, 0, errors);
    world.startNode(1, `${BACKUP} --data real`);
    await world.document("wait leader --timeout 25s");
    await assertAccepted(world);
  });
});
