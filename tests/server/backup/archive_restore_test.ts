import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FileError } from "../../../src/base/runtime/runtime.ts";
import { configurationOf } from "../../../src/base/types.ts";
import { type Logger, silentLogger } from "../../../src/base/logger.ts";
import { encodeChecksummed } from "../../../src/core/storage/checked_message.ts";
import { readIdentity } from "../../../src/core/storage/directory/identity_file.ts";
import {
  type Chunk,
  chunkPrefix,
  readChunk,
  writeChunk,
} from "../../../src/server/backup/archive/archive_chunk.ts";
import { backupFileName } from "../../../src/server/backup/destination/backup_names.ts";
import type { DestinationIo } from "../../../src/server/backup/destination/destination.ts";
import { readHistories, ScanCache } from "../../../src/server/backup/restore/destination_survey.ts";
import {
  decodeRecord,
  encodeRecord,
} from "../../../src/server/backup/destination/membership_record.ts";
import { restoreBackup } from "../../../src/server/backup/restore/restore_backup.ts";
import { RestoreCheck } from "../../../src/server/backup/schedule/restore_check.ts";
import { rejectionError } from "../../../src/server/backup/s3/s3_errors.ts";
import type { BackedUpNode } from "../../../src/server/node/options/node_wiring.ts";
import { ARCHIVED_MS, ArchiveWorld, type Exported } from "./archive_world.ts";
import { IDS, SHARE } from "./backup_world.ts";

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
async function stopped(flags = "") {
  const world = await ArchiveWorld.started(1, flags);
  await world.pass(ARCHIVED_MS);
  const times = await archive(world, 1, 2, 3);
  world.stopAll();
  return { world, times, middle: (await world.chunks()).at(-2)! };
}

async function loseAllDisks(world: ArchiveWorld, flags = "--restore latest"): Promise<void> {
  world.stopAll();
  world.flags = `--data data-${world.world.machines.length} ${flags}`;
  await world.upAll();
}

/** Writes 9 to the running cluster, and returns its list. */
async function listAfterWrite(world: ArchiveWorld): Promise<number[]> {
  world.changes.clear();
  await world.insert(9);
  return [...world.changes.values()].at(-1)!.list;
}

/** Restores into a directory of node 1. */
function restore(world: ArchiveWorld, flags: string, data = "manual") {
  const line = `backup restore ${SHARE} --data ${data} --id 1 -o json ${flags}`.trim();
  return world.outcome(world.start(line, world.machineOf(1))).finally(() => world.stopAll());
}

async function startRestored(world: ArchiveWorld, data = "manual"): Promise<void> {
  world.flags = `--data ${data}`;
  world.up(1);
  await world.leaderId();
}

/** Runs an automatic restore without a node, and returns its record. */
async function restoreWith(world: ArchiveWorld, io: Partial<DestinationIo> = {}, options = {}) {
  const runtime = world.store.runtime!;
  const destination = { name: SHARE, open: () => ({ ...world.io, ...io }) };
  const { signal } = new AbortController();
  const context = { runtime, destination, signal, dataPath: "/restored", logger: silentLogger };
  await world.settle(
    restoreBackup({ ...context, ...options }, { backup: world.backups[0]!, nodeId: 1 }),
  );
  return (await world.settle(readIdentity(runtime, "/restored"))).recoveries![0]!;
}

/** Writes the chunk's only entry again, under another name. */
async function copyChunk(world: ArchiveWorld, chunk: Chunk, changes = {}): Promise<void> {
  const read = await world.settle(readChunk(world.io, chunk));
  assert.ok(typeof read === "object");
  const { index, timeMs, record: bytes } = read.entries[0]!;
  const batch = { firstIndex: index, lastIndex: index, bytes, dates: [timeMs + 1] };
  const { clusterId: id, clusterName } = world.backups[0]!;
  const writer = { ...read.members, id, clusterName, followsGap: false };
  await world.settle(writeChunk(world.io, { ...batch, ...writer, ...changes }));
}

