/** A witness empties its log at every new base, so emptying must cause little disk I/O. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SEGMENT_BYTES_MIN } from "../../../../src/base/limits.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import type { SnapshotMeta } from "../../../../src/core/storage/snapshots/snapshot_format.ts";
import { restartLogAfter } from "../../../../src/core/storage/stores.ts";
import { MemoryFiles } from "../memory_files.ts";
import { appendTestEntries } from "./append_durably.ts";

const OPTIONS = { path: "data", segmentBytes: 4 * SEGMENT_BYTES_MIN, create: true };

async function fill(log: SegmentedLog): Promise<void> {
  const firstIndex = log.lastIndex + 1;
  await appendTestEntries(log, { firstIndex, count: 60, term: 1, payloadBytes: 10_000 });
}

function restart(log: SegmentedLog, lastIncludedIndex: number): Promise<void> {
  return restartLogAfter(log, { lastIncludedIndex, isBase: true } as SnapshotMeta);
}

test("after the log is emptied, segments start at the minimum size again only if isOftenEmptied is set", async () => {
  for (const isOftenEmptied of [true, false]) {
    const log = await SegmentedLog.open(new MemoryFiles().runtime, { ...OPTIONS, isOftenEmptied });
    await fill(log);
    // The first restart uses the large spare file that already exists.
    await restart(log, 100);
    await restart(log, 200);
    assert.equal(log.usage.bytes, isOftenEmptied ? SEGMENT_BYTES_MIN : OPTIONS.segmentBytes);
    await fill(log);
    assert.ok(log.usage.segments <= 5, `${log.usage.segments} segments`);
    await log.close();
  }
});

test("resetting the log to an index past its end creates only one new segment, and resetting it to an index inside it also empties it", async () => {
  const files = new MemoryFiles();
  const log = await SegmentedLog.open(files.runtime, OPTIONS);
  await fill(log);
  const named: string[] = [];
  const { rename } = files;
  files.rename = (from, to) => {
    named.push(to);
    return rename.call(files, from, to);
  };
  await restart(log, 100);
  assert.deepEqual(named, ["data/log/00000000000000000101.segment"]);
  await fill(log);
  await restart(log, 130);
  assert.deepEqual([log.firstIndex, log.lastIndex], [131, 130]);
  await log.close();
});

test("resetting the log succeeds while an earlier compaction is still removing segments", async () => {
  const { runtime } = new MemoryFiles();
  const log = await SegmentedLog.open(runtime, OPTIONS);
  await fill(log);
  await Promise.all([log.truncatePrefix(40), restart(log, 50)]);
  await fill(log);
  await log.close();
  const reopened = await SegmentedLog.open(runtime, { ...OPTIONS, create: false });
  assert.deepEqual([reopened.firstIndex, reopened.lastIndex], [51, 110]);
  await reopened.close();
});
