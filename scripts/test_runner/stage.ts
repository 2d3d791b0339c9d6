/** The stages of the test suite, and their results. */

import type { Coverage } from "./slice.ts";

/**
 * `npm test` runs the quick stages. CI runs the quick and then the extended stages.
 * `npm run test:all` runs the first three tiers. `npm run test:long` runs only the long stages.
 */
export const tiers = ["quick", "extended", "all", "long"] as const;

export type Tier = (typeof tiers)[number];

export type Outcome = "passed" | "failed" | "skipped";

/** One test as a runner reported it. */
export interface TestCase {
  /** Relative to the repository root, if the runner reports the file. */
  file: string;
  /** The names of the enclosing suites, outermost first, and then the test's name. */
  path: readonly string[];
  outcome: Outcome;
  /** The skip reason or failure message, if the runner reports one. */
  reason?: string;
}

/** A test or a whole stage that did not run. */
export interface Skip {
  /** Absent if a whole stage was skipped. */
  file?: string;
  name: string;
  reason: string;
}

export interface StageResult {
  passed: number;
  failed: number;
  skips: readonly Skip[];
  /** Everything the stage printed, shown in full when something failed. */
  output: string;
  /** The individual tests, for stages that run tests. */
  cases?: readonly TestCase[];
}

export interface StageContext {
  /** The root of the repository. */
  root: string;
  /** A folder for reports that is removed at the end. */
  scratch: string;
  coverage: Coverage;
  /** If present, the stages run only these test files. */
  chosenFiles?: readonly string[] | undefined;
  /** Called after each test process, which can be long before its stage ends. */
  onTestsEnd?: (run: { name: string; files: readonly string[] }, result: StageResult) => void;
  /** The results of the stages that have ended so far, by name. */
  results: ReadonlyMap<string, StageResult>;
}

/** A unit of work that keeps about one core busy. */
export type Part = () => Promise<StageResult>;

/** One step of the test suite, with one line in the output. */
export interface Stage {
  name: string;
  /** One line for `--list`. */
  summary: string;
  /** The first tier that runs the stage. */
  tier: Tier;
  /** The stages that must finish first, whether they pass or fail. */
  after?: readonly string[];
  /** True if the stage often waits for real timers. It then counts as half a job. */
  isOftenIdle?: boolean;
  /** At least one part. The parts can run at the same time. */
  parts(context: StageContext): readonly Part[];
}

/** Returns a context in which each test file runs only a slice of its cases. */
export function inSlice(context: StageContext): StageContext {
  return { ...context, coverage: { kind: "slice", number: context.coverage.number } };
}

/** The result of a stage that counts as one passed test. */
export function onePassed(output = ""): StageResult {
  return { passed: 1, failed: 0, skips: [], output };
}

/** The result of a stage that counts as one failed test. */
export function oneFailed(output: string): StageResult {
  return { passed: 0, failed: 1, skips: [], output };
}

/** The result of a stage that cannot run on this machine. */
export function oneSkipped(name: string, reason: string): StageResult {
  return { passed: 0, failed: 0, skips: [{ name, reason }], output: "" };
}

/** Combines the results of a stage's parts. The output of failed parts comes first. */
export function mergeResults(parts: readonly StageResult[]): StageResult {
  const printed = [
    ...parts.filter(({ failed }) => failed > 0),
    ...parts.filter(({ failed }) => failed === 0),
  ];
  return {
    passed: parts.reduce((sum, { passed }) => sum + passed, 0),
    failed: parts.reduce((sum, { failed }) => sum + failed, 0),
    skips: parts.flatMap(({ skips }) => skips),
    output: printed.map(({ output }) => output).join("\n"),
    cases: parts.flatMap(({ cases }) => cases ?? []),
  };
}
