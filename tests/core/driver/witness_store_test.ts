import assert from "node:assert/strict";
import { test } from "node:test";
import type { LogTime } from "../../../src/core/driver/log_time.ts";
import { WitnessStore } from "../../../src/core/driver/witness_store.ts";
import { SegmentedLog } from "../../../src/core/storage/log/segmented_log.ts";
import { createBatch } from "../../../src/tools/testing/log_batches.ts";
import { syncLog } from "../../../src/tools/testing/log_contract.ts";
import { MemoryFiles } from "../storage/memory_files.ts";

test("WitnessStore reports the same status after a restart", async () => {
  const { runtime } = new MemoryFiles();
  const open = async () => {
    const log = await SegmentedLog.open(runtime, {
      path: "data",
      segmentBytes: 65_536,
      create: true,
    });
    const options = { log, snapshots: { latest: null }, witnessStoreBytes: 120_000 };
    return { log, store: new WitnessStore(options as never, { lastEntryMs: 2 ** 50 } as LogTime) };
  };
  const before = await open();
  const batch = createBatch({ firstIndex: 1, count: 100, term: 1, payloadBytes: 1_001 });
  before.log.append(batch);
  before.store.onAppended(batch);
  await syncLog(before.log);
  await before.log.close();

  const after = await open();
  assert.deepEqual(after.store.status, before.store.status);
  assert.equal(after.store.status.storedBytes, batch.bytes.length);
  assert.ok(after.store.status.storingMs < 2 ** 50, "the first entry has a time");
  await after.log.close();
});
