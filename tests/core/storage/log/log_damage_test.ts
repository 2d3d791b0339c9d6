/**
 * After any damage to the log files, recovery must return the same entries, drop only an
 * unacknowledged tail, or fail. It must never lose an entry silently.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DAMAGED_DIRECTORY_FIX } from "../../../../src/core/storage/storage_advice.ts";
import { BadDataError, errorText, StorageError } from "../../../../src/base/errors.ts";
import { SEGMENT_FIRST_PART } from "../../../../src/base/limits.ts";
import { recoverLog } from "../../../../src/core/storage/log/log_recovery.ts";
import { sealRecord } from "../../../../src/core/storage/log/record.ts";
import { SEGMENT_HEADER_BYTES, segmentName } from "../../../../src/core/storage/log/segment.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import {
  decodeUnitHeader,
  encodeUnit,
  type WriteUnitHeader,
} from "../../../../src/core/storage/log/unit.ts";
import { createBatch } from "../../../../src/tools/testing/log_batches.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { MemoryFiles } from "../memory_files.ts";
import { appendDurably, appendTestEntries } from "./append_durably.ts";
import { rejectionOf } from "../../../kit/rejection_of.ts";

const SEGMENT_BYTES = 64 * 1024;
const OPTIONS = { path: "/data", segmentBytes: SEGMENT_BYTES, create: true };

type Outcome = { lastIndex: number; tornTailBytes: number } | "refused";

async function recover(files: MemoryFiles): Promise<Outcome> {
  try {
    const options = { directory: "/data/log", mode: "read" } as const;
    const found = await recoverLog(files.runtime, options);
    const { recovery, segments } = found!;
    return { lastIndex: segments.at(-1)!.lastIndex, tornTailBytes: recovery.tornTailBytes };
  } catch (error) {
    assert.ok(error instanceof BadDataError, `not a BadDataError: ${error}`);
    assert.match(error.message, /at offset \d+, starting at index \d+:/);
    assert.equal(errorText(error).fix, DAMAGED_DIRECTORY_FIX);
    return "refused";
  }
}

/** Recovers with one byte changed, then restores it. Recovery in read mode changes no file. */
async function recoverFlipped(
  files: MemoryFiles,
  { path, offset, mask }: { readonly path: string; readonly offset: number; readonly mask: number },
): Promise<Outcome> {
  const bytes = files.contents.get(path)!;
  bytes[offset]! ^= mask;
  const outcome = await recover(files);
  bytes[offset]! ^= mask;
  return outcome;
}

/** The multiples of `step` below `end`. A sampled test run uses one in seven. */
function offsetsOf(end: number, step = 1): number[] {
  const length = Math.ceil(end / step);
  return sliceOf(Array.from({ length }, (_, at) => at * step), { oneIn: 7 });
}

function pathOf(firstIndex: number): string {
  return `/data/log/${segmentName(firstIndex)}`;
}

/**
 * Creates one unit per element of `counts`, with that many entries. `ends` has the unit boundaries.
 */
async function createLog(
  counts: readonly number[],
  payloadBytes = 100,
): Promise<{ files: MemoryFiles; ends: number[] }> {
  const files = new MemoryFiles();
  const log = await SegmentedLog.open(files.runtime, OPTIONS);
  const ends = [SEGMENT_HEADER_BYTES];
  for (const count of counts) {
    const before = log.lastIndex;
    await appendTestEntries(log, { firstIndex: before + 1, count, term: 1, payloadBytes });
    const found = await recoverLog(files.runtime, { directory: "/data/log", mode: "read" });
    ends.push(found!.segments.at(-1)!.end);
  }
  await log.close();
  return { files, ends };
}

/** A log of three segments; the last one holds two units. */
async function createThreeSegments(): Promise<MemoryFiles> {
  const files = new MemoryFiles();
  const log = await SegmentedLog.open(files.runtime, OPTIONS);
  const payloadBytes = 20_000;
  for (let index = 1; index <= 8; index += 1) {
    await appendTestEntries(log, { firstIndex: index, count: 1, term: 1, payloadBytes });
  }
  await log.close();
  const names = await files.readDirectory("/data/log");
  assert.deepEqual(names, [1, 4, 7].map(segmentName));
  return files;
}

