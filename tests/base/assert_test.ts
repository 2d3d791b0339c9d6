import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { assert as assertThat } from "../../src/base/assert.ts";

describe("assert", () => {
  it("builds the message only if the condition is false", () => {
    assertThat(true, () => assert.fail("the text was made"));
    assert.throws(() => assertThat(false, () => "3 > 2"), { message: "Assertion failed: 3 > 2" });
  });

  it("substitutes the values for the placeholders literally", () => {
    assert.throws(() => assertThat(false, "{} of {} after {}", "{} $&", 0, undefined), {
      name: "AssertionError",
      message: "Assertion failed: {} $& of 0 after undefined",
    });
  });
});
