import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DeniedError } from "../../../src/base/errors.ts";
import { indexAt, openAroundTime } from "../../../src/server/backup/archive/archive_dates.ts";
import { checkArchiveKeys } from "../../../src/server/library/check_supervised.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { defineStateMachine } from "../../../src/stores/typed/define_state_machine.ts";
import { nodeAddress } from "../../cli/node_lines.ts";
import { ARCHIVED_MS, ArchiveWorld } from "./archive_world.ts";
import { BackupWorld, IDS, PEERS, SHARE } from "./backup_world.ts";

const BACKUP = `--cluster shop --backup ${SHARE}`;

describe("a key cluster that may not list archives", () => {
  const RESTORE = `${BACKUP} --restore latest --new`;

  /** Fails as S3 does, whether or not the folder exists. */
  function denyArchives({ store }: BackupWorld): void {
    store.disk.faults.onCall = ({ path }) =>
      path.includes("/archive.") ? new DeniedError("Permission denied") as never : "ok";
  }

  it("is healthy and can be restored if it never had one", async () => {
    const world = await BackupWorld.create(1);
    denyArchives(world);
    await world.startAll(RESTORE);
    await world.exec("put a saved");
    await world.exec(`backup run ${SHARE}`);
    await world.pass(12_000);
    await world.exec("health");
    world.stopAll();
    await world.exec(`backup restore ${SHARE} --at latest --data manual --id 1`);
    await world.startAll(`${RESTORE} --data new`);
    assert.match(await world.exec("get a"), /saved/);
  });

  it("is not restored if an earlier leader had --archive-keys", async () => {
    const world = await BackupWorld.create(1);
    for (const flags of [RESTORE, `${RESTORE} --archive-keys`, RESTORE]) {
      world.stopAll();
      await world.startAll(flags);
      await world.pass(ARCHIVED_MS);
    }
    denyArchives(world);
    await world.pass(12_000);
    assert.match(await world.exec("health -o json", 4), /backup_late/);
    world.stopAll();
    const manual = await world.run(`backup restore ${SHARE} --at latest --data manual --id 1`);
    const [first] = IDS.map((id) => world.startNode(id, `${PEERS} ${RESTORE} --data new`));
    for (const { exit, errors } of [manual, await world.outcome(first!)]) {
      assert.notEqual(exit, 0);
      assert.match(errors, /Permission denied/);
    }
  });
});

describe("--archive-keys", () => {
  it("dates the writes that only a witness with a wrong clock has kept", async () => {
    const world = new ArchiveWorld(1);
    await world.settle(world.storeFiles.makeDirectory(SHARE));
    const flags = `${BACKUP} --archive-keys`;
    world.startNode(1, `--bootstrap ${flags}`);
    await world.nextBackup();
    world.startNode(2, `--join ${nodeAddress(1)} ${flags}`);
    await world.exec("wait healthy --voters 2 --timeout 25s");
    world.startNode(3, `--join ${nodeAddress(1)} --witness --cluster shop`);
    await world.exec("wait healthy --voters 3 --timeout 25s");
    world.machineOf(3).clock.stepWall(-3_600_000);
    world.stopNode(2);
    world.fail("write");
    const writes = [];
    for (const key of ["a", "b"]) {
      const { revision } = await world.document(`put ${key} 1 --timeout 25s`);
      writes.push({ revision, timeMs: Date.parse(world.time) });
      await world.pass(2_000);
    }
    world.stopNode(1);
    world.fail();
    world.startNode(2, flags);
    await world.exec("put c 1 --timeout 25s");
    await world.pass(ARCHIVED_MS);
    for (const { revision, timeMs } of writes) {
      const archive = await world.settle(openAroundTime(world.io, world.backups, timeMs));
      assert.equal(await world.settle(indexAt(archive, timeMs)), revision);
    }
    await world.exec(`backup verify ${SHARE}`);
  });

  it("lets --restore latest bring back the writes after the backup", async () => {
    const world = await BackupWorld.create(1);
    await world.startAll(`${BACKUP} --archive-keys`);
    if (world.backups.length === 0) await world.nextBackup();
    await world.exec("put a archived");
    await world.pass(ARCHIVED_MS);
    world.stopAll();
    await world.startAll(`${BACKUP} --data new --restore latest`);
    assert.match(await world.exec("get a"), /archived/);
  });

  it("lets an export include the writes, deletions and expiries after the backup", async () => {
    const world = await BackupWorld.create(1);
    await world.startAll(`${BACKUP} --archive-keys`);
    await world.exec("put deleted 1");
    await world.exec(`backup run ${SHARE}`);
    const { revision } = await world.document("put a 1");
    for (const line of ["put a 2", "del deleted", "put expired 1 --ttl 2s"]) await world.exec(line);
    await world.pass(2 * ARCHIVED_MS);
    const live = await world.exec("export -q");
    world.stopAll();
    assert.equal(await world.exec(`export -q --from ${SHARE}`), live);
    const keys = (flags: string) => world.exec(`export -q --from ${SHARE} --field key ${flags}`);
    assert.equal(await keys(`--at ${revision}`), "a\ndeleted\n");
    assert.equal(await keys(`--file ${world.backups.at(-1)!.file}`), "deleted\n");
  });

  it("needs --backup", async () => {
    await new BackupWorld(1).exec("start --id 1 --bootstrap --archive-keys", 2);
  });

  it("is accepted by a SQL cluster", async () => {
    const world = await ArchiveWorld.started(1, "--archive-keys");
    await world.pass(ARCHIVED_MS);
    assert.notDeepEqual(await world.chunks(), []);
  });

  it("is refused by a typed state machine, which accepts --archive-keep", async () => {
    const world = await BackupWorld.create(1);
    const start = (flag: string) => {
      const line = world.startNode(1, `--bootstrap ${BACKUP} --state-machine m.ts ${flag}`);
      line.host.files.set("m.ts", "");
      line.host.modules.set("m.ts", () => Promise.resolve({ default: defineStateMachine({}) }));
      return line;
    };
    const { exit, errors } = await world.outcome(start("--archive-keys"));
    assert.equal(exit, 2);
    assert.match(errors, /--archive-keys/);
    start("--archive-keep 1d");
    await world.nextBackup();
    await world.pass(ARCHIVED_MS);
    assert.deepEqual(world.names.filter((name) => name.startsWith("archive")), []);
  });

  it("is refused by a subclass of the store that applies commands itself", () => {
    class Extended extends KeyValueStore {
      override apply(): never {
        assert.fail("unused");
      }
    }
    const options = { backup: { destination: SHARE, archiveKeys: true } };
    checkArchiveKeys(options, new KeyValueStore());
    assert.throws(() => checkArchiveKeys(options, new Extended()), { code: "invalid_request" });
  });
});
