import type { Skip, StageResult, TestCase } from "./stage.ts";

/** Joins suite and test names. No name in this repository contains it. */
const separator = " > ";

/** Returns the paths of all suites, and of the suites that contain a failure. */
function findParents(cases: readonly TestCase[]): { all: Set<string>; failed: Set<string> } {
  const all = new Set<string>();
  const failed = new Set<string>();
  for (const { path, outcome } of cases) {
    for (let depth = 1; depth < path.length; depth++) {
      const parent = path.slice(0, depth).join(separator);
      all.add(parent);
      if (outcome === "failed") failed.add(parent);
    }
  }
  return { all, failed };
}

/**
 * Drops suites, which Deno and Node report as tests but Bun does not, so that the counts match. A
 * suite that failed in a hook is kept, because no test reports that failure.
 */
function leafCases(cases: readonly TestCase[]): TestCase[] {
  const parents = findParents(cases);
  return cases.filter(({ path, outcome }) => {
    const name = path.join(separator);
    if (!parents.all.has(name)) return true;
    return outcome === "failed" && !parents.failed.has(name);
  });
}

export function countCases(reported: readonly TestCase[], output: string): StageResult {
  const cases = leafCases(reported);
  const skips: Skip[] = cases
    .filter((testCase) => testCase.outcome === "skipped")
    .map(({ file, path, reason }) => ({ file, name: path.join(separator), reason: reason ?? "" }));
  return {
    passed: cases.filter((testCase) => testCase.outcome === "passed").length,
    failed: cases.filter((testCase) => testCase.outcome === "failed").length,
    skips,
    output,
    cases,
  };
}
