/** The guarantees of the snapshot store, tested on in-memory files. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BadDataError, ProtocolError, StorageError } from "../../../../src/base/errors.ts";
import { FileError, type Runtime, type TimerHandle } from "../../../../src/base/runtime/runtime.ts";
import { MemoryFiles } from "../memory_files.ts";
import {
  fileOf,
  joinHex,
  metaOf,
  openEmptyStore,
  openStore,
  send,
  sendAndFinish,
  SNAPSHOTS_PATH,
  stateOf,
  verifySnapshot,
  writeSnapshot,
} from "./snapshot_world.ts";
import { fileWith } from "../../../kit/altered_runtime.ts";

function names(files: MemoryFiles): string[] {
  return [...files.contents.keys()].map((path) => path.slice(SNAPSHOTS_PATH.length + 1));
}

/** A runtime that calls `fault` before each file operation. `fault` throws to fail it. */
function failing(files: MemoryFiles, fault: (kind: string, path: string) => void): Runtime {
  const { runtime } = files;
  return {
    ...runtime,
    files: new Proxy(files, {
      get(target, key) {
        const value = Reflect.get(target, key, target);
        if (typeof value !== "function") return value;
        return async (...args: unknown[]) => {
          fault(String(key), String(args[0]));
          const result = await value.apply(target, args);
          if (key !== "open") return result;
          return fileWith(result, {
            write: (parts: Uint8Array[], position: number) => {
              fault("write", result.path);
              result.write(parts, position);
            },
            sync: (done: (error: Error | null) => void) => {
              try {
                fault("sync", result.path);
                result.sync(done);
              } catch (error) {
                queueMicrotask(() => done(error as Error));
              }
            },
          });
        };
      },
    }),
  };
}

/** A full disk: writes fail, syncs do not. */
function fullDisk(kind: string, path: string): void {
  if (kind === "write") throw new FileError("ENOSPC", path, `Cannot write "${path}": disk full`);
}

/** A store with one snapshot of index 10, and the bytes of its file. */
async function sample() {
  const store = await openStore(new MemoryFiles().runtime);
  const snapshot = await writeSnapshot(store, 10);
  const bytes = await fileOf(store, snapshot);
  return { snapshot, bytes, reception: { ...snapshot.meta, totalBytes: bytes.length } };
}

