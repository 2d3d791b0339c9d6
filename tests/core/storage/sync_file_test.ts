import assert from "node:assert/strict";
import { it } from "node:test";
import type { File } from "../../../src/base/runtime/runtime.ts";
import { truncateInSteps } from "../../../src/core/storage/sync_file.ts";

const MIB = 1024 * 1024;

/** Returns the file's size after each step. All sizes are in MiB. */
async function stepsOf(from: number, to: number) {
  const sizes: number[] = [];
  const file = {
    size: () => Promise.resolve(from * MIB),
    truncate: (bytes: number) => Promise.resolve(void sizes.push(bytes / MIB)),
  };
  await truncateInSteps(file as unknown as File, to * MIB);
  return sizes;
}

it("truncateInSteps removes at most 32 MiB at a time, and never cuts below the target", async () => {
  assert.deepEqual(await stepsOf(100, 10), [68, 36, 10]);
  assert.deepEqual(await stepsOf(64, 0), [32, 0]);
  assert.deepEqual(await stepsOf(10, 100), [100]);
});
