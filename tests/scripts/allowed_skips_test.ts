import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { withStrictSkips } from "../../scripts/test_runner/allowed_skips.ts";
import { findSqliteTests } from "../../scripts/test_runner/runtime_tests.ts";
import { onePassed, type Skip } from "../../scripts/test_runner/stage.ts";

/** The number of failures of a strict stage that skips one test. */
async function failuresOf(name: string, skip: Partial<Skip>): Promise<number> {
  const result = { ...onePassed(), skips: [{ name: "a", reason: "", ...skip }] };
  const parts = () => [() => Promise.resolve(result)];
  const stage = withStrictSkips({ name, summary: "", tier: "quick", parts });
  const coverage = { kind: "slice", number: 0 } as const;
  const [part] = stage.parts({ root: ".", scratch: ".", coverage, results: new Map() });
  return (await part!()).failed;
}

describe("withStrictSkips", () => {
  it("fails for a missing program, missing namespaces or an unknown reason", async () => {
    for (const reason of ["needs capnp", "needs root and strace", "needs network namespaces", ""]) {
      assert.equal(await failuresOf("e2e", { reason }), 1, reason);
    }
  });

  it("lets no runtime skip SQL", async () => {
    assert.equal(await failuresOf("unit_node", { reason: "needs node:sqlite" }), 1);
  });

  it("lets only other runtimes skip the tests of Bun's adapter", async () => {
    const file = "tests/adapters/bun/bun_stream_test.ts";
    assert.equal(await failuresOf("unit_deno", { file }), 0);
    assert.equal(await failuresOf("unit", { file }), 1);
  });
});

describe("findSqliteTests", () => {
  it("selects the tests that use real SQLite, directly or through a helper", () => {
    const texts: Record<string, string> = {
      "tests/kit.ts": 'export const skip = "needs node:sqlite";',
      "tests/a_test.ts": 'import { skip } from "./kit.ts";',
      "tests/b_test.ts": 'const skip = "needs node:sqlite";',
      "tests/c_test.ts": 'import { it } from "node:test";',
    };
    const found = findSqliteTests(Object.keys(texts).slice(1), (path) => texts[path]!);
    assert.deepEqual(found, ["tests/a_test.ts", "tests/b_test.ts"]);
  });
});
