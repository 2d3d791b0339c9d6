/** Snapshots in an application's object store. A crash may keep any prefix of the changes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, StorageError } from "../../../../src/base/errors.ts";
import { openSnapshotObjects } from "../../../../src/core/storage/snapshots/object_files.ts";
import type { SnapshotDirectory } from "../../../../src/core/storage/snapshots/snapshot_directory.ts";
import { type Disk, MemoryObjects } from "../../../tools/testing/memory_stores.ts";
import { MemoryFiles } from "../memory_files.ts";
import {
  fileOf,
  hex,
  metaOf,
  openStore,
  sendAndFinish,
  verifySnapshot,
  writeSnapshot,
} from "./snapshot_world.ts";

const { runtime } = new MemoryFiles();

/** An object store that records, after each change, what a crash would leave. */
class RecordingObjects extends MemoryObjects {
  readonly left: { readonly disk: Disk; readonly reported: number }[] = [];
  /** The index of the newest snapshot that was reported as stored. */
  reported = 0;

  override async put(name: string, bytes: Uint8Array): Promise<void> {
    await super.put(name, bytes);
    this.#record();
  }

  override async remove(name: string): Promise<void> {
    await super.remove(name);
    this.#record();
  }

  #record(): void {
    this.left.push({ disk: new Map(this.disk), reported: this.reported });
  }
}

/** An object store in which one chosen change fails. */
class FailingObjects extends MemoryObjects {
  #failsIn = Infinity;

  get left(): Disk {
    return this.disk;
  }

  /** Makes the n-th change from now fail. */
  failAfter(number: number): void {
    this.#failsIn = number;
  }

  override async put(name: string, bytes: Uint8Array): Promise<void> {
    this.#step();
    await super.put(name, bytes);
  }

  override async remove(name: string): Promise<void> {
    this.#step();
    await super.remove(name);
  }

  #step(): void {
    this.#failsIn -= 1;
    if (this.#failsIn === 0) throw new Error("There is no room on this disk");
  }
}

const open = (disk: Disk) => openSnapshotObjects(runtime.clock, new MemoryObjects(disk));

/** The snapshot file for `index`, as another node would send it. */
async function sentFile(index: number, name: string): Promise<Uint8Array> {
  const other = await openStore(new MemoryFiles().runtime);
  return await fileOf(other, await writeSnapshot(other, index, name));
}

/** Receives the snapshot at index 30, resuming a partial transfer if there is one. */
async function receive(store: SnapshotDirectory, bytes: Uint8Array): Promise<void> {
  const receiver = await store.receive({ ...metaOf(30, "c"), totalBytes: bytes.length });
  await sendAndFinish(receiver, bytes);
}

describe("openSnapshotObjects", () => {
  it("keeps every reported snapshot if the process is killed at any point", async () => {
    const sent = await sentFile(30, "c");
    const objects = new RecordingObjects(new Map());
    const store = await openSnapshotObjects(runtime.clock, objects);
    for (const step of [10, 20, 30, 40]) {
      if (step === 30) await receive(store, sent);
      else await writeSnapshot(store, step, String(step / 10));
      objects.reported = step;
    }
    assert.ok(objects.left.length >= 15, `${objects.left.length} changes`);
    for (const { disk, reported } of objects.left) {
      const again = await open(disk);
      const index = again.latest?.meta.lastIncludedIndex ?? 0;
      assert.ok(index >= reported, `found index ${index}, but ${reported} was reported`);
      if (again.latest !== null) await verifySnapshot(again, again.latest, index);
      if (index < 30) await receive(again, sent);
      await writeSnapshot(again, 50, "e");
      assert.equal(disk.size, 2, "only the file list and one part remain");
      await again.close();
    }
  });

  it("keeps its latest snapshot and stays usable if any single write or delete in the object store fails", async () => {
    const sent = await sentFile(30, "c");
    for (let number = 1; number <= 12; number += 1) {
      const objects = new FailingObjects(new Map());
      const store = await openSnapshotObjects(runtime.clock, objects);
      await writeSnapshot(store, 10, "a");
      objects.failAfter(number);
      const steps = [
        { index: 20, step: () => writeSnapshot(store, 20, "b") },
        { index: 30, step: () => receive(store, sent) },
      ];
      let reported = 10;
      for (const { index, step } of steps) {
        try {
          await step();
          reported = index;
        } catch (error) {
          assert.ok(error instanceof StorageError, String(error));
          assert.match(error.message, /no room on this disk/);
        }
        await verifySnapshot(store, store.latest!, reported);
      }
      objects.failAfter(Infinity);
      await writeSnapshot(store, 40, "d");
      await verifySnapshot(store, store.latest!, 40);
      await store.close();
      const again = await open(objects.left);
      await verifySnapshot(again, again.latest!, 40);
      assert.equal(objects.left.size, 2, "no object is leaked");
    }
  });

  it("an open reader can still read a snapshot after a newer snapshot has replaced it (bug: mixed snapshot chunks)", async () => {
    const disk: Disk = new Map();
    const store = await open(disk);
    const old = await writeSnapshot(store, 10, "a");
    const bytes = await fileOf(store, old);
    const reader = await store.openReader(old);
    await writeSnapshot(store, 20, "b");
    assert.equal(hex(await reader.read(0, old.totalBytes)), hex(bytes));
    assert.equal((await reader.read(old.totalBytes - 5, 100)).length, 5);
    await reader.close();
    assert.equal(disk.size, 2, "the last reader's close removes it");
    await store.close();
  });

  it("rejects a store whose file list is missing or invalid, and removes nothing", async () => {
    const disk: Disk = new Map([["7-1", new Uint8Array(9)]]);
    await assert.rejects(open(disk), BadDataError);
    assert.equal(disk.size, 1);
    disk.set("files", new Uint8Array(50));
    await assert.rejects(open(disk), BadDataError);
    assert.equal(disk.size, 2);
  });

  it("rejects a snapshot if one of its parts is missing or damaged", async () => {
    const disk: Disk = new Map();
    const store = await open(disk);
    const { totalBytes } = await writeSnapshot(store, 10);
    await store.close();
    const part = disk.get("1-0") as Uint8Array;
    assert.equal(part.length, totalBytes);
    await assert.rejects(
      open(new Map([...disk].filter(([name]) => name === "files"))),
      BadDataError,
    );
    const damaged = part.slice();
    damaged[totalBytes - 1]! ^= 1;
    await assert.rejects(open(new Map(disk).set("1-0", damaged)), BadDataError);
  });
});
