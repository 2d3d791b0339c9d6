import assert from "node:assert/strict";
import { describe, it, test } from "node:test";
import {
  checkRead,
  RevisionAgreement,
  StaleAge,
} from "../../../../src/tools/simulator/checkers/read_rules.ts";

test("the stale age checker rejects a read whose data is older than the age that the read reported", () => {
  const checker = new StaleAge();
  checker.onCommitted(5, 1_000);
  checker.onCommitted(4, 1_100);
  checker.onCommitted(9, 1_200);
  const read = { askedAtMs: 1_300, rate: 1, servedBy: 2 };
  checker.onStaleRead({ ...read, ageMs: 50, index: 9 });
  checker.onStaleRead({ ...read, ageMs: 100, index: 5 });
  checker.onStaleRead({ ...read, ageMs: 300, index: 0 });
  // A slow clock measures less time than has passed.
  checker.onStaleRead({ ...read, ageMs: 50, rate: 0.5, index: 5 });
  assert.throws(
    () => checker.onStaleRead({ ...read, ageMs: 99, index: 8 }),
    /node 2 served index 8 at 1300 ms or later and reported an age of 99 ms, but entry 9 was/,
  );
  assert.equal(checker.checkedCount, 5);
});

describe("Read recency", () => {
  it("detects a read that misses an entry committed before it began", () => {
    checkRead({ committedIndex: 7, index: 7, servedBy: 1, label: "read of a" });
    assert.throws(
      () => checkRead({ committedIndex: 8, index: 7, servedBy: 1, label: "read of a" }),
      /"read of a" was served by node 1 as of index 7/,
    );
  });
});

describe("RevisionAgreement", () => {
  it("detects two values for one revision of a key", () => {
    const check = new RevisionAgreement();
    check.onSeen({ key: "a", revision: 5, value: "1" });
    check.onSeen({ key: "a", revision: 5, value: "1" });
    check.onSeen({ key: "b", revision: 5, value: "2" });
    assert.throws(
      () => check.onSeen({ key: "a", revision: 5, value: "2" }),
      /was 1, but another client read 2/,
    );
  });
});
