import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { readRange } from "../../../../src/tools/testing/log_contract.ts";
import { MemoryFiles } from "../memory_files.ts";
import { appendTestEntries } from "./append_durably.ts";

const OPTIONS = { path: "data", segmentBytes: 64 * 1024 };

const append = (log: SegmentedLog, payloadBytes: number) =>
  appendTestEntries(log, { firstIndex: log.lastIndex + 1, count: 1, term: 1, payloadBytes });

/** Each of the ten entries fills one segment. */
async function tenSegments({ runtime }: MemoryFiles): Promise<SegmentedLog> {
  const log = await SegmentedLog.open(runtime, { ...OPTIONS, create: true });
  while (log.lastIndex < 10) await append(log, 40_000);
  return log;
}

describe("the compaction of many segments", () => {
  it("lets an append complete before it ends", async () => {
    const log = await tenSegments(new MemoryFiles());
    const compacted = log.truncatePrefix(10);
    await append(log, 1);
    assert.ok(log.firstIndex < 10);
    await compacted;
    assert.equal(log.firstIndex, 10);
    await log.close();
  });

  it("stops if the log closes, and leaves no gap", async () => {
    const files = new MemoryFiles();
    const log = await tenSegments(files);
    await Promise.all([log.truncatePrefix(10), log.close()]);
    const opened = await SegmentedLog.open(files.runtime, { ...OPTIONS, create: false });
    assert.deepEqual([opened.firstIndex, opened.lastIndex], [2, 10]);
    await readRange(opened, 2, 10);
    await opened.close();
  });
});
