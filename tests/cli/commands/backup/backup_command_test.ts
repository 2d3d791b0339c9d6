import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { BackupWorld, SHARE } from "../../../server/backup/backup_world.ts";
import { FakeHost } from "../../fake_host.ts";
import { runLine } from "../../run_line.ts";

async function serving(seed: number): Promise<BackupWorld> {
  const world = await BackupWorld.create(seed);
  world.startNode(1, "--bootstrap --cluster shop --heartbeat 1s --election-timeout 3s");
  await world.document("put key value");
  return world;
}

describe("raft backup", () => {
  it("writes a file that raft snapshot accepts, and lists it as verified", async () => {
    const world = await serving(1);
    assert.equal((await world.run(`backup ls ${SHARE}`)).output, "no backups at /backups\n");
    const { file, index } = await world.document(`backup run ${SHARE}/`);
    assert.equal((await world.document(`snapshot verify ${SHARE}/${file}`)).index, index);
    const { backups: [one, ...others] } = await world.document(`backup ls ${SHARE}`);
    assert.deepEqual([one.file, one.cluster, one.verified, one.latest], [file, "shop", true, true]);
    assert.deepEqual(others, []);
    assert.deepEqual((await world.document(`backup ls ${SHARE} --cluster sho`)).backups, []);
  });

  it("does not create a missing destination folder", async () => {
    const world = await serving(2);
    for (const line of ["ls", "run", "run --every 1m"]) {
      const { exit, errors } = await world.run(`backup ${line} ${SHARE}/disk`);
      assert.deepEqual([exit, /its disk is mounted/.test(errors)], [3, true], errors);
    }
    assert.deepEqual(world.names, []);
  });

  it("discards a backup that fails verification, and keeps the older ones", async () => {
    const world = await serving(3);
    await world.document(`backup run ${SHARE}`);
    const before = world.names;
    const { disk } = world.store;
    disk.faults.onCall = ({ kind, path }) => {
      if (kind === "read") disk.corrupt({ path, offset: 300, mask: 1 });
      return "ok";
    };
    const { exit, errors } = await world.run(`backup run ${SHARE} --keep 1s`);
    assert.deepEqual([exit, /Backup verification failed/.test(errors)], [9, true], errors);
    assert.deepEqual(world.names, before);
  });

  it("removes the snapshot if its .verified marker cannot be written", async () => {
    const world = await serving(3);
    const { file } = await world.document(`backup run ${SHARE}`);
    world.store.disk.faults.onCall = ({ kind, path }) =>
      kind === "open" && path.includes(".verified")
        ? new FileError("EACCES", path, "It is refused")
        : "ok";
    for (let count = 0; count < 4; count += 1) {
      assert.notEqual((await world.run(`backup run ${SHARE}`)).exit, 0);
    }
    assert.deepEqual([world.backups.map(({ file }) => file), world.names.length], [[file], 2]);
  });

  it("removes only its own old backups and the leftovers of crashed runs", async () => {
    const world = await serving(4);
    const { file, clusterId } = await world.document(`backup run ${SHARE}`);
    const foreign = file.replace(clusterId, "0".repeat(32));
    const others = ["notes", `${file}.gz`, foreign, foreign.replace(/snapshot$/, "verified")];
    const left = file.replace(/\w+\.snapshot$/, "00000000.snapshot");
    for (const name of [...others, left, `${left}.00000000.partial`]) {
      await world.settle(world.storeFiles.open(`${SHARE}/${name}`, "create"));
    }
    const runner = world.start(`backup run ${SHARE} --every 2s --keep 2s`);
    await world.pass(9_000);
    runner.host.signal("SIGTERM");
    assert.equal((await world.outcome(runner)).exit, 0);
    const own = world.names.filter((name) => !others.includes(name));
    assert.deepEqual([own.length, world.names.length], [4, 8], own.join("\n"));
  });

  it("always keeps a verified backup, even with two runners whose clocks jump", async () => {
    const world = await serving(5);
    const runners = [1, 2].map(() => world.start(`backup run ${SHARE} --every 2s --keep 2s`));
    await world.nextBackup();
    for (const [turn, jumpMs] of [0, 1e11, -1e11, -2e11, 1e11].entries()) {
      runners[turn % 2]!.machine.clock.stepWall(jumpMs);
      const { number } = world.backups.at(-1)!;
      let calls = 0;
      // Check only after a disk call, because nothing else changes the backups.
      await world.pass(4_000, () => {
        if (calls !== (calls = world.store.disk.callCount)) assert.ok(world.backups.length > 0);
      });
      const taken = world.backups.at(-1)!.number - number;
      assert.ok(taken >= 1 && taken <= 6, `${taken} backups in turn ${turn}`);
    }
  });

  const store = "--s3-endpoint http://127.0.0.1:1 --s3-region r";
  const refusals = [
    ["backup ls s3://bucket", /without --s3-endpoint/],
    ["backup ls s3://bucket --s3-endpoint http://127.0.0.1:1", /--s3-region/],
    [`backup ls s3://bucket ${store}`, /no secret access key in the environment/],
    [`backup ls s3://id:hush@bucket ${store}`, /expected a directory or s3:/],
    [`backup ls s3://bucket/../other ${store}`, /expected a directory or s3:/],
    ["backup ls https://127.0.0.1:1/bucket", /expected a directory or s3:/],
    ["backup ls s3://bucket --s3-endpoint http://id:hush@127.0.0.1:1", /Invalid --s3-endpoint/],
    ["backup run here --keep 7", /--keep: Cannot use "7"/],
    ["start --id 1 --bootstrap --restore latest", /--restore without --backup/],
    ["start --id 1 --bootstrap --backup-every 1m", /--backup-every without --backup/],
  ] as const;
  const hostWithKey = (): FakeHost =>
    Object.assign(new FakeHost(), { environment: { RAFT_S3_ACCESS_KEY_ID: "hush" } });
  for (const [line, message] of refusals) {
    it(`refuses ${line}`, async () => {
      const { exit, errors } = await runLine(line, { host: hostWithKey() });
      assert.equal(exit, 2, errors);
      assert.match(errors, message);
      assert.doesNotMatch(errors, /hush|not a known setting/);
    });
  }

  it("hides credentials in raft config show", async () => {
    const host = hostWithKey();
    host.environment["RAFT_BACKUP"] = "s3://id:hush/hush@bucket";
    host.environment["RAFT_S3_ENDPOINT"] = "http://id:hush@127.0.0.1:1";
    const { output, errors } = await runLine("config show", { host });
    assert.match(output, /s3Credentials/);
    assert.doesNotMatch(output + errors, /hush/);
  });
});
