/**
 * The output of the test suite: one line for each stage, and a summary.
 *
 * @module
 */
import { describeSkips, listSkips } from "./skip_summary.ts";
import type { Stage, StageResult } from "./stage.ts";

/** The most characters of a failure's message that go beside its name. */
const failureLengthMax = 600;

/** Bun prints a line for each passed test. Thousands of them would hide the failures. */
const PASSED_TEST_LINES = /^\(pass\) .*\n/gm;

/**
 * The failed tests of a stage by name, each with the head of its message: in front of the output
 * and at the end of everything, as logs get cut at either side.
 */
function describeFailures(stage: string, { cases = [] }: StageResult): string[] {
  return cases.filter(({ outcome }) => outcome === "failed").map(({ file, path, reason = "" }) => {
    const name = `failed ${stage}: ${file}: ${path.join(" > ")}`;
    return reason === "" ? name : `${name}: ${reason.trim().slice(0, failureLengthMax)}`;
  });
}

/** What to look for where a stage failed. */
function describeFailedStage(stage: string, result: StageResult): string[] {
  if (result.failed === 0) return [];
  const failures = describeFailures(stage, result);
  if (failures.length > 0) return failures;
  return [`failed ${stage}: ${result.output.trim().slice(-failureLengthMax)}`];
}

/**
 * The line of a stage that ended, and if something failed what failed and everything it printed.
 *
 * @param stage The stage.
 * @param result What it did.
 * @param seconds How long it took.
 */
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

/** The distinct lines with this label that the stages printed, such as `size: …`. */
function labelledLines(results: ReadonlyMap<string, StageResult>, label: string): string[] {
  const pattern = new RegExp(`^(?:# )?(${label}: .*)$`, "gm");
  const lines = [...results.values()]
    .flatMap(({ output }) => Array.from(output.matchAll(pattern), ([, line]) => line!));
  return [...new Set(lines)];
}

/**
 * The last lines of a run: the sizes of what was built, the skips, the failures and the totals.
 *
 * @param results All results by stage name.
 */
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
