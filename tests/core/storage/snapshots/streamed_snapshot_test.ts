/** A snapshot that is generated while it is read has the same bytes as one on disk. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { joinBytes } from "../../../../src/base/bytes.ts";
import { StorageError } from "../../../../src/base/errors.ts";
import { openStreamedSnapshot } from "../../../../src/core/storage/snapshots/streamed_snapshot.ts";
import { verifyBackup } from "../../../../src/core/storage/snapshots/snapshot_file.ts";
import type { StateChunks } from "../../../../src/core/storage/snapshots/snapshot_store.ts";
import { MemoryFiles } from "../memory_files.ts";
import { metaOf } from "./snapshot_world.ts";

const CHUNK_BYTES = 256 * 1024;
const CHUNKS = 80;
const READ_BYTES = 128 * 1024;

/** A 20 MiB state that counts how many chunks were read from it. */
class State {
  produced = 0;
  taken = 0;
  returned = 0;

  /** Iterates over `chunks` chunks, which all share one buffer. */
  take(chunks = CHUNKS): StateChunks {
    this.taken += 1;
    this.produced = 0;
    const chunk = new Uint8Array(CHUNK_BYTES);
    return {
      next: () => {
        if (this.produced === chunks) return { done: true, value: undefined };
        this.produced += 1;
        return { done: false, value: chunk.fill(this.produced) };
      },
      return: () => {
        this.returned += 1;
        return { done: true, value: undefined };
      },
      giveBack: (given) => void given.fill(0),
    };
  }
}

function open(takeChunks: () => StateChunks) {
  const { clock } = new MemoryFiles().runtime;
  return openStreamedSnapshot({ clock, meta: metaOf(7), takeChunks, isStopped: () => false });
}

describe("openStreamedSnapshot", () => {
  it("produces a valid snapshot and limits how far it reads ahead", async () => {
    const state = new State();
    const reader = await open(() => state.take());
    const { totalBytes } = reader.snapshot;
    assert.ok(totalBytes > CHUNKS * CHUNK_BYTES);
    const parts: Uint8Array[] = [];
    for (let at = 0; at < totalBytes; at += 2 * READ_BYTES) {
      const next = at + READ_BYTES;
      const asked = [reader.read(at, READ_BYTES)];
      if (next < totalBytes) asked.push(reader.read(next, READ_BYTES));
      parts.push(...await Promise.all(asked));
      const aheadBytes = state.produced * CHUNK_BYTES - at;
      assert.ok(aheadBytes < 10 * 1024 * 1024, `${aheadBytes} bytes are held`);
    }
    await reader.close();
    const files = new MemoryFiles();
    files.contents.set("/saved", joinBytes(parts));
    assert.equal((await verifyBackup(files.runtime, "/saved")).totalBytes, totalBytes);
    assert.equal(state.taken, 2);
  });

  it("rejects a read that is not sequential, and fails if the state machine's snapshot data changes after the snapshot was opened", async () => {
    const state = new State();
    const reader = await open(() => state.take(state.taken === 0 ? 3 : 2));
    await assert.rejects(reader.read(100, 100), StorageError);
    await assert.rejects(reader.read(0, reader.snapshot.totalBytes), /The state changed/);
  });

  it("releases the state when it is closed", async () => {
    const state = new State();
    const reader = await open(() => state.take());
    assert.equal((await reader.read(0, 100)).length, 100);
    const rest = assert.rejects(reader.read(100, 20 * 1024 * 1024), StorageError);
    await reader.close();
    await rest;
    while (state.returned === 0) {
      await new Promise((resolve) => queueMicrotask(() => resolve(null)));
    }
  });
});