/** Release 0.5.0 writes its membership records without `createdMs`. */
async function removeCreationTimes(world: ArchiveWorld): Promise<void> {
  const { disk } = world.store;
  for (const name of disk.list(SHARE).filter((name) => name.endsWith(".members"))) {
    const record = decodeRecord(disk.content(`${SHARE}/${name}`)!)!;
    const { createdMs: _, ...lineage } = record.lineage;
    const bytes = encodeRecord({ ...record, lineage });
    await world.settle(world.io.write(name, { totalBytes: bytes.length, chunks: [bytes] }));
  }
}

const holes = {
  missing: (world: ArchiveWorld, { file }: Chunk) => world.settle(world.io.remove(file)),
  damaged: (world: ArchiveWorld, { file }: Chunk) =>
    world.store.disk.corrupt({ path: `${SHARE}/${file}`, offset: 100, mask: 1 }),
  async foreign(world: ArchiveWorld, chunk: Chunk) {
    const configuration = configurationOf([{ id: 1, address: "", instanceId: "ab".repeat(16) }], 1);
    await copyChunk(world, chunk, { configuration, sinceIndex: 0 });
    await world.settle(world.io.remove(chunk.file));
  },
};

function denyAccess(world: ArchiveWorld, name: string | RegExp): void {
  world.store.disk.faults.onCall = ({ path }) =>
    (typeof name === "string" ? path.includes(name) : name.test(path))
      ? new FileError("EACCES", path, "Permission denied")
      : "ok";
}

