/** The log evicts durable data from the page cache, so that it does not fill system memory. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { readRange, syncLog } from "../../../../src/tools/testing/log_contract.ts";
import { MemoryFiles } from "../memory_files.ts";

const SEGMENT_BYTES = 64 * 1024;

/** Creates a log with one entry per unit. */
async function appendUnits(
  files: MemoryFiles,
  { count, payloadBytes }: { readonly count: number; readonly payloadBytes: number },
): Promise<SegmentedLog> {
  const options = { path: "data", segmentBytes: SEGMENT_BYTES, create: true };
  const log = await SegmentedLog.open(files.runtime, options);
  for (let i = 0; i < count; i += 1) {
    log.append(createBatch({ firstIndex: log.lastIndex + 1, count: 1, term: 1, payloadBytes }));
    await syncLog(log);
  }
  return log;
}

test("with large writes, the log evicts only already synced data from the page cache, and can still read that data", async () => {
  const files = new MemoryFiles();
  const unsynced = new Map<string, number>();
  const { open } = files;
  files.open = async (path, mode) => {
    const file = await open.call(files, path, mode);
    const { write, sync, forget } = file;
    file.write = (parts, position) => {
      unsynced.set(path, Math.min(unsynced.get(path) ?? Infinity, position));
      write.call(file, parts, position);
    };
    file.sync = (done) => {
      unsynced.delete(path);
      sync.call(file, done);
    };
    file.forget = (start, bytes) => {
      const first = unsynced.get(path) ?? Infinity;
      assert.ok(start + bytes <= first, `${start} + ${bytes} in "${path}", durable to ${first}`);
      forget.call(file, start, bytes);
    };
    return file;
  };
  const log = await appendUnits(files, { count: 40, payloadBytes: 10_000 });
  const names = new Set(files.forgotten.map(({ path }) => path));
  assert.ok(names.size >= 4, [...names].join());
  assert.ok(Math.max(...files.forgotten.map(({ bytes }) => bytes)) > 40_000, "five or more units");
  await readRange(log, 1, log.lastIndex);
  await log.close();
});

test("evicts small log writes from the OS page cache in batches, with a few calls per segment instead of one per write", async () => {
  const files = new MemoryFiles();
  const log = await appendUnits(files, { count: 400, payloadBytes: 500 });
  const segments = new Set(files.forgotten.map(({ path }) => path));
  assert.ok(segments.size >= 4 && files.forgotten.length <= 16 * segments.size);
  await log.close();
});
