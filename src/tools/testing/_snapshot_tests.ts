/**
 * One test for each rule of the contract in object_store.ts, and tests that store real snapshots as
 * a node does.
 */
import assert from "node:assert/strict";
import type { Clock } from "../../base/runtime/runtime.ts";
import { openSnapshotObjects } from "../../core/storage/snapshots/object_files.ts";
import type { ObjectStore } from "../../core/storage/snapshots/object_store.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type {
  SnapshotReceiver,
  SnapshotStore,
} from "../../core/storage/snapshots/snapshot_store.ts";
import { type Bytes, configurationOf, type Index } from "../../base/types.ts";
import { runMicrotasks, type StoreTest, type StoreWorld } from "./_store_world.ts";
import { Prng } from "../simulator/prng.ts";

/** The test environment for one object store. Each test gets a new one. */
export interface SnapshotWorld extends StoreWorld<ObjectStore> {
  /** Makes the next `put` of the store fail. */
  failNextPut(store: ObjectStore): void;
}

const MIB = 1024 * 1024;

/** The view has a nonzero byte offset, to detect stores that write the whole underlying buffer. */
function seededBytes(seed: string | number, length: number): Bytes {
  const words = new Uint32Array(Math.ceil(length / 4) + 2);
  let word = new Prng(seed).uint32() | 1;
  for (let at = 0; at < words.length; at += 1) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[at] = word;
  }
  return new Uint8Array(words.buffer, 8, length);
}

async function verifyStoredObjects(
  store: ObjectStore,
  expected: ReadonlyMap<string, Uint8Array>,
): Promise<void> {
  const names = await store.list();
  assert.deepEqual(new Set(names), new Set(expected.keys()), "the names");
  assert.equal(names.length, expected.size, "a name is listed twice");
  for (const [name, bytes] of expected) {
    const found = await store.get(name);
    assert.ok(found !== null, `"${name}" is missing`);
    verifyBytes(found, bytes, name);
  }
}

function verifyBytes(found: Uint8Array, expected: Uint8Array, name: string): void {
  assert.equal(found.length, expected.length, `the length of "${name}"`);
  let at = 0;
  while (at < found.length && found[at] === expected[at]) at += 1;
  assert.equal(at, found.length, `"${name}" differs at ${at}`);
}

const objectTests: readonly StoreTest<SnapshotWorld>[] = [
  ["open() returns an empty store at first", async (world) => {
    const store = await world.open();
    await verifyStoredObjects(store, new Map());
    assert.equal(await store.get("7-1"), null);
    await store.remove("7-1");
    await store.close();
  }],
  ["put() makes the object durable before it resolves", async (world) => {
    let store = await world.open();
    const objects = new Map<string, Bytes>();
    // Covers shared prefixes, the longest allowed name and the largest allowed object.
    const names = ["7-1", "7-10", "7", "71", "files", "a".repeat(40)];
    for (const [at, name] of names.entries()) {
      const length = [0, 1, 70_000, MIB][at % 4]!;
      const bytes = seededBytes(name, length);
      objects.set(name, bytes);
      await store.put(name, bytes);
      store = await world.restart(store);
      await verifyStoredObjects(store, objects);
    }
    await store.close();
  }],
  ["put() replaces the whole object", async (world) => {
    let store = await world.open();
    const objects = new Map([["other", seededBytes("other", 100)]]);
    await store.put("other", objects.get("other")!);
    for (const length of [1000, 10, 0, 2000]) {
      objects.set("files", seededBytes(length, length));
      await store.put("files", objects.get("files")!);
      await verifyStoredObjects(store, objects);
    }
    store = await world.restart(store);
    await verifyStoredObjects(store, objects);
    await store.close();
  }],
  [
    "put() that is interrupted by a kill leaves either the old or the new object",
    async (world) => {
      let store = await world.open();
      for (let round = 0; round < 24; round += 1) {
        const before = seededBytes(round, 5000);
        const after = seededBytes(-round - 1, 9000);
        await store.put("files", before);
        store.put("files", after).catch(() => {});
        await runMicrotasks(round);
        store = await world.restart(store);
        const found = await store.get("files");
        assert.ok(found !== null, "the object is missing");
        verifyBytes(found, found.length === before.length ? before : after, "files");
      }
      await store.close();
    },
  ],
  ["put() that fails rejects, and leaves the stored objects intact", async (world) => {
    let store = await world.open();
    const objects = new Map([["7-0", seededBytes(0, 100)]]);
    await store.put("7-0", objects.get("7-0")!);
    world.failNextPut(store);
    await assert.rejects(async () => store.put("7-1", seededBytes(1, 100)));
    await verifyStoredObjects(store, objects);
    objects.set("7-1", seededBytes(2, 100));
    await store.put("7-1", objects.get("7-1")!);
    store = await world.restart(store);
    await verifyStoredObjects(store, objects);
    await store.close();
  }],
  ["remove() removes only the named object", async (world) => {
    const store = await world.open();
    const objects = new Map<string, Bytes>();
    for (const name of ["7-1", "7-10", "7-11", "17-1"]) {
      objects.set(name, seededBytes(name, 10));
      await store.put(name, objects.get(name)!);
    }
    await store.remove("7-1");
    objects.delete("7-1");
    await verifyStoredObjects(store, objects);
    await store.close();
  }],
  ["get() returns bytes that later calls do not modify", async (world) => {
    const store = await world.open();
    await store.put("a", seededBytes("a", 5000));
    await store.put("b", seededBytes("b", 5000));
    const [a, b] = await Promise.all([store.get("a"), store.get("b")]);
    await store.put("a", seededBytes("c", 5000));
    await store.get("a");
    await store.remove("b");
    verifyBytes(a!, seededBytes("a", 5000), "a");
    verifyBytes(b!, seededBytes("b", 5000), "b");
    await store.close();
  }],
  ["get() may be called while objects are put and removed", async (world) => {
    const store = await world.open();
    await store.put("stays", seededBytes("stays", 3000));
    for (let round = 0; round < 20; round += 1) {
      const change = round % 2 === 0
        ? store.put("other", seededBytes(round, 3000))
        : store.remove("other");
      const found = await Promise.all([1, 2, 3].map(() => store.get("stays")));
      for (const bytes of found) verifyBytes(bytes!, seededBytes("stays", 3000), "stays");
      await change;
    }
    await store.close();
  }],
];

