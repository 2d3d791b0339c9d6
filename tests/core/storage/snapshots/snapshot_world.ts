/** Snapshots with predictable content, for tests of snapshot stores. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Runtime } from "../../../../src/base/runtime/runtime.ts";
import { SnapshotDirectory } from "../../../../src/core/storage/snapshots/snapshot_directory.ts";
import type { SnapshotMeta } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import type {
  SnapshotReceiver,
  SnapshotStore,
  StoredSnapshot,
} from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import type { Configuration, Index } from "../../../../src/base/types.ts";
import { configurationWith } from "../../../kit/configurations.ts";
import { MemoryFiles } from "../memory_files.ts";

const DATA_PATH = "/data";

export const SNAPSHOTS_PATH = `${DATA_PATH}/snapshots`;

/** Caches the expected states in hexadecimal, because crash tests compare them very often. */
const expectedStates = new Map<Index, string>();

export const configuration: Configuration = configurationWith([{
  id: 1,
  address: "one:7238",
  instanceId: "ab".repeat(16),
}]);

/** Metadata for a snapshot at `index`. `name` is one hexadecimal digit, repeated as its id. */
export function metaOf(index: Index, name = "a"): SnapshotMeta {
  return {
    snapshotId: name.repeat(32),
    clusterId: "c".repeat(32),
    lastIncludedIndex: index,
    lastIncludedTerm: 3,
    logTimeMs: 1_000 + index,
    configurationIndex: Math.min(index, 2),
    configuration,
  };
}

/** A state derived from `index`, in chunks of varying length. */
export function stateOf(index: Index, chunkCount = index < 10 ? 1 : 8): Uint8Array[] {
  const prng = new Prng(`state ${index}`);
  return Array.from(
    { length: chunkCount },
    () => prng.fill(new Uint8Array(prng.range(1, 1_000))),
  );
}

export function openStore(runtime: Runtime): Promise<SnapshotDirectory> {
  return SnapshotDirectory.open(runtime, DATA_PATH);
}

export async function openEmptyStore(): Promise<{ files: MemoryFiles; store: SnapshotDirectory }> {
  const files = new MemoryFiles();
  return { files, store: await openStore(files.runtime) };
}

export function writeSnapshot(
  store: SnapshotStore,
  index: Index,
  name = "a",
): Promise<StoredSnapshot> {
  return store.write(metaOf(index, name), stateOf(index)[Symbol.iterator]());
}

export async function joinHex(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  let text = "";
  for await (const chunk of chunks) text += hex(chunk);
  return text;
}

export function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("hex");
}

/** Asserts that the store reads back the expected snapshot for `index`. */
export async function verifySnapshot(
  store: SnapshotStore,
  snapshot: StoredSnapshot,
  index: Index,
): Promise<void> {
  assert.equal(snapshot.meta.lastIncludedIndex, index);
  assert.deepEqual(snapshot.meta, metaOf(index, snapshot.meta.snapshotId[0]));
  const state = expectedStates.get(index) ?? stateOf(index).map(hex).join("");
  expectedStates.set(index, state);
  assert.equal(await joinHex(store.state(snapshot)), state);
}

export async function fileOf(store: SnapshotStore, snapshot: StoredSnapshot): Promise<Uint8Array> {
  const reader = await store.openReader(snapshot);
  const bytes = await reader.read(0, snapshot.totalBytes);
  await reader.close();
  return bytes;
}

/** Sends the rest of a file in chunks of `pieceBytes`, and stops after `piecesMax` chunks. */
export async function send(
  receiver: SnapshotReceiver,
  bytes: Uint8Array,
  { pieceBytes = 1_000, piecesMax = Infinity } = {},
): Promise<void> {
  for (let i = 0; i < piecesMax && receiver.storedBytes < bytes.length; i += 1) {
    const at = receiver.storedBytes;
    await receiver.append(at, bytes.slice(at, at + pieceBytes));
  }
}

export async function sendAndFinish(receiver: SnapshotReceiver, bytes: Uint8Array): Promise<void> {
  await send(receiver, bytes);
  await receiver.finish();
}
