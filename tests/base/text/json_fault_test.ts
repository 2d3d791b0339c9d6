import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { describeJsonFault } from "../../../src/base/text/json_fault.ts";

const FAULTS = {
  '{\n  "timeout": "3s",\n}': "line 3: trailing comma before }: remove it",
  '{"join": ["a:1",]}': "line 1: trailing comma before ]: remove it",
  '{\n  // how long\n  "timeout": "3s"\n}': "line 2: JSON does not allow comments",
  '{\n  "timeout": "3s"\n  "output": "text"\n}': 'line 3: a comma is missing before "output"',
  '{"timeout" "3s"}': 'line 1: a colon is missing before "3s"',
  '{"timeout": 3s}': "line 1: 3s must be in double quotes",
  "{timeout: 3}": "line 1: timeout must be in double quotes",
  "{'timeout': 3}": 'line 1: strings must use double quotes: "…"',
  '{"timeout": "3s\n}': "line 1: the string has no closing quote on its line",
  "timeout: 3s": "line 1: expected { at the start, found timeout",
  '{"a": 1}\n{"a": 1}': "line 2: unexpected { after the end of the JSON value",
  '{"a": [1, 2}': "line 1: } does not match the last opening bracket",
  '{"a": 1\n\n': "line 1: the input ends before { is closed",
  " \n": "line 1: the input is empty",
  '{"a":}': "line 1: a value is missing before }",
  '{"a": 1,, "b": 2}': "line 1: a key or value is missing before the comma",
  '{"a": 01}': "line 1: 01 must be in double quotes",
  '{"a": [1,\n': "line 1: the input ends before [ is closed",
  "[,]": "line 1: a key or value is missing before the comma",
  "}": "line 1: expected { at the start, found }",
};

describe("describeJsonFault", () => {
  it("reports the line and the cause of a syntax error", () => {
    for (const [text, fault] of Object.entries(FAULTS)) {
      assert.throws(() => JSON.parse(text));
      assert.equal(describeJsonFault(text, new Error("of the runtime")), fault, text);
    }
  });

  it("handles very large values and truncates them in the message", () => {
    const value = `"${"x".repeat(30_000_000)}\\n"`;
    const error = new Error("of the runtime");
    const fault = describeJsonFault(`{\n"put": ${value},\n}`, error);
    assert.equal(fault, "line 3: trailing comma before }: remove it");
    const missing = describeJsonFault(`["a" ${value}]`, error);
    assert.match(missing, /^line 1: a comma is missing before "x{10,50}…$/);
    const bare = describeJsonFault("x".repeat(1_000), error);
    assert.match(bare, /^line 1: expected \{ at the start, found x{10,50}…$/);
  });

  it("falls back to the runtime's message if the text is valid JSON", () => {
    const good = ["{}", "[]", '{"a": [1, -2.5e3, true, null, {"b": "\\" }"}], "c": []}', "7"];
    for (const text of good) {
      assert.notEqual(JSON.parse(text), undefined);
      assert.equal(describeJsonFault(text, new Error("of the runtime")), "of the runtime");
    }
  });
});
