/** Tests scheduled backups, the late-backup alarm and restores in simulated time. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { INDEX_LEAP } from "../../../../src/base/limits.ts";
import { BackupWorld, IDS, PEERS, SHARE } from "../../../server/backup/backup_world.ts";
import { nodeAddress } from "../../node_lines.ts";
import { sliceOf } from "../../../kit/slice.ts";

const TIMING = "--heartbeat 500ms --election-timeout 2s";
const BACKUP = `${TIMING} --backup ${SHARE}`;
const OFTEN = `${BACKUP} --backup-every 10s`;

/** Selects which three-node tests run, because each takes almost a second. */
const SELECTED = sliceOf([0, 1, 2, 3, 4, 5, 6], { oneIn: 7 });
let longCount = 0;

function long(name: string, body: () => Promise<void>): void {
  if (SELECTED.includes(longCount++ % 7)) it(name, body);
}

/** Returns a world with a stopped cluster whose backup misses the last write. */
async function lostCluster(seed: number): Promise<BackupWorld> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, `--bootstrap ${TIMING} --data old`);
  await world.document("put key saved");
  await world.document(`backup run ${SHARE}`);
  await world.document("put key lost");
  world.stopAll();
  return world;
}

async function valueIn(world: BackupWorld): Promise<string> {
  return (await world.document("get key --default none --timeout 20s")).value;
}

async function eventsIn(world: BackupWorld): Promise<string> {
  return (await world.run("events -o json")).output;
}

describe("raft start --backup", () => {
  long("takes one backup per interval regardless of when the leader fails", async () => {
    const world = await BackupWorld.create(1);
    await world.startAll(OFTEN);
    for (const afterMs of [0, 4_000, 9_000, 9_900]) {
      await world.nextBackup();
      const { id } = await world.document("wait leader --timeout 20s");
      await world.pass(afterMs);
      world.stopNode(id);
      await world.pass(1_000);
      world.startNode(id, OFTEN);
    }
    await world.nextBackup();
    const periods = world.backups.map(({ timeMs }) => Math.floor(timeMs / 10_000));
    assert.deepEqual(periods, periods.map((_, at) => periods[0]! + at));
    assert.doesNotMatch(await eventsIn(world), /backup_late|backup_failed/);
  });

  type Fault = readonly [name: string, reason: RegExp, begin: (w: BackupWorld) => () => void];
  const faults: readonly Fault[] = [
    ["is full", /the disk is full/, ({ store: { disk } }) => {
      disk.faults.capacityBytes = disk.usedBytes;
      return () => disk.faults.capacityBytes = Infinity;
    }],
    ["refuses", /Cannot sync/, ({ store: { disk } }) => {
      disk.faults.syncErrorChance = 1;
      return () => disk.faults.syncErrorChance = 0;
    }],
    ["hangs", /did not respond within 1m/, ({ store: { disk } }) => {
      disk.stall(80_000);
      return () => {};
    }],
  ];
  for (const [name, reason, begin] of faults) {
    long(`keeps serving writes and alerts while the destination ${name}`, async () => {
      const world = await BackupWorld.create(2);
      await world.startAll(`${OFTEN} --backup-keep 10s`);
      await world.nextBackup();
      await world.pass(1_000);
      const [before, end] = [world.backups, begin(world)];
      for (let put = 0; put < 15; put += 1) {
        const { exit, tookMs } = await world.run("incr count");
        assert.ok(exit === 0 && tookMs < 500, `exit ${exit} after ${tookMs} ms`);
        await world.pass(5_000);
      }
      const { exit, output } = await world.run("health -o json");
      assert.equal(exit, 4);
      assert.match(output, /a backup is late/);
      assert.match(output, reason);
      assert.deepEqual(world.backups, before);
      end();
      await world.nextBackup();
      await world.document("wait healthy --timeout 20s");
      const events = await eventsIn(world);
      for (const event of ["failed", "late", "on_time"]) assert.ok(events.includes(`_${event}"`));
      assert.deepEqual(world.names.filter((name) => name.endsWith(".partial")), []);
    });
  }

  long("reports a late backup if the leader takes none, except on a witness", async () => {
    const world = await BackupWorld.create(3);
    const join = `${OFTEN} --join ${nodeAddress(1)}`;
    world.startNode(1, `--bootstrap ${TIMING}`);
    world.startNode(2, join);
    await world.document("wait healthy --voters 2 --timeout 20s");
    world.startNode(3, `${join} --witness`);
    await world.pass(15_000);
    const { reasons } = JSON.parse((await world.run("health -o json")).output);
    assert.match(reasons.join("\n"), /^node 2: a backup is late: .* the same --backup[^\n]*$/);
    assert.deepEqual(world.names, []);
  });
});

