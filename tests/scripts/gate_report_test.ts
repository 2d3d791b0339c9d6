/** The gate must not take a crash for a success, so its readers are tested with real reports. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { countCases, leafCases, outermostNames } from "../../scripts/gate/count_cases.ts";
import { parseJunit } from "../../scripts/gate/junit_report.ts";
import { FILE_MARK, parseNodeReport } from "../../scripts/gate/node_report.ts";
import { runTests, runtimes, unreportedFiles } from "../../scripts/gate/run_tests.ts";
import { mergeResults, oneFailed, type TestCase } from "../../scripts/gate/stage.ts";
import { describeStage, describeTotals } from "../../scripts/gate/summary.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

const bunReport = `<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="bun test" tests="4" failures="1" skipped="2">
  <testsuite name="tests/a_test.ts" file="tests/a_test.ts" tests="4">
    <testsuite name="outer" file="tests/a_test.ts" line="3">
      <testcase name="passes" classname="outer" file="tests/a_test.ts" />
      <testcase name="fails &lt;x&gt; &amp; &quot;y&quot;" classname="outer" file="tests/a_test.ts">
        <failure type="AssertionError" message="1 !== 2&#10;">AssertionError: 1 !== 2</failure>
      </testcase>
      <testcase name="is skipped" classname="outer" file="tests/a_test.ts">
        <skipped />
      </testcase>
    </testsuite>
    <testcase name="later" classname="" file="tests/a_test.ts">
      <skipped message="TODO" />
    </testcase>
  </testsuite>
</testsuites>`;

const denoReport = `<?xml version="1.0" encoding="UTF-8"?>
<testsuites name="deno test" tests="5" failures="2" errors="1" time="0.244">
    <testsuite name="./tests/a_test.ts" tests="3" disabled="1" errors="1" failures="1">
        <testcase name="outer" classname="./tests/a_test.ts" time="0.009" line="3" col="1">
            <failure message="1 test step failed">1 test step failed.</failure>
        </testcase>
        <testcase name="exits" classname="./tests/a_test.ts" time="0.000" line="3" col="1">
            <error message="Cancelled"/>
        </testcase>
        <testcase name="never" classname="./tests/a_test.ts" line="4" col="1">
            <skipped/>
        </testcase>
    </testsuite>
    <testsuite name="ext:deno_node/testing.ts" tests="2" disabled="0" errors="0" failures="1">
        <testcase name="outer &gt; passes" classname="ext:deno_node/testing.ts" time="0.001">
        </testcase>
        <testcase name="outer &gt; fails" classname="ext:deno_node/testing.ts" time="0.003">
            <failure message="Uncaught AssertionError">AssertionError</failure>
        </testcase>
    </testsuite>
</testsuites>`;

/** One line of Node's report. */
function nodeLine(name: string, nesting: number, rest: Record<string, unknown> = {}): string {
  return JSON.stringify({ ok: true, name, nesting, file: "tests/a_test.ts", ...rest });
}

/** Names and outcomes, for comparing. */
function brief(cases: readonly TestCase[]): string[] {
  return cases.map(({ path, outcome }) => `${path.join("/")} ${outcome}`);
}