describe("an automatic restore", () => {
  it("applies the archive twice in a row, whatever the node's archive settings are", async () => {
    const { world } = await stopped();
    await loseAllDisks(world);
    await archive(world, 4);
    await loseAllDisks(world, "--restore latest --archive-keep 0s");
    assert.deepEqual(await listAfterWrite(world), [1, 2, 3, 4, 9]);
    await world.exec("health");
  });

  it("keeps rows and keys, and raises revisions, if all nodes crash during it", async () => {
    const world = await ArchiveWorld.started(1);
    let highest = 0;
    for (const calls of [10, 40, 70]) {
      const { revision } = await world.document(`put k ${calls}`);
      assert.ok(revision > highest);
      highest = revision;
      await archive(world, calls);
      world.stopAll();
      world.flags = `--data data-${calls} --restore latest`;
      let left = calls;
      world.machineOf(1).disk.faults.onCall = ({ path }) => {
        if (/\/(log|snapshots|machine_state)/.test(path)) left -= 1;
        return "ok";
      };
      for (const id of IDS) world.up(id);
      for (let steps = 0; left > 0; steps += 1) {
        assert.ok(steps < 1_000, "node 1 does not restore");
        await world.pass(5);
      }
      world.stopAll();
      await world.upAll();
      assert.equal((await world.exec("get k")).trim(), String(calls));
    }
    assert.deepEqual(await listAfterWrite(world), [10, 40, 70, 9]);
  });

  it("applies an archive in which the format is upgraded", async () => {
    const { world } = await stopped("--hold-format");
    world.flags = "";
    await world.upAll();
    await archive(world, 4, 5);
    await loseAllDisks(world);
    assert.deepEqual(await listAfterWrite(world), [1, 2, 3, 4, 5, 9]);
  });

  for (const [name, cause] of Object.entries(holes)) {
    it(`stops before a ${name} chunk, where --at latest fails`, async () => {
      const { world, middle } = await stopped();
      const [before, , after] = (await world.chunks()).slice(-3);
      await cause(world, middle);
      const { index, lostFromMs, lostToMs } = await restoreWith(world);
      assert.deepEqual([index, lostFromMs, lostToMs], [
        before!.index,
        before!.timeMs,
        after!.timeMs,
      ]);
      const { exit, errors } = await restore(world, "--at latest");
      assert.equal(exit, name === "missing" ? 3 : 9);
      assert.ok(errors.includes(`--at ${index}`), errors);
      assert.equal(world.machineOf(1).disk.content("manual/restoring"), null);
    });
  }

  it("uses an intact chunk that replaces a damaged one", async () => {
    const { world, middle } = await stopped();
    await copyChunk(world, middle);
    holes.damaged(world, middle);
    const { index, lostToMs } = await restoreWith(world);
    assert.deepEqual([index, lostToMs], [middle.index + 1, undefined]);
  });

  it("requests the next chunks before the first one has arrived", async () => {
    const { world } = await stopped();
    const pending = new Set<string>();
    let pendingMax = 0;
    const read: DestinationIo["read"] = (file, range) => {
      pendingMax = Math.max(pendingMax, pending.add(file).size);
      return world.io.read(file, range).finally(() => pending.delete(file));
    };
    await restoreWith(world, { read });
    assert.ok(pendingMax >= 3, `${pendingMax} reads at once`);
  });

  it("ignores an unreadable chunk after a hole or after the target", async () => {
    const { world, middle } = await stopped();
    const [before, , after] = (await world.chunks()).slice(-3);
    denyAccess(world, after!.file);
    assert.equal((await restore(world, `--at ${middle.index}`)).exit, 0);
    holes.damaged(world, middle);
    assert.equal((await restoreWith(world)).index, before!.index);
  });

  it("fails if it cannot list or read the archive, or if a newer release wrote it", async () => {
    const { world, middle } = await stopped();
    denyAccess(world, "/archive.");
    await assert.rejects(restoreWith(world), { code: "EACCES" });
    denyAccess(world, middle.file);
    await assert.rejects(restoreWith(world), { code: "bad_data" });
    world.fail();
    const header = { magic: "RAFTARCH", formatVersion: 99, generation: 0 };
    const newer = Promise.resolve(encodeChecksummed(header, new Uint8Array(8)));
    const read: DestinationIo["read"] = (file, range) =>
      file === middle.file ? newer : world.io.read(file, range);
    await assert.rejects(restoreWith(world, { read }), { code: "bad_data" });
  });

  for (const moment of ["listFolder", "read"] as const) {
    it(`plans again if retention deletes a chunk before its ${moment} call`, async () => {
      const { world, middle } = await stopped();
      await world.upAll();
      await world.exec(`backup run ${SHARE}`);
      world.stopAll();
      const newer = world.backups[1]!;
      let isPruned = false;
      const pruneBefore = async (name: string): Promise<void> => {
        isPruned ||= name.startsWith("archive.");
        if (isPruned) await world.io.remove(middle.file);
      };
      const pruning: Partial<DestinationIo> = {
        read: (name, range) => pruneBefore(name).then(() => world.io.read(name, range)),
        async *listFolder(folder, after) {
          await pruneBefore(folder);
          yield* world.io.listFolder(folder, after);
        },
      };
      const { index, lostToMs } = await restoreWith(world, {
        list: async (prefix) =>
          (await world.io.list(prefix)).filter(({ name }) => isPruned || name !== newer.file),
        [moment]: pruning[moment],
      });
      assert.deepEqual([index, lostToMs], [newer.index, undefined]);
    });
  }
});

