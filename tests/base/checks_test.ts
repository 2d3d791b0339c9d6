import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBytes } from "../../src/base/checks.ts";

describe("toBytes", () => {
  it("encodes short and long strings as UTF-8", () => {
    for (const text of ["", "key/1", "\0\x7f", "\x80", "ké", "🔑", "\ud800", "k".repeat(65)]) {
      assert.deepEqual(toBytes(text), new TextEncoder().encode(text));
    }
  });
});
