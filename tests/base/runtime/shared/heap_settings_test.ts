import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { heapSettings } from "../../../../src/base/runtime/shared/heap_settings.ts";

const MIB = 1024 * 1024;

describe("heapSettings", () => {
  it("makes the allocator return freed memory to the OS quickly only if the machine is known to have at most 512 MiB", () => {
    const delays = [0, 192, 512, 513].map((size) =>
      heapSettings(size * MIB)["MIMALLOC_PURGE_DELAY"]
    );
    assert.deepEqual(delays, [undefined, "100", "100", undefined]);
  });
});
