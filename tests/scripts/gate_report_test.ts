/** The test suite must never count a failure, a crash or a test that did not run as passed. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { countCases } from "../../scripts/test_runner/count_cases.ts";
import { parseJunit } from "../../scripts/test_runner/junit_report.ts";
import { runTests, type RuntimeName, runtimes } from "../../scripts/test_runner/run_tests.ts";
import {
  mergeResults,
  oneFailed,
  onePassed,
  type StageResult,
} from "../../scripts/test_runner/stage.ts";
import { describeTotals, rerunArguments } from "../../scripts/test_runner/summary.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** Runs test files, given as a map from file name to source. */
async function runFiles(runtime: RuntimeName, texts: Record<string, string>): Promise<StageResult> {
  const scratch = mkdtempSync(join(tmpdir(), "raft-gate-report-"));
  try {
    for (const name of ["scripts", "node_modules"]) {
      symlinkSync(join(root, name), join(scratch, name));
    }
    for (const [file, text] of Object.entries(texts)) {
      writeFileSync(join(scratch, file), `import { describe, it } from "node:test";\n${text}\n`);
    }
    const coverage = { kind: "slice", number: 0 } as const;
    const context = { root: scratch, scratch, coverage, results: new Map() };
    return await runTests(context, { runtime, files: Object.keys(texts), name: "a" });
  } finally {
    rmSync(scratch, { recursive: true });
  }
}

describe("test result counting", () => {
  for (const runtime of runtimes) {
    it(`counts a test that throws and a file without tests as failures, and reports skipped tests: ${runtime}`, async () => {
      const result = await runFiles(runtime, {
        "good_test.mjs": 'describe("good", () => { it("does", () => {}); });',
        "empty_test.mjs": "",
        "bad_test.mjs": 'describe("bad", () => { it("does", () => { throw Error("why"); }); });',
        "skip_test.mjs": 'console.error("needs capnp");' +
          'describe("skip", () => { it("does", { skip: true }, () => {}); });',
      });
      assert.deepEqual([result.passed, result.failed, result.skips.length], [1, 2, 1]);
      const totals = describeTotals(new Map([["unit", result]]));
      assert.match(totals, /^failed unit: bad_test\.mjs: bad > does: .*why/m);
      assert.match(totals, /^failed unit: empty_test\.mjs: none of its tests was reported/m);
      assert.match(totals, /^skipped 1 test: missing capnp$/m);
      assert.match(totals, /^1 passed, 2 failed/m);
      assert.equal(result.skips[0]?.file, "skip_test.mjs");
      const crashed = mergeResults([result, oneFailed("crash")]);
      assert.deepEqual(
        rerunArguments(new Map([["a", result], ["b", crashed], ["c", onePassed()]])),
        ["--only a bad_test.mjs empty_test.mjs", "--only b"],
      );
    });

    it(`finds a skip reason that a suite prints, if another file follows: ${runtime}`, async () => {
      const { skips } = await runFiles(runtime, {
        "a_test.mjs": 'describe("a", () => { console.error("needs root");' +
          'it("does", { skip: true }, () => {}); });',
        "b_test.mjs": 'it("b", () => {});',
      });
      assert.deepEqual(skips, [{ file: "a_test.mjs", name: "a > does", reason: "needs root" }]);
    });

    it(`fails a file that throws after registering a test: ${runtime}`, async () => {
      const { failed } = await runFiles(runtime, {
        "late_test.mjs": 'describe("a", () => { it("does", () => {}); }); throw Error("why");',
      });
      assert.ok(failed > 0);
    });
  }

  it("fails a file if its runner exits without writing a report", async () => {
    const { passed, failed } = await runFiles("bun", { "exit_test.mjs": "process.exit(0);" });
    assert.deepEqual([passed, failed], [0, 1]);
  });

  it("fails a test that Deno has cancelled", () => {
    const report = '<testcase name="exits"><error message="Cancelled"/></testcase>';
    assert.equal(countCases(parseJunit(report), "").failed, 1);
  });

  it("fails a suite if a hook failed, even if its tests passed", () => {
    const { passed, failed } = countCases([
      { file: "a", path: ["outer", "passes"], outcome: "passed" },
      { file: "a", path: ["outer"], outcome: "failed" },
    ], "");
    assert.deepEqual([passed, failed], [1, 1]);
  });

  it("fails a stage if one of its parts failed", () => {
    const { passed, failed } = mergeResults([onePassed(), oneFailed("no"), onePassed()]);
    assert.deepEqual([passed, failed], [2, 1]);
  });
});
