import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeEntry } from "../../../../src/core/storage/log/record.ts";
import { BACKUP_FOLDER_TIMEOUT_MS } from "../../../../src/base/limits.ts";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import { EntryKind } from "../../../../src/base/types.ts";
import {
  type Chunk,
  type Entry,
  readChunk,
  writeChunk,
} from "../../../../src/server/backup/archive/archive_chunk.ts";
import { Archiver } from "../../../../src/server/backup/schedule/archiver.ts";
import { readSnapshotHeader } from "../../../../src/server/backup/destination/file_head.ts";
import { FolderDestination } from "../../../../src/server/backup/destination/folder_destination.ts";
import {
  simulatedKeyFile,
  simulatedKeys,
} from "../../../../src/tools/simulator/fleet/simulated_cipher.ts";
import { ARCHIVED_MS, ArchiveWorld } from "../archive_world.ts";
import { BackupWorld, IDS, SHARE } from "../backup_world.ts";

const SHORT_LOG = "--snapshot-every 5 --trailing-entries 0 --segment-bytes 64KiB";

/** Inserts each number into a chunk of its own. Returns the time after each insert. */
async function archive(world: ArchiveWorld, ...numbers: number[]): Promise<string[]> {
  const times = [];
  for (const number of numbers) {
    await world.insert(number);
    times.push(world.time);
    await world.pass(ARCHIVED_MS);
  }
  return times;
}

/** Returns a stopped cluster with three changes, and the chunk of the second one. */
async function stopped(): Promise<{ world: ArchiveWorld; times: string[]; middle: Chunk }> {
  const world = await ArchiveWorld.started(1);
  await world.pass(ARCHIVED_MS);
  const times = await archive(world, 1, 2, 3);
  world.stopAll();
  return { world, times, middle: (await world.chunks()).at(-2)! };
}

async function loseAllDisks(world: ArchiveWorld): Promise<void> {
  world.stopAll();
  world.flags = `--data data-${world.world.machines.length} --restore latest --new`;
  await world.upAll();
}

/** Moves the backups away but not the archive, and creates an empty cluster with the same id. */
async function recreate(world: ArchiveWorld): Promise<void> {
  world.stopAll();
  const { clusterId } = world.backups[0]!;
  for (const name of world.names.filter((one) => one.startsWith("shop."))) {
    await world.settle(world.io.remove(name));
  }
  world.flags += " --data other";
  await world.upAll();
  if (world.backups.length === 0) await world.nextBackup();
  assert.equal(world.backups[0]!.clusterId, clusterId);
}

/** Writes a chunk with one entry, as a member of the cluster would. */
async function addChunk(
  world: ArchiveWorld,
  { index, timeMs, record }: Entry,
  io = world.io,
): Promise<Chunk> {
  const backup = { ...world.backups[0]!, bytes: 4_096 };
  const { clusterId, configuration } = (await world.settle(readSnapshotHeader(world.io, backup)))!;
  const batch = { firstIndex: index, lastIndex: index, bytes: record, dates: [timeMs] };
  const members = { id: clusterId, clusterName: world.name, configuration, sinceIndex: 0 };
  return world.settle(writeChunk(io, { ...batch, ...members, followsGap: false }));
}

/** Encrypts the last entry of a stopped cluster's archive with a key that no node has. */
async function encryptLastEntry(world: ArchiveWorld): Promise<void> {
  const last = (await world.chunks()).at(-1)!;
  const read = await world.settle(readChunk(world.io, last));
  assert.ok(typeof read === "object");
  const keys = simulatedKeys(world.store.runtime!.clock, () => simulatedKeyFile(1));
  await addChunk(world, read.entries.at(-1)!, { ...world.io, keys });
  await world.settle(world.io.remove(last.file));
  await world.settle(world.io.remove("shop.encrypted"));
}

function otherRecord(firstIndex: number): Uint8Array {
  const header = { firstIndex, term: 9, timestampMs: 1 };
  return encodeEntry(EntryKind.noop, new Uint8Array(), header).bytes;
}

