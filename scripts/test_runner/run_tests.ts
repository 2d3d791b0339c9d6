import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { countCases } from "./count_cases.ts";
import { parseJunit } from "./junit_report.ts";
import { FILE_MARK, parseNodeReport } from "./node_report.ts";
import { type CommandResult, runCommand } from "./run_command.ts";
import { variablesOf } from "./slice.ts";
import {
  mergeResults,
  type Stage,
  type StageContext,
  type StageResult,
  type TestCase,
} from "./stage.ts";

/** The runtimes that every test file must pass on. */
export const runtimes = ["bun", "deno", "node"] as const;

export type RuntimeName = (typeof runtimes)[number];

/** Bun's default is 5 s, and Node and Deno have no timeout. */
const testTimeoutMs = 600_000;
/** In a round, one process can run all test files of a runtime, which a slice only samples. */
const roundTimeoutMs = 60 * 60_000;

export interface TestRun {
  runtime: RuntimeName;
  /** Paths relative to the repository. */
  files: readonly string[];
  /** Used to name the report file, so it must be unique across stages. */
  name: string;
  env?: Readonly<Record<string, string>>;
}

/** The command that runs the tests and writes the file `report`. Another stage checks the types. */
function testCommand(run: TestRun, report: string): string[] {
  switch (run.runtime) {
    case "bun":
      return [
        ...["bun", "test", `--timeout=${testTimeoutMs}`],
        "--preload=./scripts/test_runner/unset_bun_settings.ts",
        ...["--reporter=junit", `--reporter-outfile=${report}`],
        ...run.files.map((file) => `./${file}`),
      ];
    case "deno":
      return [
        ...["deno", "test", "-A", "--no-check", `--junit-path=${report}`],
        ...["./scripts/test_runner/run_together.ts", "--", ...run.files],
      ];
    case "node":
      return [
        ...["node", "--import", "./scripts/test_runner/node_without_hooks.mjs"],
        ...["--test-reporter=spec", "--test-reporter-destination=stdout"],
        ...["--test-reporter=./scripts/test_runner/node_reporter.mjs"],
        ...[`--test-reporter-destination=${report}`, "./scripts/test_runner/run_together.ts"],
        ...run.files,
      ];
  }
}

/** Whether Deno's output shows a test between the marker of `file` and the next marker. */
function denoRanTestOf(file: string, output: string): boolean {
  const [, after = ""] = output.split(`${FILE_MARK}${file} ... `);
  const [own = ""] = after.split(FILE_MARK);
  // Skip the first line, which holds the result of the marker itself.
  return /^.+ \.\.\. (ok|FAILED|ignored)/m.test(own.slice(own.indexOf("\n") + 1));
}

/** Finds a test's file from the preceding marker. Deno's report only names the caller of `it`. */
function denoFileOf({ file, path }: TestCase, output: string): string {
  const at = output.indexOf(`\n${path[0]} ...`, output.indexOf(FILE_MARK));
  const from = at < 0 ? -1 : output.lastIndexOf(`\n${FILE_MARK}`, at);
  return from < 0 ? file : output.slice(from + 1 + FILE_MARK.length, output.indexOf(" ...", from));
}

/**
 * Returns the files without a reported test, for example after a crash or an early
 * `process.exit(0)`. Deno's report names the file that registered a test, which may be a contract
 * suite, so for Deno the output is checked too.
 */
function unreportedFiles(
  run: Pick<TestRun, "runtime" | "files">,
  cases: readonly TestCase[],
  output: string,
): string[] {
  const reported = [...new Set(cases.map(({ file }) => file))];
  return run.files.filter((file) => {
    if (reported.some((name) => name.endsWith(file))) return false;
    return run.runtime !== "deno" || !denoRanTestOf(file, output);
  });
}

/**
 * The missing tools of each file, from the lines that tests/kit/tools.ts prints. The reports of Bun and
 * Deno do not say why a test was skipped.
 */
