import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { counted } from "../../src/base/counted.ts";

describe("counted", () => {
  it("uses the singular only for 1, and spells plurals correctly", () => {
    const text = [0, 1, 2].flatMap((count) => ["key", "entry"].map((what) => counted(count, what)));
    assert.deepEqual(text, ["0 keys", "0 entries", "1 key", "1 entry", "2 keys", "2 entries"]);
  });
});