describe("a SQL cluster whose S3 credentials do not cover the archive", () => {
  const OFF = "--restore latest --archive-keep 0s";

  function reject({ store }: ArchiveWorld, paths: RegExp, code = "AccessDenied"): void {
    const request = { host: "s3", proxy: null, bodyBytes: 0, isEndpointProven: true };
    const error = rejectionError({ status: 403, code, summary: code }, request);
    store.disk.faults.onCall = ({ path }) => paths.test(path) ? error as never : "ok";
  }

  it("is restored and healthy if the archive is off", async () => {
    const world = await ArchiveWorld.started(1, `${OFF} --new`);
    reject(world, /archive\./);
    await world.insert(1);
    await world.exec(`backup run ${SHARE}`);
    await loseAllDisks(world, OFF);
    assert.deepEqual(await listAfterWrite(world), [1, 9]);
    await world.pass(12_000);
    await world.exec("health");
  });

  it("logs a warning if its restore skips the archive", async () => {
    const { world } = await stopped();
    reject(world, /archive\./);
    const events: unknown[] = [];
    const logger: Logger = {
      ...silentLogger,
      warn: (_, fields) => void events.push(fields?.["event"]),
    };
    const { index } = await restoreWith(world, {}, { logger, isArchiveOff: true });
    assert.deepEqual([index, events], [world.backups[0]!.index, ["archive_skipped"]]);
  });

  it("gives a drill and a manual restore advice that works", async () => {
    const { world } = await stopped();
    reject(world, /archive\./);
    const restore = `backup restore ${SHARE} --data manual --id 1`;
    assert.match((await world.run(restore)).errors, /archive\.\*[^]*--file NAME/);
    await world.exec(`${restore} --file ${world.backups[0]!.file}`);
    world.name = "drill";
    world.flags = "--data new --restore-from shop";
    const { errors } = await world.outcome(IDS.map((id) => world.up(id))[0]!);
    assert.match(errors, /archive\.\*[^]*--archive-keep 0s/);
    world.stopAll();
    world.flags += " --archive-keep 0s";
    await world.upAll();
  });

  const failures = [
    ["the archive is on", "--restore latest", /archive\./, "AccessDenied"],
    ["the token has expired", OFF, /archive\./, "ExpiredToken"],
    ["a listed chunk is unreadable", OFF, /\.changes\/\d/, "AccessDenied"],
  ] as const;
  for (const [condition, flags, paths, code] of failures) {
    it(`is not restored if ${condition}`, async () => {
      const { world } = await stopped();
      reject(world, paths, code);
      world.flags = `--data new ${flags}`;
      const { exit, errors } = await world.outcome(IDS.map((id) => world.up(id))[0]!);
      assert.notEqual(exit, 0);
      assert.ok(errors.includes(code), errors);
      assert.equal(errors.includes("archive.*"), code === "AccessDenied", errors);
      assert.equal(errors.includes("--archive-keep 0s"), flags !== OFF, errors);
    });
  }
});

describe("the finding restore_incomplete", () => {
  it("outlasts the restoring node and another restore, until it is cleared", async () => {
    const { world, middle } = await stopped();
    holes.damaged(world, middle);
    await loseAllDisks(world);
    await archive(world, 4);
    const { clusterId } = world.backups.at(-1)!;
    world.stopNode(1);
    assert.match((await world.run("health -o json")).output, /restore_incomplete/);
    await loseAllDisks(world);
    assert.match(await world.exec("health -o json", 4), /restore_incomplete/);
    assert.deepEqual(await listAfterWrite(world), [1, 4, 9]);
    await world.exec(`backup clear-alarm ${SHARE} ${world.backups[0]!.clusterId}`, 3);
    await world.exec(`backup clear-alarm ${SHARE} ${clusterId}`);
    await world.pass(3_000);
    await world.exec("health");
  });

  it("appears in a drill, which writes nothing to the destination", async () => {
    const { world, middle } = await stopped();
    holes.damaged(world, middle);
    const { names } = world;
    world.name = "drill";
    await loseAllDisks(world, "--restore-from shop");
    assert.match(await world.exec("health -o json", 4), /restore_incomplete/);
    assert.deepEqual([await listAfterWrite(world), world.names], [[1, 9], names]);
  });
});

