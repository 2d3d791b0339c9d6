import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { libraryText } from "../../../../src/base/advice.ts";
import { DAMAGED_DIRECTORY_FIX } from "../../../../src/core/storage/storage_advice.ts";
import { putUint32 } from "../../../../src/base/bytes.ts";
import { crc32 } from "../../../../src/base/crypto/checksum.ts";
import { verifyRecords } from "../../../../src/core/storage/log/record.ts";
import {
  POINT_BYTES,
  PositionIndex,
  READ_ENDS_MAX,
  segmentName,
} from "../../../../src/core/storage/log/segment.ts";
import { SegmentedLog } from "../../../../src/core/storage/log/segmented_log.ts";
import { readRange } from "../../../../src/tools/testing/log_contract.ts";
import { MemoryFiles } from "../memory_files.ts";
import { DATA_PATH, LogMachine } from "./simulated_log_machine.ts";
import { appendTestEntries } from "./append_durably.ts";

const PATH = `/data/log/${segmentName(1)}`;
const OPTIONS = { path: "/data", segmentBytes: 64 * 1024, create: true };

/** Creates a log whose segment header has `version`, with a valid checksum if `isValid`. */
async function createVersion(version: number, { isValid }: { isValid: boolean }) {
  const files = new MemoryFiles();
  await (await SegmentedLog.open(files.runtime, OPTIONS)).close();
  const header = files.contents.get(PATH)!.subarray(0, 512);
  putUint32(header, 8, version);
  if (isValid) putUint32(header, 12, crc32(header.subarray(16), crc32(header.subarray(0, 12))));
  return files;
}

describe("a segment header", () => {
  it("is rejected with both version numbers if its version is newer", async () => {
    const { runtime } = await createVersion(2, { isValid: true });
    await assert.rejects(SegmentedLog.open(runtime, OPTIONS), {
      name: "BadDataError",
      message:
        `Cannot read "${PATH}": its format version is 2, but this program supports only versions up to 1`,
      fix: ["run the newer version of the program that wrote this file"],
    });
  });

  it("is damaged if its version is 0 or does not match the checksum", async () => {
    for (
      const { version, isValid } of [{ version: 2, isValid: false }, { version: 0, isValid: true }]
    ) {
      const { runtime } = await createVersion(version, { isValid });
      await assert.rejects(SegmentedLog.open(runtime, OPTIONS), {
        name: "BadDataError",
        message: /the segment header is damaged/,
        fix: DAMAGED_DIRECTORY_FIX.map(libraryText),
      });
    }
  });
});

/** The position of record `index` if every record has its own unit of 512 bytes. */
function pointAt(index: number) {
  const position = index * 512;
  return { index, position, recordsEnd: position + 100, unitEnd: position + 512 };
}

describe("PositionIndex", () => {
  it("finds the nearest known file position at or before a log index: the start of a write unit or the end of an earlier read", () => {
    const points = new PositionIndex();
    const spaced = POINT_BYTES / 512;
    for (let index = 1; index <= 3 * spaced; index += 1) points.add(pointAt(index));
    assert.equal(points.find(spaced).index, 1);
    assert.equal(points.find(spaced + 5).index, spaced + 1);
    points.addReadEnd(pointAt(spaced + 3));
    assert.deepEqual(points.find(spaced + 5), pointAt(spaced + 3));
    assert.deepEqual(points.find(spaced + 3), pointAt(spaced + 3));
    assert.equal(points.find(spaced + 2).index, spaced + 1);
    assert.equal(points.find(2 * spaced + 2).index, 2 * spaced + 1);
  });

  it("caches the file positions at which the most recent reads ended, stores each only once, and evicts the oldest", () => {
    const points = new PositionIndex();
    points.add(pointAt(1));
    points.addReadEnd(pointAt(2));
    for (let read = 0; read < 3; read += 1) {
      for (let index = 4; index < 3 + READ_ENDS_MAX; index += 1) points.addReadEnd(pointAt(index));
    }
    assert.equal(points.find(3).index, 2);
    points.addReadEnd(pointAt(3 + READ_ENDS_MAX));
    assert.equal(points.find(3).index, 1);
    assert.equal(points.find(4).index, 4);
  });
});

describe("SegmentedLog", () => {
  it("continues a sequential read where the previous read ended", async () => {
    const machine = await LogMachine.started("read on");
    await machine.run(async () => {
      const options = { path: DATA_PATH, segmentBytes: 64 * 1024, create: true };
      const log = await SegmentedLog.open(machine.runtime!, options);
      for (let index = 1; index <= 40; index += 1) {
        await appendTestEntries(log, { firstIndex: index, count: 1, term: 1, payloadBytes: 900 });
      }
      await readRange(log, 1, 30);
      let reads = 0;
      machine.disk.faults.onCall = ({ kind }) => {
        if (kind === "read") reads += 1;
        return "ok";
      };
      for (let index = 31; index <= 40; index += 1) {
        const batch = await log.read({ firstIndex: index, lastIndex: 40, bytesMax: 1 });
        assert.equal(verifyRecords(batch.bytes, index).lastIndex, index);
      }
      assert.equal(reads, 10);
    });
  });
});