describe("SnapshotDirectory", () => {
  it("has no snapshot at first", async () => {
    const store = await openStore(new MemoryFiles().runtime);
    assert.equal(store.latest, null);
    await store.close();
  });

  it("returns the written snapshot, also after a restart", async () => {
    const { files, store } = await openEmptyStore();
    const written = await writeSnapshot(store, 10);
    assert.equal(store.latest, written);
    await verifySnapshot(store, written, 10);
    await store.close();
    const again = await openStore(files.runtime);
    assert.deepEqual(again.latest, written);
    await verifySnapshot(again, again.latest!, 10);
  });

  it("accepts an empty state, empty chunks and very large chunks", async () => {
    const store = await openStore(new MemoryFiles().runtime);
    const large = new Uint8Array(2_500_000).map((_, at) => at * 7);
    const empty = await store.write(metaOf(5), [][Symbol.iterator]());
    assert.equal(await joinHex(store.state(empty)), "");
    const chunks = [new Uint8Array(0), large, new Uint8Array(0)];
    const snapshot = await store.write(metaOf(6, "b"), chunks[Symbol.iterator]());
    let at = 0;
    for await (const chunk of store.state(snapshot)) {
      assert.ok(chunk.every((byte, i) => byte === large[at + i]), `differs after ${at}`);
      at += chunk.length;
    }
    assert.equal(at, large.length);
  });

  it("removes older snapshots once a newer one is durable", async () => {
    const { files, store } = await openEmptyStore();
    await writeSnapshot(store, 10, "a");
    await writeSnapshot(store, 20, "b");
    assert.equal(names(files).length, 1);
    await verifySnapshot(store, store.latest!, 20);
  });

  it("rejects a snapshot with a lower index than its latest one, and keeps the latest", async () => {
    const { files, store } = await openEmptyStore();
    await writeSnapshot(store, 20, "a");
    await assert.rejects(writeSnapshot(store, 10, "b"), ProtocolError);
    assert.equal(store.latest?.meta.lastIncludedIndex, 20);
    assert.equal(names(files).length, 1);
  });

  it("removes an unfinished file left by a killed process", async () => {
    const files = new MemoryFiles();
    const { bytes } = await sample();
    const name = `${"0".repeat(18)}10-${"a".repeat(32)}.writing`;
    files.contents.set(`${SNAPSHOTS_PATH}/${name}`, bytes);
    const store = await openStore(files.runtime);
    assert.equal(store.latest, null);
    assert.deepEqual(names(files), []);
  });

  it("throttles a snapshot write by pausing for twice as long as each time slice of work", async () => {
    const files = new MemoryFiles();
    const restsMs: number[] = [];
    let nowMs = 0;
    const { runtime } = files;
    const setTimer = (callback: () => void, delayMs: number) => {
      restsMs.push(delayMs);
      nowMs += delayMs;
      queueMicrotask(callback);
      return null as unknown as TimerHandle;
    };
    const clock = { ...runtime.clock, nowMs: () => (nowMs += 0.5), setTimer };
    const store = await openStore({ ...runtime, clock });
    await store.write(metaOf(10), stateOf(10, 100)[Symbol.iterator]());
    assert.ok(restsMs.length >= 20, `${restsMs.length} pauses for 100 chunks of 0.5 ms`);
    const restMs = 2 * 2.5;
    assert.deepEqual(new Set(restsMs), new Set([restMs]));
  });

  it("never sleeps while it writes an urgent snapshot", async () => {
    const { runtime } = new MemoryFiles();
    let nowMs = 0;
    const setTimer = (): never => assert.fail("the writer slept");
    const clock = { ...runtime.clock, nowMs: () => (nowMs += 0.5), setTimer };
    const store = await openStore({ ...runtime, clock });
    const chunks = Object.assign(stateOf(10, 100)[Symbol.iterator](), { isUrgent: true });
    const written = await store.write(metaOf(10), chunks);
    assert.equal(store.latest, written);
  });

  it("leaves no file behind if the state machine throws", async () => {
    const { files, store } = await openEmptyStore();
    let isReturned = false;
    const chunks: Iterator<Uint8Array, void> = {
      next: () => {
        throw new TypeError("broken by a test");
      },
      return: () => {
        isReturned = true;
        return { done: true, value: undefined };
      },
    };
    await assert.rejects(store.write(metaOf(10), chunks), TypeError);
    assert.ok(isReturned, "the iterator must be closed");
    assert.deepEqual(names(files), []);
    await writeSnapshot(store, 10);
  });

  it("a full disk fails the write and keeps the old snapshot", async () => {
    const files = new MemoryFiles();
    await writeSnapshot(await openStore(files.runtime), 10, "a");
    let isFull = true;
    const store = await openStore(failing(files, (...call) => isFull && fullDisk(...call)));
    await assert.rejects(writeSnapshot(store, 20, "b"), StorageError);
    assert.equal(names(files).length, 1);
    await verifySnapshot(store, store.latest!, 10);
    isFull = false;
    await writeSnapshot(store, 20, "b");
    await verifySnapshot(store, store.latest!, 20);
  });

  it("a file whose sync failed never becomes a snapshot (bug: failed sync ignored)", async () => {
    const files = new MemoryFiles();
    let isBroken = true;
    const store = await openStore(failing(files, (kind, path) => {
      if (isBroken && kind === "sync") throw new FileError("EIO", path, "broken by a test");
    }));
    await assert.rejects(writeSnapshot(store, 20), StorageError);
    isBroken = false;
    assert.equal(store.latest, null);
    assert.deepEqual(names(files), []);
  });

  it("aborts a write in progress when it is closed", async () => {
    const { files, store } = await openEmptyStore();
    function* endless(): Generator<Uint8Array, void> {
      for (;;) yield new Uint8Array(100_000);
    }
    const written = assert.rejects(store.write(metaOf(10), endless()), StorageError);
    await store.close();
    await written;
    assert.deepEqual(names(files), []);
  });

  it("rejects a snapshot file whose name does not match its content", async () => {
    const { bytes } = await sample();
    const files = new MemoryFiles();
    const path = `${SNAPSHOTS_PATH}/${"0".repeat(18)}11-${"a".repeat(32)}.snapshot`;
    files.contents.set(path, bytes);
    await assert.rejects(openStore(files.runtime), BadDataError);
  });
});

