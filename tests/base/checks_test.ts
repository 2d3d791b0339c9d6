import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBytes } from "../../src/base/checks.ts";

describe("toBytes", () => {
  it("is the UTF-8 of a text, short or long", () => {
    for (const text of ["", "key/1", "\0\x7f", "\x80", "ké", "🔑", "\ud800", "k".repeat(65)]) {
      assert.deepEqual(toBytes(text), new TextEncoder().encode(text));
    }
  });
});