describe("a manually restored cluster without a backup", () => {
  /** Goes back to the first change, before the latest backup. No further backup succeeds. */
  async function rolledBack(denied = /\.snapshot\./): Promise<ArchiveWorld> {
    const { world, times } = await stopped();
    await world.upAll();
    await world.exec(`backup run ${SHARE}`);
    world.stopAll();
    await restore(world, `--at ${times[0]}`);
    denyAccess(world, denied);
    await startRestored(world);
    await world.pass(ARCHIVED_MS);
    return world;
  }

  it("keeps its cut through two losses, and its own writes are reported as lost", async () => {
    const world = await rolledBack();
    await archive(world, 7);
    await loseAllDisks(world);
    world.stopAll();
    world.fail();
    await loseAllDisks(world);
    assert.deepEqual(await listAfterWrite(world), [1, 9]);
    assert.match(await world.exec("health -o json", 4), /restore_incomplete/);
  });

  it("makes an export warn that it includes the undone changes", async () => {
    const world = await rolledBack();
    world.stopAll();
    world.fail();
    const latest = await world.exportAt("latest");
    const cutIndex = /undid with --at (\d+)/.exec(latest.errors)?.[1];
    assert.ok(cutIndex !== undefined, latest.errors);
    const atCut = await world.exportAt(cutIndex);
    assert.deepEqual([latest.list, atCut.list, atCut.errors], [[1, 2, 3], [1], ""]);
  });

  it("keeps its cut if it could not list the old archive", async () => {
    const world = await rolledBack(/\.snapshot\.|archive\./);
    world.stopAll();
    world.fail();
    await loseAllDisks(world);
    assert.deepEqual(await listAfterWrite(world), [1, 9]);
  });

  for (const denied of [/\.snapshot\./, /\.snapshot\.|archive\./]) {
    it(`does not cut off an original that has written since, if ${denied} failed`, async () => {
      const world = await rolledBack(denied);
      world.stopAll();
      // Only the original's chunks show that it is running.
      denyAccess(world, ".members.");
      world.flags = "";
      for (const id of IDS) world.up(id);
      await world.leaderId();
      await archive(world, 4);
      world.stopAll();
      world.fail();
      await loseAllDisks(world);
      assert.deepEqual(await listAfterWrite(world), [1, 2, 3, 4, 9]);
      await world.exec("health");
    });
  }
});

describe("the nodes with --restore latest", () => {
  it("wait for a replay that outlasts --restore-after", async () => {
    const { world } = await stopped();
    const { disk } = world.machineOf(1);
    let hasStalled = false;
    disk.faults.onCall = ({ path }) => {
      if (hasStalled || !path.includes("machine_state")) return "ok";
      hasStalled = true;
      disk.stall(15_000);
      return "ok";
    };
    await loseAllDisks(world, "--restore latest --restore-after 1s");
    assert.ok(hasStalled);
    assert.equal(world.names.filter((name) => name.endsWith(".restored")).length, 1);
  });

  it("wait while new chunks appear", async () => {
    const { world } = await stopped();
    const last = (await world.chunks()).at(-1)!;
    const hasRestored = () => world.names.some((name) => name.endsWith(".restored"));
    world.flags = "--data new --restore latest --restore-after 10s";
    world.up(1);
    for (let count = 1; count <= 4; count += 1) {
      await copyChunk(world, last, { dates: [last.timeMs + count] });
      await world.pass(5_000);
    }
    assert.ok(!hasRestored());
    await world.pass(10_000);
    assert.ok(hasRestored());
  });

  it("report an unreadable chunk before a restore needs it", async () => {
    const { world, middle } = await stopped("--restore latest --new");
    await world.upAll();
    denyAccess(world, middle.file);
    await world.pass(25_000);
    assert.match(await world.exec("health -o json", 4), /backup_late/);
    world.fail();
    await world.pass(3_000);
    await world.exec("health");
  });

  it("open the chunks of a long archive in turn, and list one page for each check", async () => {
    const { world } = await stopped();
    const { clusterId, index } = world.backups.at(-1)!;
    const chunkAt = (at: number): string =>
      `${chunkPrefix(clusterId, at)}.${String(at).padStart(16, "0")}.1.9.chunk`;
    const opened: string[] = [];
    const io: DestinationIo = {
      ...world.io,
      async *listFolder(folder, after) {
        const first = Number(after.slice(folder.length));
        yield Array.from({ length: 10 }, (_, at) => chunkAt(first + at));
        assert.fail("the check has listed a second page");
      },
      read(file, range) {
        if (!file.endsWith(".chunk")) return world.io.read(file, range);
        opened.push(file);
        return Promise.resolve(new Uint8Array(1));
      },
    };
    const node = { cluster: { clusterId }, changes: { hasDatabase: true } } as BackedUpNode;
    const check = new RestoreCheck(node, {
      runtime: world.store.runtime!,
      destination: { name: SHARE, open: () => io },
      restoreLatest: true,
      refusesRestore: () => false,
      onNoBackup: assert.fail,
    });
    const histories = await world.settle(readHistories(io, world.name));
    for (let round = 0; round < 3; round += 1) {
      await world.settle(check.checkListing(histories, new ScanCache()));
      assert.equal(check.note, null);
    }
    assert.deepEqual(opened, Array.from({ length: 12 }, (_, at) => chunkAt(index + at)));
  });
});

