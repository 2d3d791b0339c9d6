import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { UsageError } from "../../../src/base/usage_error.ts";
import { toBytes } from "../../../src/cli/bytes_text.ts";
import { KeyPattern } from "../../../src/cli/commands/key_pattern.ts";

/** A pattern, its literal prefix, keys that match, and keys that do not. */
const CASES: readonly (readonly [string, string, string[], string[]])[] = [
  ["a.b", "a.b", ["a.b"], ["axb", "a.bc", "ca.b"]],
  ["a/*/c*", "a/", ["a//c", "a/b/b/cd", "a/\n/c"], ["a/c", "b/a//c"]],
  ["a?", "a", ["ab", "a😀", "a\udcff"], ["a", "abc"]],
  ["[a-c_-]", "", ["b", "_", "-"], ["d", "ab"]],
  ["[!a\\]]", "", ["b", "!", "\\"], ["a", "]"]],
  ["\\*\\\\\udcff*", "*\\\udcff", ["*\\\udcffa"], ["a\\\udcff", "*\\\udcfe"]],
  [`${"*a".repeat(30)}b`, "", [], ["a".repeat(1_000)]],
];

describe("KeyPattern", () => {
  it("matches whole keys, character by character", () => {
    for (const [text, prefix, matching, others] of CASES) {
      const pattern = new KeyPattern(text);
      const found = [...matching, ...others].filter((key) => pattern.matches(toBytes(key)));
      assert.deepEqual([found, [...pattern.prefix]], [matching, [...toBytes(prefix)]], text);
    }
  });

  it("rejects malformed patterns", () => {
    for (const text of ["", "[a", "[]", "a\\", "[z-a]"]) {
      assert.throws(() => new KeyPattern(text), UsageError, text);
    }
  });
});