const suggestions = (errors: string): number[] =>
  [...errors.matchAll(/--at (\d+)/g)].map(([, index]) => Number(index));

describe("raft sql export --at", () => {
  it("takes a time in any zone, an index or latest, and prints the last change", async () => {
    const { world, times, middle } = await stopped();
    const second = await world.exportAt(times[1]!);
    assert.deepEqual([second.list, second.index, second.errors], [[1, 2], middle.index, ""]);
    assert.deepEqual((await world.exportAt(second.time!)).list, [1, 2]);
    const earlier = Date.parse(second.time!) - 1;
    const inParis = new Date(earlier + 3_600_000).toISOString().replace("Z", "+01:00");
    assert.deepEqual((await world.exportAt(inParis)).list, [1]);
    assert.deepEqual((await world.exportAt(middle.index - 1)).list, [1]);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3]);
    const { periods: [{ from, to }, ...others] } = await world.document(`backup ls ${SHARE}`);
    assert.deepEqual([from.index, others], [world.backups[0]!.index, []]);
    assert.deepEqual((await world.exportAt(from.time)).list, []);
    assert.deepEqual((await world.exportAt(to.time)).list, [1, 2, 3]);
  });

  it("rejects a point outside the archive, and warns about a time after its end", async () => {
    const { world, middle } = await stopped();
    const first = world.backups[0]!.index;
    for (const at of ["1990-01-01T00:00:00Z", first - 1]) {
      const { exit, errors } = await world.exportAt(at);
      assert.deepEqual([exit, suggestions(errors)], [3, [first]]);
    }
    const beyond = await world.exportAt(middle.index + 2);
    assert.deepEqual([beyond.exit, suggestions(beyond.errors)], [3, [middle.index + 1]]);
    const future = await world.exportAt("2999-01-01T00:00Z");
    assert.deepEqual(future.list, [1, 2, 3]);
    assert.match(future.errors, /warning/);
    for (
      const at of [
        "2030-01-31T14:02:59",
        "2030-02-30T00:00:00Z",
        "14:02",
        "1.5",
        "2030-13-01T00:00Z",
      ]
    ) {
      assert.equal((await world.exportAt(at)).exit, 2, at);
    }
    await world.exec("sql export out.db --at latest", 2);
    await world.exec(`sql export out.db --at latest --from ${SHARE}/${world.backups[0]!.file}`, 2);
  });

  const faults: Record<string, [number, (world: ArchiveWorld, chunk: Chunk) => unknown]> = {
    missing: [3, (world, { file }) => world.settle(world.io.remove(file))],
    damaged: [9, (world, { file }) => {
      world.store.disk.corrupt({ path: `${SHARE}/${file}`, offset: 100, mask: 1 });
    }],
    renamed: [9, (world, { file, timeMs }) => {
      const path = `${SHARE}/${file}`;
      return world.settle(
        world.storeFiles.rename(path, path.replace(`${timeMs}`, `${timeMs - 1}`)),
      );
    }],
    contradicted: [9, (world, { index, timeMs }) => {
      return addChunk(world, { index, timeMs: timeMs + 1, record: otherRecord(index) });
    }],
  };
  for (const [name, [exit, cause]] of Object.entries(faults)) {
    it(`names the nearest points around a ${name} chunk, and verify reports it`, async () => {
      const { world, times, middle } = await stopped();
      await world.upAll();
      await world.exec(`backup run ${SHARE}`);
      await archive(world, 4);
      await cause(world, middle);
      const nearest = [middle.index - 1, world.backups[1]!.index];
      for (const at of [middle.index, middle.index + 1, times[1]!, times[2]!]) {
        const failed = await world.exportAt(at);
        assert.deepEqual([failed.exit, suggestions(failed.errors)], [exit, nearest], `${at}`);
      }
      assert.deepEqual((await world.exportAt(nearest[0]!)).list, [1]);
      assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3, 4]);
      assert.notEqual((await world.exportAt("latest", `--file ${world.backups[0]!.file}`)).exit, 0);
      const { exit: verified, output } = await world.run(`backup verify ${SHARE} -o json`);
      assert.deepEqual([verified, JSON.parse(output).problems[0].kind], [9, "bad_chunk"]);
    });
  }

  it("fails with --file if a later backup shows that the last chunks are missing", async () => {
    const { world, times, middle } = await stopped();
    await world.upAll();
    await world.exec(`backup run ${SHARE}`);
    world.stopAll();
    for (const { index, file } of await world.chunks()) {
      if (index > middle.index) await world.settle(world.io.remove(file));
    }
    const first = `--file ${world.backups[0]!.file}`;
    for (const at of ["latest", times[2]!]) {
      const { exit, errors } = await world.exportAt(at, first);
      assert.equal(exit, 3, at);
      assert.equal(suggestions(errors)[0], middle.index);
    }
    assert.deepEqual((await world.exportAt(middle.index, first)).list, [1, 2]);
  });

  it("accepts the overlapping upload of a deposed leader", async () => {
    const { world, middle } = await stopped();
    const read = await world.settle(readChunk(world.io, middle));
    assert.ok(typeof read === "object");
    const entry = read.entries[0]!;
    await addChunk(world, { ...entry, timeMs: entry.timeMs + 7 });
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3]);
    await world.exec(`backup verify ${SHARE}`);
  });

  it("prints the date of the last change, also if a backup contains that change", async () => {
    const world = await ArchiveWorld.started(1);
    await archive(world, 1);
    const { index, time } = await world.exportAt("latest");
    await world.exec(`backup run ${SHARE}`);
    const later = await world.exportAt("latest");
    assert.deepEqual([later.index, later.time], [index, time]);
  });

  it("never replays the chunks of an earlier cluster with the same id", async () => {
    const world = await ArchiveWorld.started(1, "--new");
    await archive(world, 1, 2);
    await recreate(world);
    const { exit, list } = await world.exportAt("latest");
    assert.deepEqual([exit, list], [9, undefined]);
    await world.exec(`backup verify ${SHARE}`, 9);
  });

  it("never replays chunks that contradict the backup, as after a disk rollback", async () => {
    const { world, middle } = await stopped();
    const [{ index, timeMs }, [first]] = [world.backups[0]!, await world.chunks()];
    assert.equal(first!.index, index);
    await world.settle(world.io.remove(first!.file));
    await addChunk(world, { index, timeMs, record: otherRecord(index) });
    assert.equal((await world.exportAt(middle.index)).exit, 9);
  });

  it("lists the backups for a user who may not read the archive", async () => {
    const { world } = await stopped();
    world.store.disk.faults.onCall = ({ path }) =>
      path.includes("/archive.") ? new FileError("EACCES", path, "Permission denied") : "ok";
    const { exit, output, errors } = await world.run(`backup ls ${SHARE} -o json`);
    assert.deepEqual([exit, JSON.parse(output || "{}").backups?.length], [0, 1]);
    assert.match(errors, /warning/);
  });

  it("separates the histories of restored clusters, although their indexes repeat", async () => {
    const { world } = await stopped();
    const [lost] = world.backups;
    await loseAllDisks(world);
    await archive(world, 7, 8);
    assert.doesNotMatch(await world.exec("events -o json"), /archive_gap/);
    assert.notEqual(world.backups.at(-1)!.clusterId, lost!.clusterId);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3, 7, 8]);
    assert.deepEqual((await world.exportAt("latest", `--file ${lost!.file}`)).list, [1, 2, 3]);
    assert.equal((await world.document(`backup ls ${SHARE}`)).periods.length, 2);
  });
});

