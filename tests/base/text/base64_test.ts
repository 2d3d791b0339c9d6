import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { it } from "node:test";
import { fromBase64 } from "../../../src/base/text/base64.ts";

it("fromBase64 matches Buffer, and decodes the unpadded URL-safe alphabet too", () => {
  for (let length = 0; length < 70; length += 1) {
    const bytes = Uint8Array.from({ length }, (_, at) => (length * 37 + at * 101) & 255);
    const text = Buffer.from(bytes).toString("base64");
    assert.deepEqual(fromBase64(text), bytes);
    assert.deepEqual(fromBase64(Buffer.from(bytes).toString("base64url")), bytes);
  }
});

it("fromBase64 returns the position of the error in invalid input", () => {
  assert.deepEqual(["%", "YQ=", "Y", "YQ==YQ==", "YWJj=", "é", "Y Q", "YQ==\n"].map(fromBase64), [
    0,
    2,
    1,
    2,
    4,
    0,
    1,
    2,
  ]);
});
