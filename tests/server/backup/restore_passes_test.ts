/** Tests the single pass that both verifies a backup and reads its revision. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { putUint32 } from "../../../src/base/bytes.ts";
import { BACKUP_READ_BYTES, INDEX_LEAP } from "../../../src/base/limits.ts";
import { detectRuntime } from "../../../src/adapters/detect.ts";
import { CommandGate } from "../../../src/core/state_machine/exactly_once/command_gate.ts";
import { openStreamedSnapshot } from "../../../src/core/storage/snapshots/streamed_snapshot.ts";
import { generateIdentity } from "../../../src/server/backup/encryption/age_cipher.ts";
import { openLocation } from "../../../src/server/backup/backup_location.ts";
import { restoreMarkerName } from "../../../src/server/backup/destination/backup_names.ts";
import type { DestinationIo } from "../../../src/server/backup/destination/destination.ts";
import { restoreManually } from "../../../src/server/backup/restore/manual_restore.ts";
import {
  readBackupContents,
  restoreFrom,
} from "../../../src/server/backup/restore/restore_backup.ts";
import { takeBackup } from "../../../src/server/backup/take_backup.ts";
import { metaOf } from "../../core/storage/snapshots/snapshot_world.ts";
import { temporaryFolder } from "../../kit/temporary_folder.ts";
import { Replica } from "../../stores/key_value/watched_replica.ts";

const runtime = await detectRuntime();
const { signal } = new AbortController();
const RAISED = 3 * INDEX_LEAP;
const SEGMENT = 65_536;

/** A database of zeros, followed by keys with raised revisions. */
function* sqlState(databaseBytes: number): Generator<Uint8Array, void> {
  const header = new Uint8Array(32);
  header.set(new TextEncoder().encode("RSQL"));
  putUint32(header, 16, databaseBytes / 4096);
  yield* [header, new Uint8Array(databaseBytes)];
  const keys = new Replica();
  keys.apply({ type: "raiseRevision", above: RAISED, despiteKeys: true });
  yield* { [Symbol.iterator]: () => keys.store.takeSnapshot() };
}

async function backUp(path: string, takeSnapshot: () => Iterator<Uint8Array, void>, key?: string) {
  const meta = metaOf(7);
  const unused = (): never => assert.fail("unexpected call");
  const machine = { takeSnapshot, apply: unused, query: unused, restoreSnapshot: unused };
  const takeChunks = () => new CommandGate(machine).takeSnapshot();
  const { snapshot: { totalBytes }, read, close } = await openStreamedSnapshot({
    clock: runtime.clock,
    meta,
    takeChunks,
    isStopped: () => false,
  });
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield await read(0, totalBytes);
  }
  const openSnapshot = async () => ({ origin: "test", index: 7, totalBytes, chunks, close });
  const io = (await openLocation(runtime, { destination: path, key })).open(signal);
  const backup = await takeBackup(io, {
    runtime,
    signal,
    source: { clusterName: "shop", clusterId: meta.clusterId, openSnapshot },
    earlierBackups: [],
    prune: async () => {},
    onPruneSkipped: assert.ifError,
  });
  const reads = { bytes: 0 };
  const counting: DestinationIo = {
    ...io,
    read: (name, range) => io.read(name, range).finally(() => reads.bytes += range.bytes),
  };
  const destination = { name: path, open: () => counting };
  const context = { runtime, signal, destination, dataPath: join(path, "data") };
  const choice = { backup, target: undefined, isNamed: false, nodeId: 1, warn: assert.fail };
  return { backup, context, reads, restore: () => restoreManually(context, choice) };
}

for (const key of [undefined, await generateIdentity()]) {
  describe(`the restore of ${key ? "an encrypted" : "a plain"} backup`, () => {
    it("reads it twice, and finds the revision after the database", async () => {
      using folder = temporaryFolder();
      const state = () => sqlState(2 * BACKUP_READ_BYTES);
      const { backup, reads, restore } = await backUp(folder.path, state, key);
      assert.ok((await restore()).revision > RAISED);
      // The header is read more often.
      assert.ok(reads.bytes < 2.4 * backup.bytes, `${reads.bytes / backup.bytes} reads`);
    });

    // The reader of the revision passes through all pages of SQL, but stops early in other states.
    const states = {
      "SQL": () => sqlState(5 * SEGMENT),
      "another state": () => [new Uint8Array(5 * SEGMENT)].values(),
    };
    for (const [name, state] of Object.entries(states)) {
      it(`creates no directory if any segment of ${name} is damaged or cut`, async () => {
        using folder = temporaryFolder();
        const { backup, context, restore } = await backUp(folder.path, state, key);
        const path = join(folder.path, backup.file);
        const intact = readFileSync(path);
        for (const offset of [2_000, 3 * SEGMENT, intact.length - 100]) {
          const flipped = new Uint8Array(intact);
          flipped[offset]! ^= 1;
          for (const damaged of [intact.subarray(0, offset), flipped]) {
            writeFileSync(path, damaged);
            await assert.rejects(restore(), { code: "bad_data" });
            assert.ok(!existsSync(context.dataPath), `at offset ${offset}`);
          }
        }
        assert.ok(await readBackupContents(context, backup), "the first frames are still readable");
      });
    }
  });
}

describe("a second automatic restore of one backup", () => {
  it("starts far above the revision that the first one recorded", async () => {
    using folder = temporaryFolder();
    const { backup, context } = await backUp(folder.path, () => sqlState(SEGMENT));
    const choice = { backup, nodeId: 1, isAutomatic: true, adviceIfDamaged: "" };
    const first = await restoreFrom(context, choice);
    writeFileSync(join(folder.path, restoreMarkerName("shop", first.revision)), "");
    const second = await restoreFrom({ ...context, dataPath: join(folder.path, "again") }, choice);
    assert.equal(second.revision, first.revision + INDEX_LEAP);
  });
});