describe("raft start --restore", () => {
  it("is required if backups exist for the new cluster's name, unless --new is given", async () => {
    const world = await lostCluster(4);
    for (const forms of ["--bootstrap", PEERS]) {
      const { exit, errors } = await world.outcome(world.startNode(1, `${forms} ${BACKUP}`));
      assert.deepEqual([exit, /--restore\s+latest\s+or\s+--new/.test(errors)], [10, true], errors);
    }
    world.startNode(1, `--bootstrap ${BACKUP} --cluster other --data other`);
    assert.equal(await valueIn(world), "none");
    world.stopAll();
    world.startNode(1, `--bootstrap ${BACKUP} --new`);
    await world.nextBackup();
    world.stopAll();
    world.startNode(1, `--bootstrap ${BACKUP} --restore latest --data third`);
    assert.equal(await valueIn(world), "none");
  });

  it("refuses --new with --peers if the cluster id derived from the peer list is the same as that of existing backups", async () => {
    const world = await BackupWorld.create(13);
    await world.startAll(`${OFTEN} --new`);
    await world.nextBackup();
    world.stopAll();
    const started = world.startNode(1, `${PEERS} ${BACKUP} --new --data second`);
    const { exit, errors } = await world.outcome(started);
    assert.deepEqual([exit, /same\s+id/.test(errors)], [10, true], errors);
  });

  it("fails if there is no backup, unless --new is also given", async () => {
    const world = await BackupWorld.create(5);
    const flags = `${BACKUP} --restore latest`;
    for (const forms of ["--bootstrap", PEERS]) {
      assert.equal((await world.outcome(world.startNode(2, `${forms} ${flags}`))).exit, 3);
    }
    await world.startAll(`${flags} --new`);
  });

  it("restores even if an earlier start began to bootstrap an empty cluster", async () => {
    const world = await lostCluster(11);
    world.startNode(1, `${PEERS} ${TIMING}`);
    await world.pass(1_000);
    world.stopNode(1);
    await world.startAll(`${BACKUP} --restore latest --new`);
    assert.equal(await valueIn(world), "saved");
  });

  it("waits for a former member that may still be running, logs the command that skips the wait, and then restores", async () => {
    const world = await lostCluster(14);
    const flags = `--bootstrap ${BACKUP} --restore latest`;
    const { host } = world.startNode(2, `${flags} --restore-after 10s --log-level warn`);
    await world.pass(9_000);
    assert.equal(world.names.filter((name) => name.endsWith(".restored")).length, 0);
    const [line] = host.standardError.text.split("\n").filter((one) => /may_be_alive/.test(one));
    assert.match(JSON.parse(line!).command, /^raft start --id 2 .* --restore-after 0s$/);
    assert.equal(await valueIn(world), "saved");
  });

  it("gives each empty cluster formed with the same --peers a different id if the backup destination is empty and may be unmounted", async () => {
    const ids = new Set();
    for (const [at, flags] of ["", "", " --restore latest --new"].entries()) {
      const world = await BackupWorld.create(15 + at);
      await world.startAll(`${BACKUP}${flags}`);
      ids.add((await world.document("status")).clusterId);
    }
    assert.equal(ids.size, 3);
  });

  it("is ignored by an initialized node, even if the destination is missing", async () => {
    const world = await lostCluster(6);
    world.startNode(1, `--bootstrap ${BACKUP}/gone --restore latest --data old`);
    assert.equal(await valueIn(world), "lost");
  });

  it("never reuses a revision if the same backup is restored twice", async () => {
    const world = await lostCluster(9);
    const revisions: number[] = [];
    for (const data of ["first", "second"]) {
      world.startNode(1, `--bootstrap ${BACKUP} --restore latest --new --data ${data}`);
      assert.equal(await valueIn(world), "saved");
      revisions.push((await world.document("put key again")).revision);
      assert.match(await eventsIn(world), /"restored"/);
      world.stopAll();
    }
    assert.equal(world.backups.length, 1);
    assert.deepEqual(revisions.map((revision) => Math.floor(revision / INDEX_LEAP)), [1, 2]);
  });

  it("rejects a corrupt backup and explains how to use the previous one", async () => {
    const world = await lostCluster(8);
    world.store.disk.corrupt({ path: `${SHARE}/${world.backups[0]!.file}`, offset: 300, mask: 1 });
    const started = world.startNode(1, `--bootstrap ${BACKUP} --restore latest --new`);
    const { exit, errors } = await world.outcome(started);
    assert.deepEqual([exit, /delete\s+\S+\.verified/.test(errors)], [9, true], errors);
  });

  it("waits for an unreachable node of --peers, which may have newer data", async () => {
    const world = await lostCluster(12);
    const restored = (): number => world.names.filter((name) => name.endsWith(".restored")).length;
    for (const id of [1, 2]) world.startNode(id, `${PEERS} ${BACKUP} --restore latest`);
    await world.pass(20_000);
    assert.equal(restored(), 0);
    world.startNode(3, `${PEERS} ${BACKUP} --restore latest`);
    await world.pass(3_000);
    assert.equal(restored(), 1);
  });

  long("restores on the lowest id of --peers, unless the cluster is running", async () => {
    const world = await lostCluster(9);
    const flags = `${BACKUP} --restore latest`;
    await world.startAll(flags);
    assert.equal(await valueIn(world), "saved");
    await world.document("put key later");
    world.stopNode(1);
    await world.document("wait leader --timeout 20s");
    await world.run("member remove 1 --yes");
    world.startNode(1, `${PEERS} ${flags} --data empty`);
    await world.pass(8_000);
    assert.equal(world.names.filter((name) => name.endsWith(".restored")).length, 1);
    assert.equal(await valueIn(world), "later");
  });

  long("is required with --find, where one node restores and the others join", async () => {
    const world = await lostCluster(10);
    const addresses = IDS.map((id) => `found-${id}:7238`);
    const machines = IDS.map((id) => world.world.addMachine(`found-${id}`));
    const startAll = (flags: string) =>
      addresses.map((address, at) =>
        world.start(
          `start --find ${addresses.join(",")} --expect 3 --listen ${address} ` +
            `--advertise ${address} --insecure ${flags}`,
          machines[at],
        )
      );
    const waiting = startAll(BACKUP);
    await world.pass(5_000);
    // The nodes of one process have one log.
    const log = waiting.map(({ host }) => host.standardError.text).join("");
    assert.equal(log.match(/"code":"backups_exist"/g)?.length, 3, log);
    for (const machine of machines) machine.crash("kill");
    // The old cluster's only member is recorded, and does not respond.
    startAll(`${BACKUP} --restore latest --restore-after 2s`);
    world.endpoints = addresses;
    await world.pass(10_000);
    await world.document("wait healthy --voters 3 --timeout 25s");
    assert.equal(await valueIn(world), "saved");
    assert.equal(world.names.filter((name) => name.endsWith(".restored")).length, 1);
  });
});
