/** Checks the log and the snapshots while the node itself changes them. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import { openDataDirectory } from "../../../../src/core/storage/directory/data_directory.ts";
import { removeTree } from "../../../../src/core/storage/directory/machine_directory.ts";
import type { Log } from "../../../../src/core/storage/log/log.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import type { SnapshotStore } from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import { restartLog } from "../../../../src/core/storage/stores.ts";
import { fileWith, wrapFiles } from "../../../kit/altered_runtime.ts";
import { appendTestEntries } from "../log/append_durably.ts";
import { DATA_PATH, LogMachine } from "../log/simulated_log_machine.ts";
import { MemoryFiles } from "../memory_files.ts";
import { fileOf, metaOf, openStore, send, writeSnapshot } from "../snapshots/snapshot_world.ts";

const segmentBytes = 65_536;

/** Opens all stores of a new data directory, and records the losses that it reports. */
async function openWatched(runtime: Runtime) {
  const directory = await openDataDirectory(runtime, { path: DATA_PATH, nodeId: 1, segmentBytes });
  await directory.openHardState();
  const log = await directory.openLog({ segmentBytes });
  const snapshots = await directory.openSnapshots();
  const losses: (string | null)[] = [];
  const watcher = directory.watchPlace((loss) => losses.push(loss), snapshots);
  return { directory, log, snapshots, losses, watcher };
}

async function fillSegments(log: Log, count: number): Promise<void> {
  for (let at = 0; at < count; at += 1) {
    const payloadBytes = segmentBytes / 3;
    await appendTestEntries(log, {
      firstIndex: log.lastIndex + 1,
      count: 2,
      term: 1,
      payloadBytes,
    });
  }
}

/** Transfers a snapshot from another store. The caller finishes the returned receiver. */
async function transfer(snapshots: SnapshotStore, index: number) {
  const source = await openStore(new MemoryFiles().runtime);
  const bytes = await fileOf(source, await writeSnapshot(source, index, "c"));
  const receiver = await snapshots.receive({ ...metaOf(index, "c"), totalBytes: bytes.length });
  await send(receiver, bytes, { pieceBytes: 1_500 });
  return receiver;
}

/** Gives `isInPlace` the latency of a real call. In the simulator, it takes no time. */
function withSlowChecks(runtime: Runtime): Runtime {
  const { name, version, clock, random, network } = runtime;
  const files = wrapFiles(runtime.files, (file) =>
    fileWith(file, {
      isInPlace: async () => {
        await runtime.files.size(file.path);
        const isInPlace = await file.isInPlace!();
        await runtime.files.size(file.path);
        return isInPlace;
      },
    }));
  const { replacesOnlyClosedFiles } = runtime.files;
  return { name, version, clock, random, network, files: { ...files, replacesOnlyClosedFiles } };
}

