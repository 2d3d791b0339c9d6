/**
 * Snapshots with failing syncs, and with files that are removed while they are read. Crashes are
 * tested in crash_points_test.ts.
 */
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { FileError } from "../../../../src/base/runtime/runtime.ts";
import type { SnapshotDirectory } from "../../../../src/core/storage/snapshots/snapshot_directory.ts";
import type { Index } from "../../../../src/base/types.ts";
import { LogMachine } from "../log/simulated_log_machine.ts";
import { MemoryFiles } from "../memory_files.ts";
import {
  fileOf,
  hex,
  metaOf,
  openStore,
  send,
  stateOf,
  verifySnapshot,
  writeSnapshot,
} from "./snapshot_world.ts";

const CHUNK_BYTES = 1_500;

/** The snapshot file for index 30, as another node would send it. */
let sent: Uint8Array = new Uint8Array(0);

before(async () => {
  const store = await openStore(new MemoryFiles().runtime);
  sent = await fileOf(store, await writeSnapshot(store, 30, "c"));
});

/** Receives the snapshot at index 30, resuming a partial transfer if there is one. */
async function receiveSent(store: SnapshotDirectory): Promise<void> {
  const receiver = await store.receive({ ...metaOf(30, "c"), totalBytes: sent.length });
  await send(receiver, sent, { pieceBytes: CHUNK_BYTES });
  await receiver.finish();
}

/** Asserts that the store has an intact snapshot at index `reported` or later. */
async function verifyStore(store: SnapshotDirectory, reported: Index): Promise<void> {
  const { latest } = store;
  const index = latest?.meta.lastIncludedIndex ?? 0;
  assert.ok(index >= reported, `found index ${index}, but ${reported} was reported`);
  if (latest !== null) await verifySnapshot(store, latest, index);
}

describe("SnapshotDirectory on a faulty disk", () => {
  it("a reader continues after its file is replaced and removed (bug: mixed snapshot chunks)", async () => {
    const machine = await LogMachine.started("reader");
    await machine.run(async (runtime) => {
      const store = await openStore(runtime);
      const old = await writeSnapshot(store, 10, "a");
      const whole = await fileOf(store, old);
      const reader = await store.openReader(old);
      const half = Math.floor(old.totalBytes / 2);
      const first = await reader.read(0, half);
      await writeSnapshot(store, 20, "b");
      assert.equal(machine.disk.list("/data/snapshots").length, 1);
      const second = await reader.read(half, old.totalBytes);
      assert.equal(hex(first) + hex(second), hex(whole));
      await reader.close();
      await store.close();
    });
  });

  it("does not resume a snapshot transfer from a partial file whose sync failed, although the file is still readable (bug: failed sync ignored)", async () => {
    const machine = await LogMachine.started("failed sync");
    await machine.run(async (runtime) => {
      const store = await openStore(runtime);
      let isWritten = false;
      machine.disk.faults.onCall = ({ kind, path, number }) => {
        isWritten ||= kind === "write";
        if (kind !== "sync" || !isWritten) return "ok";
        // The kernel now marks the pages clean, and the process dies before it removes the file.
        machine.killAtCall(number + 1);
        return new FileError("EIO", path, "broken by a test");
      };
      await receiveSent(store);
    });
    assert.equal(machine.runtime, null);
    machine.disk.faults.onCall = null;
    const next = machine.restartProcess();
    await machine.run(async () => receiveSent(await openStore(next)));
    await machine.rebootAndRun(async (last) => verifyStore(await openStore(last), 30));
  });

  it("reports no snapshot if the directory sync after the rename fails (bug: failed sync ignored)", async () => {
    const machine = await LogMachine.started("directory");
    await machine.run(async (runtime) => {
      const store = await openStore(runtime);
      await writeSnapshot(store, 10, "a");
      machine.disk.faults.onCall = ({ kind }) =>
        kind === "syncDirectory" ? new Error("broken by a test") : "ok";
      await assert.rejects(store.write(metaOf(20, "b"), stateOf(20)[Symbol.iterator]()));
      machine.disk.faults.onCall = null;
      assert.equal(store.latest?.meta.lastIncludedIndex, 10);
      await verifySnapshot(store, store.latest!, 10);
      await store.close();
    });
  });
});