function findSkipReasons(output: string): Map<string, string> {
  const missing = new Map<string, Set<string>>();
  let file = "";
  for (const line of output.split("\n")) {
    // On GitHub, Bun starts a log group with the heading of each file.
    file = /^(?:::group::)?(\S+_test\.\w+):$/.exec(line)?.[1] ?? file;
    // Deno runs the body of a `describe` only after all files have loaded.
    if (line.startsWith(FILE_MARK)) file = line.slice(FILE_MARK.length).split(" ")[0]!;
    const tools = /^needs (\S.*)/.exec(line)?.[1]?.split(" and ") ?? [];
    for (const tool of tools) missing.set(file, (missing.get(file) ?? new Set()).add(tool));
  }
  return new Map([...missing].map(([name, tools]) => [name, `needs ${[...tools].join(" and ")}`]));
}

/** How many final lines of output to quote when a runner crashes. */
const LAST_LINES = 5;

/** Creates failed test cases for problems that no test reported, such as a crash of the runner. */
function findCrashes(run: TestRun, ended: CommandResult, cases: readonly TestCase[]): TestCase[] {
  const output = stripVTControlCharacters(ended.output);
  const lastLines = output.trimEnd().split("\n").slice(-LAST_LINES).join("\n");
  const reason = `the ${run.runtime} test runner ended with ${ended.ending}: ${lastLines}`;
  const lost = unreportedFiles(run, cases, output).map((file): TestCase => ({
    file,
    path: ["none of its tests was reported"],
    outcome: "failed",
    reason,
  }));
  const anyFailed = lost.length > 0 || cases.some(({ outcome }) => outcome === "failed");
  if (ended.code === 0 || anyFailed) return lost;
  const file = run.files.length === 1 ? run.files[0]! : `${run.files.length} files`;
  return [{ file, path: ["no test failed, but the run did"], outcome: "failed", reason }];
}

/**
 * Runs test files on one runtime. A file without a reported test, and a runner that fails without
 * a failed test, count as failures.
 */
export async function runTests(context: StageContext, planned: TestRun): Promise<StageResult> {
  const files = planned.files.filter((file) => context.chosenFiles?.includes(file) ?? true);
  if (files.length === 0 && context.chosenFiles !== undefined) return mergeResults([]);
  const run = { ...planned, files };
  const report = join(context.scratch, `${run.name}.report`);
  const ended = await runCommand(testCommand(run, report), {
    cwd: context.root,
    env: { NO_COLOR: "1", ...variablesOf(context.coverage), ...run.env },
    ...context.coverage.kind === "round" && { timeoutMs: roundTimeoutMs },
  });
  const text = existsSync(report) ? readFileSync(report, "utf8") : "";
  const all = run.runtime === "node" ? parseNodeReport(text) : parseJunit(text);
  const cases = all.filter(({ path }) => !path[0]?.startsWith(FILE_MARK));
  const output = stripVTControlCharacters(ended.output);
  const reasons = findSkipReasons(output);
  for (const one of cases.filter(({ outcome }) => outcome !== "passed")) {
    if (run.runtime === "deno") one.file = denoFileOf(one, output);
    // Deno gives "ignored" as the reason of every skip.
    if (one.outcome === "skipped" && run.runtime === "deno") one.reason = "";
    if (one.outcome === "skipped") one.reason ||= reasons.get(one.file) ?? "";
  }
  const result = countCases([...cases, ...findCrashes(run, ended, cases)], output);
  context.onTestsEnd?.(run, result);
  return result;
}

/** A stage that runs its test files in one process. */
export function testStage(
  { env = {}, ...stage }: Omit<Stage, "parts"> & Pick<TestRun, "env">,
  runtime: RuntimeName,
  findFiles: (context: StageContext) => readonly string[],
): Stage {
  const run = (context: StageContext) =>
    runTests(context, { runtime, name: stage.name, files: findFiles(context), env });
  return { ...stage, parts: (context) => [() => run(context)] };
}