describe("recovery of a flipped byte", () => {
  it("keeps every entry or fails, wherever the byte is (bug: corruption confused with a torn write)", async () => {
    const { files, ends } = await createLog([1, 2, 5, 1]);
    const end = ends.at(-1)!;
    let refused = 0;
    const offsets = offsetsOf(end + 640);
    for (const offset of offsets) {
      for (const mask of [0x01, 0x80, 0xff]) {
        const outcome = await recoverFlipped(files, { path: pathOf(1), offset, mask });
        if (outcome === "refused") refused += 1;
        else assert.equal(outcome.lastIndex, 9, `byte ${offset}, mask ${mask}: entries are lost`);
      }
    }
    // Every flip in the segment header, the units or the next unit header position is detected.
    assert.equal(refused, offsets.filter((offset) => offset < end + 64).length * 3);
  });

  it("reports corruption if any byte of the last write is zeroed, even if that leaves its sector all zeros like a torn write", async () => {
    const { files, ends } = await createLog([1, 1], 3000);
    const sparse = new MemoryFiles(files);
    const log = await SegmentedLog.open(sparse.runtime, OPTIONS);
    const batch = createBatch({ firstIndex: 3, count: 1, term: 1, payloadBytes: 3000 });
    batch.bytes.fill(0, 40, 3040);
    for (let at = 600; at < 3000; at += 512) batch.bytes[at] = 1;
    sealRecord(batch.bytes, 0, { index: 3, term: 1, timestampMs: 3, kind: 2, payloadBytes: 3000 });
    await appendDurably(log, batch);
    await log.close();
    const start = ends.at(-1)!;
    const written = sparse.contents.get(pathOf(1))!;
    for (let offset = start; offset < start + 3200; offset += 1) {
      if (written[offset] === 0) continue;
      const toZero = { path: pathOf(1), offset, mask: written[offset]! };
      assert.equal(await recoverFlipped(sparse, toZero), "refused", `byte ${offset}`);
    }
  });

  it("keeps every entry or fails in a log with several segments", async () => {
    const files = await createThreeSegments();
    for (const firstIndex of [1, 4, 7]) {
      const path = pathOf(firstIndex);
      for (const offset of offsetsOf(SEGMENT_BYTES, 61)) {
        const outcome = await recoverFlipped(files, { path, offset, mask: 0x10 });
        if (outcome !== "refused") assert.equal(outcome.lastIndex, 8, `byte ${offset}`);
      }
    }
  });
});

describe("recovery of a torn tail", () => {
  it("drops the last unit if any of its sectors were not written (bug: corruption confused with a torn write)", async () => {
    for (const first of [1, 3]) {
      const { files, ends } = await createLog([first, 14]);
      const [, start, end] = ends as [number, number, number];
      const firstSector = Math.floor(start / 512);
      const sectors = Math.floor((end - 1) / 512) - firstSector + 1;
      assert.ok(sectors >= 5 && sectors <= 8, `${sectors} sectors`);
      for (let missing = 1; missing < 2 ** sectors; missing += 1) {
        const torn = new MemoryFiles(files);
        const bytes = torn.contents.get(pathOf(1))!;
        for (let sector = 0; sector < sectors; sector += 1) {
          if ((missing & (1 << sector)) === 0) continue;
          const from = Math.max(start, (firstSector + sector) * 512);
          bytes.fill(0, from, Math.min(end, (firstSector + sector + 1) * 512));
        }
        const outcome = await recover(torn);
        assert.notEqual(outcome, "refused", `missing ${missing.toString(2)}`);
        assert.equal((outcome as { lastIndex: number }).lastIndex, first);
        const log = await SegmentedLog.open(torn.runtime, OPTIONS);
        assert.equal(log.recovery.tornTailBytes > 0, missing !== 2 ** sectors - 1);
        await log.close();
        const rest = torn.contents.get(pathOf(1))!.subarray(start);
        assert.ok(rest.every((byte) => byte === 0), "the torn tail is still there");
      }
    }
  });

  it("distinguishes a sector written as zeros from a missing sector", async () => {
    const { files, ends } = await createLog([1]);
    const log = await SegmentedLog.open(files.runtime, OPTIONS);
    const batch = createBatch({ firstIndex: 2, count: 1, term: 1, payloadBytes: 8000 });
    batch.bytes.fill(0, 40 + 2000, 40 + 6000);
    const entry = { index: 2, term: 1, timestampMs: 2, kind: 2, payloadBytes: 8000 } as const;
    sealRecord(batch.bytes, 0, entry);
    await appendDurably(log, batch);
    await log.close();
    assert.deepEqual(await recover(files), { lastIndex: 2, tornTailBytes: 0 });
    const position = ends.at(-1)! + 64 + 40;
    const rotten = new MemoryFiles(files);
    rotten.contents.get(pathOf(1))![position + 100]! ^= 1;
    assert.equal(await recover(rotten), "refused");
    const torn = new MemoryFiles(files);
    const missing = Math.ceil((position + 6100) / 512) * 512;
    torn.contents.get(pathOf(1))!.fill(0, missing, missing + 512);
    const outcome = await recover(torn);
    assert.equal((outcome as { lastIndex: number }).lastIndex, 1);
  });

  it("reports corruption, not a torn tail, if a zeroed sector belongs to a write other than the last one", async () => {
    const { files, ends } = await createLog([8, 8]);
    const [start, middle] = ends as [number, number];
    for (let sector = start; sector < middle; sector += 512) {
      const damaged = new MemoryFiles(files);
      damaged.contents.get(pathOf(1))!.fill(0, sector, Math.min(middle, sector + 512));
      assert.equal(await recover(damaged), "refused", `sector at ${sector}`);
    }
  });

  it("fails if it finds data so far past the end of the log that a torn write cannot explain it", async () => {
    const files = new MemoryFiles();
    const options = { ...OPTIONS, segmentBytes: 16 * 1024 * 1024 / SEGMENT_FIRST_PART };
    await (await SegmentedLog.open(files.runtime, options)).close();
    const bytes = files.contents.get(pathOf(1))!;
    bytes[bytes.length - 100] = 1;
    assert.equal(await recover(files), "refused");
  });
});

