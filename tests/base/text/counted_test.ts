import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { counted } from "../../../src/base/text/counted.ts";

describe("counted", () => {
  it("formats a count with a singular noun for 1 and a correctly spelled plural otherwise", () => {
    const text = [0, 1, 2].flatMap((count) => ["key", "entry"].map((what) => counted(count, what)));
    assert.deepEqual(text, ["0 keys", "0 entries", "1 key", "1 entry", "2 keys", "2 entries"]);
  });
});