describe("gate reports", () => {
  it("parseJunit reads the nested suites of Bun", () => {
    const cases = parseJunit(bunReport);
    assert.deepEqual(brief(cases), [
      "outer/passes passed",
      'outer/fails <x> & "y" failed',
      "outer/is skipped skipped",
      "later skipped",
    ]);
    assert.deepEqual(cases[3]?.reason, "todo");
    assert.equal(cases[0]?.file, "tests/a_test.ts");
  });

  it("describeStage names what failed and why before anything that was printed", () => {
    const good = countCases([{ file: "a", path: ["fine"], outcome: "passed" }], "all is fine");
    const bad = countCases(parseJunit(bunReport), "the trace");
    const stage = { name: "e2e", summary: "", run: () => Promise.reject(new Error("not run")) };
    const lines = describeStage(stage, mergeResults([good, bad]), 1).split("\n");
    assert.deepEqual(lines.slice(1), [
      'failed e2e: tests/a_test.ts: outer > fails <x> & "y": 1 !== 2',
      "--- output of e2e",
      "the trace",
      "all is fine",
      "--- end of e2e",
    ]);
  });

  it("describeTotals ends with what failed, before the totals", () => {
    const results = new Map([
      ["unit", countCases(parseJunit(bunReport), "the trace")],
      ["lint", oneFailed("a.ts: no")],
    ]);
    assert.deepEqual(describeTotals(results).split("\n").slice(-3), [
      'failed unit: tests/a_test.ts: outer > fails <x> & "y": 1 !== 2',
      "failed lint: a.ts: no",
      "1 passed, 2 failed",
    ]);
  });

  it("parseJunit reads the joined names of Deno and fails a cancelled test", () => {
    assert.deepEqual(brief(leafCases(parseJunit(denoReport))), [
      "exits failed",
      "never skipped",
      "outer/passes passed",
      "outer/fails failed",
    ]);
  });

  it("parseNodeReport puts children below the suite that is reported after them", () => {
    const text = [
      nodeLine("passes", 2),
      nodeLine("skips", 2, { skip: "no tool" }),
      nodeLine("inner", 1),
      nodeLine("outer", 0),
      nodeLine("plain", 0, { ok: false }),
    ].join("\n");
    const result = countCases(parseNodeReport(text), "");
    assert.deepEqual(brief(result.cases ?? []), [
      "outer/inner/passes passed",
      "outer/inner/skips skipped",
      "plain failed",
    ]);
    assert.deepEqual(result.skips, [{ name: "outer > inner > skips", reason: "no tool" }]);
    assert.deepEqual([result.passed, result.failed], [1, 1]);
  });

  it("parseNodeReport takes the file from the mark in front of its tests", () => {
    const text = [
      nodeLine(`${FILE_MARK}tests/a_test.ts`, 0),
      nodeLine("one", 0),
      nodeLine(`${FILE_MARK}tests/empty_test.ts`, 0),
      nodeLine(`${FILE_MARK}tests/b_test.ts`, 0),
      nodeLine("two", 0),
    ].join("\n");
    const files = parseNodeReport(text).map(({ file, path }) => `${file} ${path}`);
    assert.deepEqual(files, ["tests/a_test.ts one", "tests/b_test.ts two"]);
  });

  it("unreportedFiles finds a file of Deno without a test, whoever registered the others", () => {
    const output = [
      `${FILE_MARK}tests/empty_test.ts ... ok (0ms)`,
      `${FILE_MARK}tests/contract_test.ts ... ok (0ms)`,
      "a contract ...",
      "  keeps it ... ok (1ms)",
      "a contract ... ok (2ms)",
      `${FILE_MARK}tests/b_test.ts ... ok (0ms)`,
      "two ... ok (0ms)",
      `${FILE_MARK}tests/last_test.ts ... ok (0ms)`,
      "",
      "ok | 4 passed (1 step) | 0 failed (1s)",
    ].join("\n");
    const cases: TestCase[] = [{ file: "./tests/b_test.ts", path: ["two"], outcome: "passed" }];
    const names = ["empty", "contract", "b", "last", "lost"];
    const files = names.map((name) => `tests/${name}_test.ts`);
    assert.deepEqual(unreportedFiles({ runtime: "deno", files }, cases, output), [
      "tests/empty_test.ts",
      "tests/last_test.ts",
      "tests/lost_test.ts",
    ]);
  });

  it("runTests names the file of which nothing was reported", async () => {
    const scratch = mkdtempSync(join(tmpdir(), "raft-gate-report-"));
    try {
      const file = "silent_test.ts";
      writeFileSync(join(scratch, file), 'console.error("the last words");\nprocess.exit(3);\n');
      const context = { root: scratch, scratch, slice: "all", results: new Map() } as const;
      const result = await runTests(context, { runtime: "bun", files: [file], name: "a" });
      const [line] = describeTotals(new Map([["unit", result]])).split("\n");
      assert.match(line!, /^failed unit: silent_test\.ts: none of its tests was reported: /);
      assert.deepEqual([result.passed, result.failed], [0, 1]);
    } finally {
      rmSync(scratch, { recursive: true });
    }
  });

  for (const runtime of runtimes) {
    it(`describeTotals ends with the file, the test and the reason on ${runtime}`, async () => {
      const scratch = mkdtempSync(join(tmpdir(), "raft-gate-report-"));
      try {
        for (const name of ["scripts", "node_modules"]) {
          symlinkSync(join(root, name), join(scratch, name));
        }
        const files = ["good", "bad", "last"].map((name) => {
          const file = `${name}_test.mjs`;
          const body = name === "bad" ? 'throw new Error("the reason");' : "";
          const test = `describe("${name}", () => { it("does", () => { ${body} }); });`;
          writeFileSync(
            join(scratch, file),
            `import { describe, it } from "node:test";\n${test}\n`,
          );
          return file;
        });
        const context = { root: scratch, scratch, slice: "all", results: new Map() } as const;
        const result = await runTests(context, { runtime, files, name: "a" });
        assert.match(
          describeTotals(new Map([["unit", result]])),
          /^failed unit: bad_test\.mjs: bad > does: .*the reason.*\n2 passed, 1 failed$/s,
        );
      } finally {
        rmSync(scratch, { recursive: true });
      }
    });
  }

  it("leafCases keeps a suite that failed in a hook", () => {
    const cases: TestCase[] = [
      { file: "a", path: ["outer", "passes"], outcome: "passed" },
      { file: "a", path: ["outer"], outcome: "failed" },
    ];
    assert.deepEqual(brief(leafCases(cases)), ["outer/passes passed", "outer failed"]);
    assert.deepEqual([...outermostNames(cases)], ["outer"]);
  });

  it("mergeResults adds up the parts of a stage", () => {
    const part = { passed: 2, failed: 1, skips: [{ name: "a", reason: "" }], output: "x" };
    const { passed, failed, skips, output } = mergeResults([part, part]);
    assert.deepEqual([passed, failed, skips.length, output], [4, 2, 2, "x\nx"]);
  });
});