describe("raft backup restore", () => {
  it("checks the space first, and a failed first start names --at and can be repeated", async () => {
    const { world } = await stopped();
    const { disk } = world.machineOf(1);
    disk.faults.capacityBytes = disk.usedBytes + 1_000;
    assert.equal((await restore(world, "--at latest")).exit, 10);
    disk.faults.capacityBytes = Infinity;
    await restore(world, "--at latest");
    disk.faults.onCall = ({ kind, path }) =>
      kind === "write" && path.includes("snapshots/")
        ? new FileError("ENOSPC", path, "Full")
        : "ok";
    world.flags = "--data manual";
    assert.match((await world.outcome(world.up(1))).errors, /--at INDEX/);
    disk.faults.onCall = () => "ok";
    world.stopAll();
    await startRestored(world);
    await world.pass(500);
    assert.equal(world.backups.length, 2, "the first backup is taken at once");
    assert.deepEqual(await listAfterWrite(world), [1, 2, 3, 9]);
  });

  it("includes the archive by default", async () => {
    const { world } = await stopped();
    assert.equal((await restore(world, "")).exit, 0);
    await startRestored(world);
    assert.deepEqual(await listAfterWrite(world), [1, 2, 3, 9]);
  });

  it("restores exactly the backup that --file names", async () => {
    const { world } = await stopped();
    const { errors } = await restore(world, `--file ${world.backups[0]!.file}`);
    assert.match(errors, /warning.*--at latest/);
    await startRestored(world);
    assert.deepEqual(await listAfterWrite(world), [9]);
  });

  it("goes back by an age, and prints the point reached", async () => {
    const { world, middle } = await stopped();
    const { output, errors } = await restore(world, "--at 9s");
    const { index, reached } = JSON.parse(output);
    assert.deepEqual([index, Date.parse(reached)], [middle.index, middle.timeMs]);
    assert.match(errors, /warning.*--at latest/);
    await startRestored(world);
    assert.deepEqual(await listAfterWrite(world), [1, 2, 9]);
  });
});

/** Expects that the export of that time fails. Repeats it with the first concrete suggestion. */
async function followFirstAdvice(world: ArchiveWorld, time: string): Promise<Exported> {
  const { exit, errors } = await world.exportAt(time);
  assert.equal(exit, 3);
  const [, index, file] = /--at (\d+)|(--at with --file|--file \S+snapshot)/.exec(errors)!;
  return await (index === undefined ? world.exportAt(time, file) : world.exportAt(index));
}

