import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  ambiguityAdvice,
  emptyStartAdvice,
  notReplacedAdvice,
} from "../../../../src/server/backup/destination/backup_advice.ts";
import { INDEX_LEAP } from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import type { RanLine, RunningLine } from "../../../cli/line_world.ts";
import { nodeAddress } from "../../../cli/node_lines.ts";
import { BackupWorld, SHARE } from "../backup_world.ts";

const SHOP = "--cluster shop --heartbeat 1s --election-timeout 3s";
const BACKUP = `${SHOP} --backup ${SHARE} --backup-every 5s --backup-keep 5s`;
const AUTOMATIC = `--bootstrap ${BACKUP} --restore latest --restore-after 1s`;
/** On the shared disk, so that the command and the node see the same directory. */
const DATA = `${SHARE}-data`;

async function backUp(world: BackupWorld, price: string): Promise<string> {
  await world.document(`put price ${price} --timeout 25s`);
  return (await world.document(`backup run ${SHARE}`)).file;
}

/** A stopped cluster with two backups: the price is "good" in the first and "bad" in the second. */
async function twoBackups(
  seed: number,
): Promise<{ world: BackupWorld; good: string; bad: string }> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, `--bootstrap ${SHOP}`);
  const good = await backUp(world, "good");
  const bad = await backUp(world, "bad");
  world.stopAll();
  return { world, good, bad };
}

function restore(world: BackupWorld, flags = ""): Promise<RanLine> {
  return world.run(`backup restore ${SHARE} --data ${DATA} --id 3 -o json ${flags}`.trim());
}

async function restored(world: BackupWorld, flags = ""): Promise<Record<string, unknown>> {
  const { exit, output, errors } = await restore(world, flags);
  assert.equal(exit, 0, errors);
  return JSON.parse(output);
}

async function price(world: BackupWorld): Promise<string> {
  await world.document("wait leader --timeout 25s");
  return (await world.document("get price")).value;
}

/** Starts the restored node, loses it after a backup, and restores automatically on node 4. */
async function priceAfterNextLoss(world: BackupWorld): Promise<string> {
  world.startNode(3, `${AUTOMATIC} --data ${DATA}`);
  await world.nextBackup();
  world.stopAll();
  world.startNode(4, AUTOMATIC);
  return await price(world);
}

