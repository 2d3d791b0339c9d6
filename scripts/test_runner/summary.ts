/**
 * The output of the test suite: one line for each stage, and a summary.
 *
 * @module
 */
import { describeSkips, listSkips } from "./skip_summary.ts";
import type { Stage, StageResult } from "./stage.ts";

/** How many characters of a failure message are shown next to the test's name. */
const failureLengthMax = 600;

/** Bun prints a line for each passed test. Thousands of them would hide the failures. */
const PASSED_TEST_LINES = /^\(pass\) .*\n/gm;

/**
 * Lists the failed tests with the start of each message. The list is printed both before the output
 * and at the end of the run, because logs can be truncated at either end.
 */
export function describeFailures(stage: string, { cases = [] }: StageResult): string[] {
  return cases.filter(({ outcome }) => outcome === "failed").map(({ file, path, reason = "" }) => {
    const name = `failed ${stage}: ${file}: ${path.join(" > ")}`;
    return reason === "" ? name : `${name}: ${reason.trim().slice(0, failureLengthMax)}`;
  });
}

/** Lists the failed tests, or shows the end of the output if no individual test failed. */
function describeFailedStage(stage: string, result: StageResult): string[] {
  if (result.failed === 0) return [];
  const failures = describeFailures(stage, result);
  if (failures.length > 0) return failures;
  return [`failed ${stage}: ${result.output.trim().slice(-failureLengthMax)}`];
}

/** The status line of a finished stage. If it failed, its failures and output follow. */
export function describeStage(stage: Stage, result: StageResult, seconds: number): string {
  const { skips } = result;
  const counts = [
    ...(result.passed > 0 ? [`${result.passed} passed`] : []),
    ...(result.failed > 0 ? [`${result.failed} failed`] : []),
    ...(skips.length > 0 ? [`${skips.length} skipped`] : []),
  ];
  const verdict = result.failed > 0 ? "FAIL" : result.passed > 0 ? "ok  " : "skip";
  const time = `${seconds.toFixed(1)} s`.padStart(8);
  const line = `${verdict} ${stage.name.padEnd(16)} ${time}  ${counts.join(", ") || "nothing ran"}`;
  if (result.failed === 0) return line;
  return [
    line,
    ...describeFailures(stage.name, result),
    `--- output of ${stage.name}`,
    result.output.replace(PASSED_TEST_LINES, "").trimEnd(),
    `--- end of ${stage.name}`,
  ].join("\n");
}

/** For each failed stage, the arguments of the test runner that repeat only its failed files. */
export function rerunArguments(results: ReadonlyMap<string, StageResult>): string[] {
  return [...results].filter(([, { failed }]) => failed > 0).map(([stage, result]) => {
    const files = (result.cases ?? [])
      .filter(({ outcome, file }) => outcome === "failed" && /_test\.\w+$/.test(file))
      .map(({ file }) => file);
    // A failure without a test file, such as a crash, needs the whole stage.
    return ["--only", stage, ...files.length === result.failed ? new Set(files) : []].join(" ");
  });
}

/** The distinct lines with this label that the stages printed, such as `size: …`. */
function labelledLines(results: ReadonlyMap<string, StageResult>, label: string): string[] {
  const pattern = new RegExp(`^(?:# )?(${label}: .*)$`, "gm");
  const lines = [...results.values()]
    .flatMap(({ output }) => Array.from(output.matchAll(pattern), ([, line]) => line!));
  return [...new Set(lines)];
}

/** The last lines of a run: build sizes, skips, failures and totals. */
export function describeTotals(
  results: ReadonlyMap<string, StageResult>,
  { isVerbose = false }: { readonly isVerbose?: boolean } = {},
): string {
  const all = [...results.values()];
  const passed = all.reduce((sum, result) => sum + result.passed, 0);
  const failed = all.reduce((sum, result) => sum + result.failed, 0);
  return [
    ...(isVerbose ? [...labelledLines(results, "counted"), ...listSkips(results)] : []),
    ...labelledLines(results, "size"),
    ...describeSkips(all.flatMap(({ skips }) => skips)),
    ...[...results].flatMap(([stage, result]) => describeFailedStage(stage, result)),
    `${passed} passed, ${failed} failed`,
  ].join("\n");
}