describe("--at", () => {
  it("first suggests the earlier cluster's archive if a cluster has no backup", async () => {
    const { world } = await stopped();
    await loseAllDisks(world);
    await world.pass(ARCHIVED_MS);
    const [time] = await archive(world, 4);
    const { clusterId } = world.backups.at(-1)!;
    await loseAllDisks(world);
    await world.pass(ARCHIVED_MS);
    world.stopAll();
    for (const backup of world.backups.filter((one) => one.clusterId === clusterId)) {
      await world.settle(world.io.remove(backupFileName(backup, "verified")));
    }
    assert.deepEqual((await followFirstAdvice(world, time!)).list, [1, 2, 3]);
  });

  it("first suggests the point before a missing chunk, and not the last backup", async () => {
    const { world, times, middle } = await stopped();
    await holes.missing(world, middle);
    assert.deepEqual((await followFirstAdvice(world, times[1]!)).list, [1]);
  });

  it("reaches the times and indexes of an ancestor, and of an abandoned cluster", async () => {
    const { world, times, middle } = await stopped();
    await loseAllDisks(world);
    await world.pass(ARCHIVED_MS);
    const [abandoned] = await archive(world, 4, 5);
    world.stopAll();
    await restore(world, `--at ${times[0]}`);
    await startRestored(world);
    await archive(world, 6);
    const points = [times[1]!, middle.index, abandoned!, "latest"];
    const lists = [];
    for (const at of points) lists.push((await world.exportAt(at)).list);
    assert.deepEqual(lists, [[1, 2], [1, 2], [1, 2, 3, 4], [1, 6]]);
    const { clusterId } = world.backups[0]!;
    const bytes = (await world.chunks(clusterId)).reduce((sum, one) => sum + one.bytes, 0);
    const { archives } = await world.document(`backup ls ${SHARE}`);
    assert.deepEqual([archives.length, archives[0]], [3, { clusterId, bytes }]);
  });

  for (const origin of ["restored", "recovered"]) {
    it(`refuses a time at which a ${origin} cluster could not reach the destination`, async () => {
      const { world, times } = await stopped();
      const data = origin === "restored" ? "manual" : "raft-data/1";
      if (origin === "restored") await restore(world, "--at latest");
      else {
        const line = world.start(
          `recover apply --data ${data} --id 1 --confirm shop`,
          world.machineOf(1),
        );
        assert.equal((await world.outcome(line)).exit, 0);
      }
      world.stopAll();
      denyAccess(world, SHARE);
      await startRestored(world, data);
      const [time] = await archive(world, 4, 5);
      world.fail();
      await world.nextBackup();
      await archive(world, 6);
      assert.equal((await world.exportAt(time!)).exit, 3);
      assert.deepEqual((await world.exportAt(times[2]!)).list, [1, 2, 3]);

      world.stopAll();
      await removeCreationTimes(world);
      await startRestored(world, data);
      await world.pass(2 * ARCHIVED_MS);
      assert.equal((await world.exportAt(time!)).exit, 3);
    });
  }

  it("requires --file for a time at which a trial restore may have run", async () => {
    const { world } = await stopped();
    const first = world.backups[0]!;
    await restore(world, "");
    await startRestored(world);
    await archive(world, 7);
    world.stopAll();
    world.flags = "";
    for (const id of IDS) world.up(id);
    await world.leaderId();
    const [time] = await archive(world, 4, 5);
    world.stopAll();
    await restore(world, `--at latest --file ${first.file}`, "second");
    await startRestored(world, "second");
    await archive(world, 6);
    assert.equal((await world.exportAt(time!)).exit, 10);
    assert.deepEqual((await world.exportAt(time!, `--file ${first.file}`)).list, [1, 2, 3, 4]);
    assert.deepEqual((await world.exportAt("latest")).list, [1, 2, 3, 4, 5, 6]);
  });

  it("names the last backup before a time that the archive no longer has", async () => {
    const world = await ArchiveWorld.started(1, "--backup-every 5s --archive-keep 10s");
    const times = await archive(world, 1, 2, 3, 4, 5, 6, 7);
    const { file } = world.backups.findLast(({ timeMs }) => timeMs <= Date.parse(times[2]!))!;
    const { exit, errors } = await world.exportAt(times[2]!);
    assert.deepEqual([exit, /--file (\S+snapshot)/.exec(errors)?.[1]], [3, file]);
  });
});