describe("raft backup restore", () => {
  it("restores the latest backup and its cluster name, and only reads the destination", async () => {
    const { world, bad } = await twoBackups(1);
    const { names } = world;
    const { cluster, file } = await restored(world);
    assert.deepEqual([cluster, file, world.names], ["shop", bad, names]);
    world.startNode(3, `${SHOP} --data ${DATA}`);
    assert.equal(await price(world), "bad");
  });

  it("restores an older backup, and retention keeps the newer ones", async () => {
    const { world, good } = await twoBackups(2);
    const { names } = world;
    await restored(world, `--file ${SHARE}/${good}`);
    world.startNode(3, `${AUTOMATIC} --data ${DATA}`);
    await world.nextBackup();
    const first = world.backups.at(-1)!.file;
    while (world.names.includes(first)) await world.nextBackup();
    assert.deepEqual(names.filter((name) => !world.names.includes(name)), []);
    assert.equal(await price(world), "good");
  });

  const successors = {
    "two restores": [AUTOMATIC, AUTOMATIC],
    "--new": [`--bootstrap ${BACKUP} --new`],
  };
  for (const [name, starts] of Object.entries(successors)) {
    it(`rolls back to a backup taken before ${name}, and the next automatic restore keeps the rolled-back data`, async () => {
      const { world, good } = await twoBackups(3);
      for (const [at, flags] of starts.entries()) {
        world.startNode(2, `${flags} --data d${at}`);
        await world.nextBackup();
        world.stopAll();
      }
      const { exit, errors } = await restore(world, `--file ${good}`);
      assert.deepEqual([exit, errors.includes("raft backup retire")], [0, false]);
      assert.equal(await priceAfterNextLoss(world), "good");
    });
  }

  it("prints a `backup retire` command for another cluster if automatic restores would still prefer that cluster's backups", async () => {
    const { world, good } = await twoBackups(4);
    await world.document(`backup retire ${SHARE} ${world.backups[0]!.clusterId}`);
    assert.equal((await restore(world)).exit, 3);
    world.startNode(2, `--bootstrap ${BACKUP}`);
    await world.nextBackup();
    world.stopAll();
    const retire = `backup retire ${SHARE} ${world.backups.at(-1)!.clusterId}`;
    assert.ok((await restore(world, `--file ${good} -q`)).errors.includes(retire));
    await world.document(retire);
    assert.equal(await priceAfterNextLoss(world), "good");
  });

  it("starts at a revision higher than those of all newer backups, and higher than --above", async () => {
    const world = await BackupWorld.create(5);
    world.startNode(1, `--bootstrap ${SHOP}`);
    await world.document("wait leader");
    const { file } = await world.document(`backup run ${SHARE}`);
    await world.document(`import - --above ${3 * INDEX_LEAP} --yes`);
    const { revision } = await world.document("put key value");
    await world.document(`backup run ${SHARE}`);
    assert.ok(Number((await restored(world, `--file ${file}`)).revision) > revision);
    const line = `backup restore ${SHARE} --data other --id 1 --above ${2 * revision}`;
    assert.ok((await world.document(line)).revision > 2 * revision);
  });

  it("fails if the cluster name is ambiguous or does not match the backup", async () => {
    const { world, good, bad } = await twoBackups(6);
    world.startNode(2, "--bootstrap --cluster blog");
    await backUp(world, "none");
    assert.equal((await restore(world)).exit, 10);
    assert.equal((await restore(world, `--cluster blog --file ${good}`)).exit, 3);
    assert.equal((await restore(world, "--file missing")).exit, 3);
    assert.equal((await restored(world, "--cluster shop")).file, bad);
  });

  it("raises the fork alarm if the old cluster is still running, after which another restore requires --file", async () => {
    const world = await BackupWorld.create(7);
    world.startNode(1, `--bootstrap ${BACKUP}`);
    await world.nextBackup();
    assert.ok((await restore(world)).errors.includes(nodeAddress(1)));
    world.startNode(3, `${BACKUP} --data ${DATA}`);
    await world.pass(25_000);
    for (const id of [1, 3]) {
      assert.notEqual((await world.run(`health -e ${nodeAddress(id)}`)).exit, 0);
    }
    assert.equal((await world.run(`backup restore ${SHARE} --data other --id 1`)).exit, 10);
  });

  it("fails on a damaged latest backup, and can still restore the one before it", async () => {
    const { world, good, bad } = await twoBackups(8);
    world.store.disk.corrupt({ path: `${SHARE}/${bad}`, offset: 300, mask: 1 });
    assert.equal((await restore(world)).exit, 9);
    await restored(world, `--file ${good}`);
  });

  it("says that the suggested commands need the backup settings", async () => {
    const { world } = await twoBackups(13);
    const { exit, errors } = await world.run(`backup restore ${SHARE} --data new --id 1 -o text`);
    assert.deepEqual([exit, errors.includes("--backup")], [0, true]);
  });

  it("quotes the paths in the commands that it suggests", async () => {
    const { world } = await twoBackups(13);
    const destination = `${SHARE}/old site`;
    await world.settle(world.storeFiles.makeDirectory(destination));
    const options = ["--data", "new node", "--id", "1", "-o", "text"];
    const { errors } = await world.run(["backup", "restore", destination, ...options]);
    assert.ok(errors.includes(`raft backup ls '${destination}'`), errors);
    const { output } = await world.run(["backup", "restore", SHARE, ...options]);
    assert.ok(output.includes("--data 'new node'"), output);
    const ids = [world.backups[0]!.clusterId];
    for (const advise of [emptyStartAdvice, notReplacedAdvice, ambiguityAdvice]) {
      assert.ok(advise(destination, ids).includes(`raft backup retire '${destination}' `));
    }
  });

  it("refuses a directory with data, and leaves it unchanged", async () => {
    const { world, good } = await twoBackups(9);
    await restored(world, `--file ${good}`);
    assert.equal((await restore(world)).exit, 10);
    world.startNode(3, `${SHOP} --data ${DATA}`);
    assert.equal(await price(world), "good");
  });

  it("can be run again after an interruption, but a start with --restore latest refuses the half-restored directory", async () => {
    const { world, good } = await twoBackups(10);
    const { faults } = world.store.disk;
    faults.onCall = ({ kind, path }) =>
      kind === "open" && path.startsWith(`${DATA}/snapshots/`)
        ? new FileError("ENOSPC", path, "No space")
        : "ok";
    assert.notEqual((await restore(world, `--file ${good}`)).exit, 0);
    faults.onCall = () => "ok";
    const { exit, errors } = await world.outcome(world.startNode(3, `${AUTOMATIC} --data ${DATA}`));
    assert.deepEqual([exit, errors.includes("raft backup restore")], [9, true]);
    await restored(world, `--file ${good}`);
    world.stopAll();
    world.startNode(3, `${AUTOMATIC} --data ${DATA}`);
    assert.equal(await price(world), "good");
  });

  it("restores the chosen backup to a cluster that uses --find, and the old cluster's witness stops", async () => {
    const world = await BackupWorld.create(11);
    const addresses = [1, 2, 3].map((id) => `found-${id}:7238`);
    const machines = [1, 2, 3].map((id) => world.world.addMachine(`found-${id}`));
    const start = (at: number, flags: string): RunningLine =>
      world.start(
        `start --find ${addresses.join(",")} --listen ${addresses[at]} --insecure ` +
          `--advertise ${addresses[at]} --log-level error ${flags}`,
        machines[at],
      );
    const server = `--expect 2 ${SHOP} --backup ${SHARE} --restore latest --new`;
    for (const at of [0, 1]) start(at, server);
    const witness = start(2, `--witness ${SHOP}`);
    world.endpoints = addresses.slice(0, 2);
    await world.document("wait healthy --voters 3 --timeout 25s");
    const good = await backUp(world, "good");
    await backUp(world, "bad");
    for (const at of [0, 1]) machines[at]!.crash("kill");
    await restored(world, `--file ${good}`);
    start(0, `${server} --data ${DATA}`);
    start(1, `${server} --data empty`);
    assert.equal((await world.outcome(witness)).exit, 8);
    start(2, `--witness ${SHOP} --data empty`);
    await world.document("wait healthy --voters 3 --timeout 25s");
    assert.equal(await price(world), "good");
  });
});

describe("raft snapshot restore", () => {
  it("names the restored cluster `raft` if --cluster is not given, and warns if the backup came from a cluster with another name", async () => {
    const { world, good } = await twoBackups(12);
    const line = `snapshot restore ${SHARE}/${good} --data new --id 1 -q --field cluster`;
    const { output, errors } = await world.run(line);
    assert.deepEqual([output.trim(), errors.includes("--cluster shop")], ["raft", true]);
    assert.equal((await world.run(`${line} --cluster shop`)).errors, "");
  });
});