const clock: Clock = {
  nowMs: () => 0,
  wallMs: () => 0,
  setTimer: (callback) => queueMicrotask(callback),
  clearTimer: () => {},
  defer: (callback) => queueMicrotask(callback),
};

function createSnapshotMeta(index: Index): SnapshotMeta {
  const member = { id: 1, address: "one:7238", instanceId: "ab".repeat(16) };
  return {
    snapshotId: index.toString(16).padStart(32, "0"),
    clusterId: "c".repeat(32),
    lastIncludedIndex: index,
    lastIncludedTerm: 1,
    logTimeMs: index,
    configurationIndex: 1,
    configuration: configurationOf([member], 1),
  };
}

const CHUNKS = 5;
const CHUNK_BYTES = 1_000_001;

function* generateStateChunks(index: Index): Generator<Uint8Array, void> {
  for (let i = 0; i < CHUNKS; i += 1) yield seededBytes(`${index} ${i}`, CHUNK_BYTES);
}

async function verifyNewestSnapshot(snapshots: SnapshotStore, index: Index): Promise<void> {
  assert.equal(snapshots.latest?.meta.lastIncludedIndex, index);
  const state = new Uint8Array(CHUNKS * CHUNK_BYTES);
  let length = 0;
  for await (const chunk of snapshots.state(snapshots.latest!)) {
    state.set(chunk, length);
    length += chunk.length;
  }
  assert.equal(length, state.length);
  let at = 0;
  for (const chunk of generateStateChunks(index)) {
    verifyBytes(state.subarray(at, at + chunk.length), chunk, `the state of ${index}`);
    at += chunk.length;
  }
}

async function sendRemainingChunks(receiver: SnapshotReceiver, bytes: Uint8Array): Promise<void> {
  while (receiver.storedBytes < bytes.length) {
    const at = receiver.storedBytes;
    await receiver.append(at, bytes.slice(at, at + MIB / 4));
  }
}

const nodeTests: readonly StoreTest<SnapshotWorld>[] = [
  ["keeps the newest snapshot of a node, and nothing of older ones", async (world) => {
    let store = await world.open();
    let count = 0;
    for (const index of [10, 20, 30]) {
      const snapshots = await openSnapshotObjects(clock, store);
      await snapshots.write(createSnapshotMeta(index), generateStateChunks(index));
      await verifyNewestSnapshot(snapshots, index);
      store = await world.restart(store);
      const { length } = await store.list();
      count ||= length;
      assert.equal(length, count, "the number of objects changed between snapshots");
    }
    const snapshots = await openSnapshotObjects(clock, store);
    await verifyNewestSnapshot(snapshots, 30);
    await snapshots.close();
  }],
  ["resumes receiving a snapshot from another node after a kill", async (world) => {
    let store = await world.open();
    let snapshots = await openSnapshotObjects(clock, store);
    const sent = await snapshots.write(createSnapshotMeta(10), generateStateChunks(10));
    const reader = await snapshots.openReader(sent);
    const bytes = await reader.read(0, sent.totalBytes);
    await reader.close();
    for (const name of await store.list()) await store.remove(name);
    store = await world.restart(store);

    // Send the snapshot to the emptied store, and kill the process before the last bytes arrive.
    snapshots = await openSnapshotObjects(clock, store);
    const reception = { ...createSnapshotMeta(10), totalBytes: bytes.length };
    await sendRemainingChunks(
      await snapshots.receive(reception),
      bytes.subarray(0, bytes.length - 10),
    );
    store = await world.restart(store);
    snapshots = await openSnapshotObjects(clock, store);
    assert.equal(snapshots.latest, null);
    const receiver = await snapshots.receive(reception);
    assert.ok(receiver.storedBytes >= 3 * MIB, `only ${receiver.storedBytes} bytes are left`);
    await sendRemainingChunks(receiver, bytes);
    await receiver.finish();
    snapshots = await openSnapshotObjects(clock, await world.restart(store));
    await verifyNewestSnapshot(snapshots, 10);
    await snapshots.close();
  }],
];

export const snapshotTests: readonly StoreTest<SnapshotWorld>[] = [...objectTests, ...nodeTests];