describe("The check of the log and the snapshots", () => {
  it("reports no loss during truncation, compaction and the replacement of snapshots", async () => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const machine = await LogMachine.started(seed, { replacesOnlyClosedFiles: seed % 2 === 0 });
      await machine.run(async (runtime) => {
        const { log, snapshots, losses, watcher } = await openWatched(withSlowChecks(runtime));
        let isDone = false;
        const checks = (async () => {
          while (!isDone) await watcher.look();
        })();
        await fillSegments(log, 6);
        await log.truncateSuffix(7);
        await writeSnapshot(snapshots, 4, "a");
        await log.truncatePrefix(5);
        await writeSnapshot(snapshots, 6, "b");
        await fillSegments(log, 2);
        await (await transfer(snapshots, 30)).finish();
        await restartLog(log, 30);
        // This entry needs a larger segment, which replaces the empty one.
        const payloadBytes = 2 * segmentBytes;
        await appendTestEntries(log, { firstIndex: 31, count: 1, term: 1, payloadBytes });
        isDone = true;
        await checks;
        assert.deepEqual(losses, [], `seed ${seed}`);
      });
    }
  });

  it("reports no loss if a newer snapshot replaces the one that is being checked", async () => {
    const machine = await LogMachine.started("replaced");
    await machine.run(async ({ name, version, clock, random, network, files: real }) => {
      let beforeSize: (() => Promise<unknown>) | null = null;
      const size = async (path: string): Promise<number | null> => {
        const step = beforeSize;
        beforeSize = null;
        await step?.();
        return await real.size(path);
      };
      const runtime = { name, version, clock, random, network, files: { ...real, size } };
      const { snapshots, watcher } = await openWatched(runtime);
      await writeSnapshot(snapshots, 10, "a");
      beforeSize = () => writeSnapshot(snapshots, 20, "b");
      assert.equal(await watcher.look(), null);
      assert.equal(snapshots.latest?.meta.lastIncludedIndex, 20);
    });
  });

  it("keeps the newest snapshot if a written and a received one are stored at the same time", async () => {
    for (let seed = 1; seed <= 60; seed += 1) {
      const machine = await LogMachine.started(seed);
      await machine.run(async (runtime) => {
        const { snapshots, watcher } = await openWatched(runtime);
        const receiver = await transfer(snapshots, 30);
        let received: Promise<unknown> | null = null;
        machine.disk.faults.onCall = ({ kind, path }) => {
          if (kind === "sync" && path.includes("/snapshots/")) {
            received ??= Promise.resolve().then(() => receiver.finish());
          }
          return "ok";
        };
        await writeSnapshot(snapshots, 10, "a").catch(() => {});
        await received;
        assert.equal(snapshots.latest?.meta.lastIncludedIndex, 30);
        assert.equal(await watcher.look(), null, `seed ${seed}`);
      });
    }
  });

  it("ends the loss of the snapshots folder when a snapshot is received", async () => {
    const machine = await LogMachine.started("received");
    await machine.run(async (runtime) => {
      const { snapshots, watcher } = await openWatched(runtime);
      await writeSnapshot(snapshots, 10, "a");
      await removeTree(runtime.files, "/data/snapshots");
      assert.notEqual(await watcher.look(), null);
      await (await transfer(snapshots, 30)).finish();
      assert.equal(await watcher.look(), null);
    });
  });

  it("detects a deleted segment on a system without usable inode numbers", async () => {
    const machine = await LogMachine.started("no inodes");
    await machine.run(async ({ name, version, clock, random, network, files: real }) => {
      const files = wrapFiles(real, (file) => fileWith(file, { isInPlace: async () => false }));
      const { log, watcher } = await openWatched({ name, version, clock, random, network, files });
      await fillSegments(log, 3);
      assert.equal(await watcher.look(), null);
      await real.remove(`/data/log/${machine.disk.list("/data/log").at(-1)}`);
      assert.notEqual(await watcher.look(), null);
    });
  });

  it("needs no files for a custom log and a custom snapshot store", async () => {
    const machine = await LogMachine.started("custom");
    await machine.run(async (runtime) => {
      const directory = await openDataDirectory(runtime, {
        path: DATA_PATH,
        nodeId: 1,
        segmentBytes,
      });
      await SegmentedLog.open(runtime, { path: "/elsewhere", segmentBytes, create: true });
      const snapshots = await openStore(new MemoryFiles().runtime);
      await writeSnapshot(snapshots, 10, "a");
      for (const name of ["log", "snapshots"]) await removeTree(runtime.files, `/data/${name}`);
      assert.equal(await directory.watchPlace(() => {}, snapshots).look(), null);
    });
  });

  it("lets a witness test its disk after the spare folder was deleted", async () => {
    const machine = await LogMachine.started("probe");
    await machine.run(async (runtime) => {
      const { directory, losses } = await openWatched(runtime);
      await removeTree(runtime.files, "/data/spare");
      await directory.probeWrites("write");
      assert.deepEqual(losses, []);
    });
  });
});