describe("SnapshotDirectory as a sender and a receiver", () => {
  for (const pieceBytes of [1, 7, 1_000, 1_000_000]) {
    it(`receives a snapshot in chunks of ${pieceBytes} bytes`, async () => {
      const { bytes, snapshot } = await sample();
      const { files, store } = await openEmptyStore();
      const totalBytes = bytes.length;
      const receiver = await store.receive({ ...snapshot.meta, totalBytes });
      await send(receiver, bytes, { pieceBytes });
      assert.equal(store.latest, null);
      const received = await receiver.finish();
      assert.deepEqual(received, snapshot);
      assert.equal(store.latest, received);
      await verifySnapshot(store, received, 10);
      assert.equal(names(files).length, 1);
    });
  }

  it("resumes a transfer after a broken connection (bug: mixed snapshot chunks)", async () => {
    const { bytes, reception } = await sample();
    const store = await openStore(new MemoryFiles().runtime);
    await send(await store.receive(reception), bytes, { piecesMax: 3 });
    const receiver = await store.receive(reception);
    assert.equal(receiver.storedBytes, 3_000);
    await sendAndFinish(receiver, bytes);
    await verifySnapshot(store, store.latest!, 10);
  });

  it("a received snapshot replaces older ones, both complete and partial", async () => {
    const { bytes, snapshot } = await sample();
    const { files, store } = await openEmptyStore();
    await writeSnapshot(store, 5, "b");
    const other = await openStore(new MemoryFiles().runtime);
    const older = await fileOf(other, await writeSnapshot(other, 7, "c"));
    const partial = await store.receive({ ...metaOf(7, "c"), totalBytes: older.length });
    await send(partial, older, { piecesMax: 1 });
    assert.equal(names(files).length, 2);
    const receiver = await store.receive({ ...snapshot.meta, totalBytes: bytes.length });
    await sendAndFinish(receiver, bytes);
    assert.deepEqual([store.latest?.meta.lastIncludedIndex, names(files).length], [10, 1]);
  });

  it("resumes a transfer from the complete parts after a restart", async () => {
    const { bytes, reception } = await sample();
    const files = new MemoryFiles();
    const store = await openStore(files.runtime);
    await send(await store.receive(reception), bytes, { pieceBytes: 400, piecesMax: 7 });
    await store.close();
    const again = await openStore(files.runtime);
    assert.equal(again.latest, null);
    const receiver = await again.receive(reception);
    assert.ok(receiver.storedBytes > 0 && receiver.storedBytes <= 2_800, "some is kept");
    await sendAndFinish(receiver, bytes);
    await verifySnapshot(again, again.latest!, 10);
  });

  it("discards a partial file from its first damaged part onward", async () => {
    const { bytes, snapshot } = await sample();
    for (const at of [3, 40, 700, 2_000]) {
      const files = new MemoryFiles();
      const damaged = bytes.slice(0, 2_500);
      damaged[at]! ^= 4;
      const name = `${"0".repeat(18)}10-${"a".repeat(32)}.receiving`;
      files.contents.set(`${SNAPSHOTS_PATH}/${name}`, damaged);
      const store = await openStore(files.runtime);
      const receiver = await store.receive({ ...snapshot.meta, totalBytes: bytes.length });
      assert.ok(receiver.storedBytes <= at, `${receiver.storedBytes} bytes, damaged at ${at}`);
      await sendAndFinish(receiver, bytes);
      await verifySnapshot(store, store.latest!, 10);
    }
  });

  it("discards a partial transfer when another snapshot arrives (bug: mixed snapshot chunks)", async () => {
    const { bytes, reception } = await sample();
    const { files, store } = await openEmptyStore();
    const first = await store.receive(reception);
    await send(first, bytes, { piecesMax: 3 });
    const other = await store.receive({ ...reception, snapshotId: "b".repeat(32) });
    assert.equal(other.storedBytes, 0);
    assert.equal(names(files).length, 1);
    await assert.rejects(first.append(3_000, new Uint8Array(1)), StorageError);
    assert.equal((await store.receive(reception)).storedBytes, 0);
  });

  it("rejects and discards data that is not the announced snapshot", async () => {
    const { bytes, reception } = await sample();
    const flipped = bytes.slice();
    flipped[bytes.length - 30]! ^= 1;
    const cases = [
      { name: "a flipped bit", reception, bytes: flipped },
      { name: "noise", reception, bytes: new Uint8Array(bytes.length).fill(7) },
      { name: "another id", reception: { ...reception, snapshotId: "b".repeat(32) }, bytes },
      { name: "another index", reception: { ...reception, lastIncludedIndex: 11 }, bytes },
      { name: "too many", reception: { ...reception, totalBytes: bytes.length - 1 }, bytes },
      { name: "too few", reception: { ...reception, totalBytes: bytes.length + 1 }, bytes },
    ];
    for (const { name, reception, bytes } of cases) {
      const { files, store } = await openEmptyStore();
      const receiver = await store.receive(reception);
      await assert.rejects(sendAndFinish(receiver, bytes), ProtocolError, name);
      assert.equal(store.latest, null, name);
      assert.deepEqual(names(files), [], name);
    }
  });

  it("fails to receive on a full disk, and succeeds once it has space", async () => {
    const { bytes, reception } = await sample();
    const files = new MemoryFiles();
    let isFull = true;
    const store = await openStore(failing(files, (...call) => isFull && fullDisk(...call)));
    await assert.rejects(send(await store.receive(reception), bytes), StorageError);
    assert.deepEqual(names(files), []);
    isFull = false;
    const receiver = await store.receive(reception);
    await sendAndFinish(receiver, bytes);
    await verifySnapshot(store, store.latest!, 10);
  });

  it("discards the received data on abort", async () => {
    const { bytes, snapshot } = await sample();
    const { files, store } = await openEmptyStore();
    const receiver = await store.receive({ ...snapshot.meta, totalBytes: bytes.length });
    await send(receiver, bytes, { piecesMax: 2 });
    await receiver.abort();
    assert.deepEqual(names(files), []);
  });
});
