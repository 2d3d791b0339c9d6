import assert from "node:assert/strict";
import { it } from "node:test";
import { bytesForFiles, diskBytes } from "../../../src/adapters/files/disk_bytes.ts";

it("counts disk space in units of frsize, or of bsize if the runtime lacks it", () => {
  const counts = { blocks: 10, bavail: 2, bsize: 1_000 };
  assert.deepEqual(diskBytes({ ...counts, frsize: 4 }), { freeBytes: 8, totalBytes: 40 });
  for (const found of [counts, { ...counts, frsize: 0 }]) {
    assert.deepEqual(diskBytes(found), { freeBytes: 2_000, totalBytes: 10_000 });
  }
});

it("attributes no space of an empty volume to files", () => {
  const [XFS, EXT4] = [0x58465342, 0xef53];
  /** Returns the MiB that files seem to use. */
  const usedMib = (type: number, blocks: number, bfree: number, bavail = bfree): number =>
    bytesForFiles({ type, blocks, bfree, bavail, bsize: 2 ** 20 }) / 2 ** 20 - bavail;
  // The used MiB of new XFS volumes, without and with reverse mapping.
  for (const [size, used] of [[448, 35], [8_128, 89], [8_128, 188], [102_336, 1_992]] as const) {
    assert.ok(usedMib(XFS, size, size - used) <= 0, `${used} of ${size} MiB`);
  }
  assert.ok(usedMib(XFS, 8_128, 8_128 - 89 - 1_000) > 850, "a file of 1,000 MiB");
  assert.equal(usedMib(EXT4, 1_000, 900, 850), 100);
});