describe("damage to an open log", () => {
  it("makes reads and truncations that touch the damaged record fail, with the file and offset in the read error", async () => {
    const { files, ends } = await createLog([4, 4]);
    const log = await SegmentedLog.open(files.runtime, OPTIONS);
    const bytes = files.contents.get(pathOf(1))!;
    const offset = ends[0]! + 64 + 40;
    bytes[offset]! ^= 1;
    const range = { firstIndex: 1, lastIndex: 8, bytesMax: 10_000 };
    const error = await rejectionOf(log.read(range), StorageError);
    assert.ok(error.message.includes(pathOf(1)));
    assert.ok(error.message.includes(`offset ${offset - 40}`));
    assert.equal((await log.read({ ...range, firstIndex: 2 })).lastIndex, 8);
    await assert.rejects(log.truncateSuffix(6), StorageError);
    await log.close();
  });
});

describe("recovery of missing and foreign segments", () => {
  it("fails if a middle segment or the last segment is missing", async () => {
    for (const firstIndex of [4, 7]) {
      const files = await createThreeSegments();
      files.contents.delete(pathOf(firstIndex));
      const error = await rejectionOf(SegmentedLog.open(files.runtime, OPTIONS), BadDataError);
      assert.match(error.message, /is missing/);
      assert.match(error.message, new RegExp(`starting at index ${firstIndex}:`));
    }
  });

  it("rejects a renamed segment and a segment of another log", async () => {
    const renamed = await createThreeSegments();
    await renamed.rename(pathOf(7), pathOf(9));
    assert.equal(await recover(renamed), "refused");
    const files = await createThreeSegments();
    const other = await createThreeSegments();
    const foreign = other.contents.get(pathOf(7))!;
    foreign[20]! ^= 1;
    files.contents.set(pathOf(7), foreign);
    assert.equal(await recover(files), "refused");
  });

  it("rejects a log without segments if create is false", async () => {
    const { runtime } = new MemoryFiles();
    const open = SegmentedLog.open(runtime, { ...OPTIONS, create: false });
    await assert.rejects(open, BadDataError);
  });

  it("rejects a write unit with a valid checksum if its sequence number or previous checksum does not match the unit before it", async () => {
    for (const fault of ["sequence", "previousChecksum"] as const) {
      const { files, ends } = await createLog([1, 1]);
      const options = { directory: "/data/log", mode: "read" } as const;
      const segment = (await recoverLog(files.runtime, options))!.segments[0]!;
      const start = ends[1]!;
      const { bytes } = createBatch({ firstIndex: 2, count: 1, term: 1 });
      const place = { seed: segment.checksumSeed, position: start };
      const header = decodeUnitHeader(
        files.contents.get(pathOf(1))!,
        start,
        place,
      ) as WriteUnitHeader;
      const unit = { ...place, ...header, parts: [bytes] };
      const bad = encodeUnit({ ...unit, [fault]: fault === "sequence" ? 1 : 12345 });
      const file = await files.open(pathOf(1), "write");
      file.write(encodeUnit(unit).parts, start);
      assert.deepEqual(await recover(files), { lastIndex: 2, tornTailBytes: 0 });
      file.write(bad.parts, start);
      assert.equal(await recover(files), "refused", fault);
    }
  });

  it("does not mistake a copy of the log inside an entry's payload for real records, even after a torn write", async () => {
    const { files, ends } = await createLog([1, 1]);
    const log = await SegmentedLog.open(files.runtime, OPTIONS);
    const copy = files.contents.get(pathOf(1))!.slice(0, 4096);
    const batch = createBatch({ firstIndex: 3, count: 1, term: 1, payloadBytes: 4096 });
    batch.bytes.set(copy, 40);
    const entry = { index: 3, term: 1, timestampMs: 3, kind: 2, payloadBytes: 4096 } as const;
    sealRecord(batch.bytes, 0, entry);
    await appendDurably(log, batch);
    await log.close();
    assert.deepEqual(await recover(files), { lastIndex: 3, tornTailBytes: 0 });
    const start = ends.at(-1)!;
    files.contents.get(pathOf(1))!.fill(0, start, (Math.floor(start / 512) + 1) * 512);
    const outcome = await recover(files);
    assert.equal((outcome as { lastIndex: number }).lastIndex, 2);
  });
});
