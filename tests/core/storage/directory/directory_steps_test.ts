import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RefusedError } from "../../../../src/base/errors.ts";
import { indexAfterRestore } from "../../../../src/core/storage/directory/directory_steps.ts";

describe("indexAfterRestore", () => {
  it("adds 10^12 to a revision, repeatedly if needed, until the result is above the given minimum", () => {
    assert.equal(indexAfterRestore(1_524), 1_000_000_001_524);
    assert.equal(indexAfterRestore(1_000_000_001_600), 2_000_000_001_600);
    assert.equal(indexAfterRestore(1_524, 1_523), 1_000_000_001_524);
    assert.equal(indexAfterRestore(1_524, 1_000_000_001_523), 1_000_000_001_524);
    assert.equal(indexAfterRestore(1_524, 1_000_000_001_524), 2_000_000_001_524);
  });

  it("fails and suggests `raft export` if jumping ahead to a new range of revisions would exceed the largest safe integer", () => {
    assert.equal(indexAfterRestore(9_005_000_000_000_000), 9_006_000_000_000_000);
    for (const [last, above] of [[9_006_500_000_000_000, 0], [7, 2 ** 53 - 1]] as const) {
      assert.throws(() => indexAfterRestore(last, above), (error: Error) => {
        assert.ok(error instanceof RefusedError);
        assert.match(error.message, /revision numbers are exhausted/);
        return /raft export/.test(error.fix[0]!);
      });
    }
  });
});