describe("a restore", () => {
  it("names --at latest only if the archive continues after the backup", async () => {
    const { world } = await stopped();
    const restore = async (): Promise<string> => {
      const { exit, errors } = await world.run(
        `backup restore ${SHARE} --data new --id 1 --file ${world.backups.at(-1)!.file}`,
      );
      assert.equal(exit, 0, errors);
      return errors;
    };
    assert.ok((await restore()).includes(`--at latest --file ${world.backups[0]!.file}`));
    world.store.disk.faults.onCall = ({ path }) =>
      path.includes("/archive.") ? new FileError("EACCES", path, "Permission denied") : "ok";
    assert.doesNotMatch(await restore(), /--at latest/);
    world.fail();
    await world.upAll();
    await world.exec(`backup run ${SHARE}`);
    assert.doesNotMatch(await restore(), /--at latest/);
  });
});

describe("Archiver", () => {
  for (const order of ["together with", "after", "before"]) {
    it(`archives the last change if the leader gets SIGTERM ${order} the others`, async () => {
      const world = await ArchiveWorld.started(1);
      await archive(world, 1);
      const leader = await world.leaderId();
      await world.insert(2);
      if (order === "after") await world.terminate(...IDS.filter((id) => id !== leader));
      await world.terminate(...order === "together with" ? IDS : [leader]);
      world.stopAll();
      assert.deepEqual((await world.exportAt("latest")).list, [1, 2]);
      await world.exec(`backup verify ${SHARE}`);
    });
  }

  for (const [timeout, limitMs] of [["1s", 500], ["1m", 2_500]] as const) {
    it(`hands over and stops on SIGTERM with a hung destination and a limit of ${timeout}`, async () => {
      const world = await ArchiveWorld.started(1, `--stop-timeout ${timeout}`);
      await archive(world, 1);
      const leader = await world.leaderId();
      const line = world.nodeLines.get(leader)!;
      world.store.disk.stall(100_000);
      await world.insert(2);
      const startMs = world.nowMs;
      line.host.signal("SIGTERM");
      await world.insert(3);
      assert.ok(world.nowMs - startMs < 500, `the write took ${world.nowMs - startMs} ms`);
      assert.equal((await world.outcome(line)).exit, 0);
      assert.ok(world.nowMs - startMs < limitMs, `the stop took ${world.nowMs - startMs} ms`);
    });
  }

  it("writes nothing while the database does not change", async () => {
    const world = await ArchiveWorld.started(1);
    await archive(world, 1);
    const before = await world.chunks();
    await world.pass(60_000);
    assert.deepEqual(await world.chunks(), before);
  });

  it("archives nothing with --archive-keep 0s, in a drill, or for keys", async () => {
    const hasArchive = ({ names }: BackupWorld) => names.some((name) => name.startsWith("archive"));
    const world = await ArchiveWorld.started(1, "--archive-keep 0s");
    await archive(world, 1);
    assert.deepEqual((await world.exportAt("latest")).list, []);
    world.stopAll();
    world.name = "drill";
    world.flags = "--data drill --restore-from shop";
    await world.upAll();
    await archive(world, 2);
    assert.ok(!hasArchive(world));
    const keys = await BackupWorld.create(1);
    await keys.startAll(`--cluster shop --backup ${SHARE}`);
    await keys.exec("put a 1");
    await keys.pass(ARCHIVED_MS);
    assert.ok(!hasArchive(keys));
  });

  it("keeps the log and the dates during an outage, and does not delay writes", async () => {
    const world = await ArchiveWorld.started(1, SHORT_LOG);
    await archive(world, 1);
    world.store.disk.stall(50_000);
    const startMs = world.nowMs;
    const times = [];
    for (let number = 2; number <= 20; number += 1) {
      assert.ok(await world.tryInsert(number, 8));
      times.push(world.time);
    }
    assert.ok(world.nowMs - startMs < 10_000);
    await world.pass(30_000 + ARCHIVED_MS);
    assert.match(await world.exec("health -o json", 4), /archive_behind/);
    await world.pass(30_000);
    await world.exec("health");
    assert.deepEqual((await world.exportAt(times[1]!)).list, [1, 2, 3]);
    assert.equal(world.backups.length, 1);
  });

  it("continues after a failover with the dates that the new leader has recorded", async () => {
    const world = await ArchiveWorld.started(1);
    world.fail("write");
    await world.insert(1);
    await world.pass(1_000);
    const { time } = world;
    await world.insert(2);
    world.stopNode(await world.leaderId());
    world.fail();
    await world.pass(ARCHIVED_MS);
    assert.deepEqual((await world.exportAt(time)).list, [1]);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2]);
  });

  it("records a gap and takes one backup if the entries are gone", async () => {
    const world = await ArchiveWorld.started(1, SHORT_LOG);
    await archive(world, 1);
    const end = (await world.chunks()).at(-1)!.index;
    world.fail("write");
    let time = "";
    for (let number = 2; number <= 80; number += 1) {
      assert.ok(await world.tryInsert(number, 8));
      time ||= world.time;
    }
    world.fail();
    await world.pass(120_000);
    assert.equal((await world.chunks()).filter(({ followsGap }) => followsGap).length, 1);
    assert.equal(world.backups.length, 2);
    assert.match(await world.exec("events -o json"), /archive_gap/);
    const { exit, errors } = await world.exportAt(time);
    assert.deepEqual([exit, suggestions(errors)], [3, [end, world.backups[1]!.index]]);
    assert.equal((await world.exportAt("latest")).list!.length, 80);
    await world.exec(`backup verify ${SHARE}`);
  });

  it("never creates a missing destination directory", async () => {
    const world = await BackupWorld.create(1);
    const io = new FolderDestination(world.store.runtime!, "/absent").open(
      new AbortController().signal,
    );
    await assert.rejects(world.settle(io.write("archive/chunk", { totalBytes: 0, chunks: [] })));
    await assert.rejects(world.settle(io.list("")), { code: "not_found" });
  });

  it("writes the archive again after its folder was deleted", async () => {
    const world = await ArchiveWorld.started(1);
    await archive(world, 1);
    for (const { file } of await world.chunks()) await world.settle(world.io.remove(file));
    await archive(world, 2, 3);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3]);
  });

  it("does not continue the archive of an earlier cluster with the same id", async () => {
    const world = await ArchiveWorld.started(1, "--new --backup-every 10s --archive-keep 1m");
    await archive(world, 1, 2, 3, 4);
    const before = await world.chunks();
    await recreate(world);
    await archive(world, 5, 6, 7, 8, 9, 10);
    await world.pass(60_000);
    assert.match(await world.exec("health -o json", 4), /archive_behind/);
    assert.deepEqual(await world.chunks(), before, "retention has deleted a foreign chunk");
  });

  it("does not continue such an archive if it lacks the key of its last chunk", async () => {
    const world = await ArchiveWorld.started(1, "--new --backup-every 10s --archive-keep 1m");
    await archive(world, 1, 2);
    world.stopAll();
    await encryptLastEntry(world);
    const before = await world.chunks();
    await recreate(world);
    await archive(world, 3, 4, 5, 6);
    await world.pass(60_000);
    assert.deepEqual(await world.chunks(), before);
    assert.match(await world.exec("health -o json", 4), /archive_behind/);
  });

  it("continues its own archive if the key of the last chunk is lost", async () => {
    const { world } = await stopped();
    await encryptLastEntry(world);
    const { index } = (await world.chunks()).at(-1)!;
    await world.upAll();
    await archive(world, 4);
    assert.ok((await world.chunks()).at(-1)!.index > index);
  });

  it("continues if the last chunk has become unreadable", async () => {
    const world = await ArchiveWorld.started(1);
    await archive(world, 1);
    const { file, index } = (await world.chunks()).at(-1)!;
    world.store.disk.faults.onCall = ({ kind, path }) =>
      kind === "read" && path.endsWith(file) ? new FileError("EIO", path, "Bad sector") : "ok";
    await archive(world, 2, 3);
    assert.ok((await world.chunks()).at(-1)!.index > index);
  });

  it("lists only the recent chunks as a new leader, and finds a gap after the backup", async () => {
    const world = await BackupWorld.create(1);
    const ranges = Array.from({ length: 5_000 }, (_, at) => [at + 1, at + 1]);
    const files = [...ranges, [5_010, 5_020]].map((range) => {
      const indexes = range.map((index) => String(index).padStart(16, "0")).join(".");
      return `archive.id.changes/${indexes}.1.1.chunk`;
    });
    let listed: string[] = [];
    const listFolder = (
      _: string,
      after: string,
    ) => [listed = files.filter((file) => file > after)];
    const stopping = new AbortController();
    const options = {
      clock: world.store.runtime!.clock,
      stopping: stopping.signal,
      cluster: { clusterId: "id" },
      io: { listFolder },
      log: { firstIndex: 5_021 },
      afterApplied: new Set(),
      appliedIndex: () => 5_020,
      retainFrom: () => {},
      leads: () => true,
      checkDestination: () => Promise.resolve(4_900),
    };
    const archiver = new Archiver(options as unknown as ConstructorParameters<typeof Archiver>[0]);
    const running = archiver.run();
    await world.pass(100);
    stopping.abort();
    await world.settle(running);
    assert.ok(listed.length <= 1_000, `${listed.length} names need several requests to S3`);
    assert.deepEqual([archiver.lastChunk?.index, archiver.startIndex], [5_020, 5_010]);
  });

  it("deletes the partial chunk of a killed leader", async () => {
    const world = await ArchiveWorld.started(1, "--backup-every 10s");
    await archive(world, 1);
    const path = `${SHARE}/${(await world.chunks()).at(-1)!.file}.0123abcd.partial`;
    await world.settle(world.storeFiles.open(path, "create").then((file) => file.close()));
    await archive(world, 2);
    await world.nextBackup();
    await world.pass(1_000);
    assert.equal(world.store.disk.content(path), null);
  });

  it("blocks only one I/O thread if the destination hangs, so that the log can sync", async () => {
    const world = await BackupWorld.create(1);
    const calls: string[] = [];
    const { files } = world.store.runtime!;
    const readDirectory = (path: string) => new Promise<string[]>(() => calls.push(path));
    const hung = Object.assign(Object.create(files), { readDirectory });
    const runtime = Object.create(world.store.runtime!, { files: { value: hung } });
    const destination = new FolderDestination(runtime, SHARE);
    const list = () => destination.open(new AbortController().signal).list("");
    const settled = Promise.allSettled([list(), list()]);
    await world.pass(BACKUP_FOLDER_TIMEOUT_MS);
    const results = await world.settle(settled);
    assert.deepEqual(results.map(({ status }) => status), ["rejected", "rejected"]);
    assert.equal(calls.length, 1);
  });

  it("keeps the changes since the newest backup that is older than the period", async () => {
    const world = await ArchiveWorld.started(1, "--backup-every 10s --archive-keep 25s");
    await archive(world, 1, 2);
    const lostId = world.backups[0]!.clusterId;
    const lost = await world.chunks();
    await loseAllDisks(world);
    world.stopAll();
    world.flags += " --backup-every 10s --archive-keep 25s";
    await world.upAll();
    world.fail("remove");
    const times = await archive(world, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12);
    assert.match(await world.exec("events -o json"), /backup_not_removed/);
    await world.exec("health");
    assert.equal((await world.exportAt(times[1]!)).list!.at(-1), 4);
    world.fail();
    await world.nextBackup();
    await world.pass(1_000);
    const { backups } = world;
    const oldest = backups.findLast(({ timeMs }) => timeMs <= backups.at(-1)!.timeMs - 25_000)!;
    const [first] = await world.chunks();
    assert.ok(first!.firstIndex <= oldest.index && oldest.index <= first!.index);
    assert.equal((await world.exportAt(times[1]!)).exit, 3);
    assert.deepEqual(await world.chunks(lostId), lost);
  });
});
