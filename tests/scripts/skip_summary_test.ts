import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { describeSkips } from "../../scripts/test_runner/skip_summary.ts";

describe("describeSkips", () => {
  it("prints nothing if nothing was skipped", () => {
    assert.deepEqual(describeSkips([]), []);
  });

  it("groups tests by missing tool, counts each test once, and names the packages", () => {
    const skips = [
      { name: "a", reason: "" },
      { name: "a", reason: "needs capnp" },
      { name: "a", reason: "needs capnp" },
      { name: "b", reason: "needs capnp" },
      { name: "c", reason: "needs root and strace" },
      { name: "d", reason: "only on Bun" },
    ];
    assert.deepEqual(describeSkips(skips), [
      "skipped 2 tests: missing capnp",
      "skipped 1 test: missing root, strace",
      "skipped 1 test: not for this runtime or platform",
      "To install the missing tools: sudo apt-get install capnproto strace",
    ]);
  });
});
