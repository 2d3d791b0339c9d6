/** The form of many values in JSON. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { packValues, unpackValues } from "../../../../src/stores/sql/protocol/packed_values.ts";

describe("packed values", () => {
  it("keeps strings, numbers, null and objects apart", () => {
    const values = ["", null, "7", 7, "😀é", { blob: "x''" }, "", 0];
    assert.deepEqual(unpackValues(JSON.parse(JSON.stringify(packValues(values)))), values);
  });

  it("refuses a length outside the text", () => {
    for (const length of [3, -1, 0.5]) {
      assert.throws(() => unpackValues({ text: "ab", parts: [length] }), SyntaxError);
    }
  });
});
