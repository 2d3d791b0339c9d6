import assert from "node:assert/strict";
import { it } from "node:test";
import { diskBytes } from "../../../../../src/base/runtime/shared/files/disk_bytes.ts";

it("counts disk space in units of frsize, or of bsize if the runtime lacks it", () => {
  const counts = { blocks: 10, bavail: 2, bsize: 1_000 };
  assert.deepEqual(diskBytes({ ...counts, frsize: 4 }), { freeBytes: 8, totalBytes: 40 });
  for (const found of [counts, { ...counts, frsize: 0 }]) {
    assert.deepEqual(diskBytes(found), { freeBytes: 2_000, totalBytes: 10_000 });
  }
});
