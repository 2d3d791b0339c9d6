import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { heapSettings } from "../../../../src/base/runtime/shared/heap_settings.ts";

const MIB = 1024 * 1024;

describe("heapSettings", () => {
  it("sets a short purge delay only if the machine is known to have little memory", () => {
    const delays = [0, 192, 512, 513].map((size) =>
      heapSettings(size * MIB)["MIMALLOC_PURGE_DELAY"]
    );
    assert.deepEqual(delays, [undefined, "100", "100", undefined]);
  });
});
