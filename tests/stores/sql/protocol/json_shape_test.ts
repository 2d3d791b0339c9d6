import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { cursorToPipeline } from "../../../../src/stores/sql/protocol/cursor.ts";
import { readPipeline } from "../../../../src/stores/sql/protocol/pipeline.ts";

describe("isTooComplex", () => {
  it("detects JSON with too much nesting, too many values or mostly brackets, and ignores text inside strings", () => {
    const deep = "[".repeat(5_000) + "]".repeat(5_000);
    const cases = [
      [deep, false],
      [`["\\\\",${deep}]`, false],
      [`[${"0,".repeat(2_000_000)}0]`, false],
      [`"\\"${deep}"`, true],
      [`[${"[],".repeat(5_000)}0]`, true],
      [`[${"[],".repeat(50_000)}0]`, false],
      [`[${'{"stmt":{"sql":"","args":[]}},'.repeat(50_000)}0]`, true],
    ] as const;
    for (const [json, isParsed] of cases) {
      const body = new TextEncoder().encode(`{"requests":[],"other":${json}}`);
      assert.equal(readPipeline(body) !== null, isParsed);
      assert.equal(cursorToPipeline(body) !== null, isParsed);
    }
  });
});
