/**
 * The unit and contract tests on the three runtimes. Bun, the engine of the binary, runs all; in a
 * gate of a slice the others run what touches the runtime, for the rest computes the same there.
 *
 * @module
 */
import { compareOutermostNames } from "./compare_runtimes.ts";
import { findFiles } from "./find_files.ts";
import { runTests, type RuntimeName, runtimes } from "./run_tests.ts";
import { findRuntimeTests } from "./runtime_tests.ts";
import type { Stage, StageContext } from "./stage.ts";
import { readBelow } from "./test_imports.ts";

/** Test files that have stages of their own. */
const testsOfOtherStages = /^tests\/(?:e2e\/|browser\/|simulator_test|tidy_test)/;

/** Tests of the sources as text, and of scripts, which are run with Bun. */
const testsOfRepository = /^tests\/(?:scripts\/|(?:purity|mutations)_test|cli\/loading_test)/;

/** Tests of the command line, which is the binary or runs on Node: Deno's users get none. */
const testsOfCommandLine = /^tests\/cli\//;

/** The test files without a stage of their own, and which of them touch the runtime. */
interface UnitTests {
  readonly files: readonly string[];
  readonly ofRuntimes: ReadonlySet<string>;
}

let known: UnitTests | null = null;

function findUnitTests(root: string): UnitTests {
  if (known !== null) return known;
  const files = findFiles(root, "tests")
    .filter((file) => file.endsWith("_test.ts") && !testsOfOtherStages.test(file));
  return known = { files, ofRuntimes: findRuntimeTests(files, readBelow(root)) };
}

/** Whether a runtime does not run a test. */
function isLeftToOthers(
  { root, slice }: StageContext,
  runtime: RuntimeName,
  file: string,
): boolean {
  if (runtime === "bun") return false;
  if (slice !== "all" && !findUnitTests(root).ofRuntimes.has(file)) return true;
  return testsOfRepository.test(file) || runtime === "deno" && testsOfCommandLine.test(file);
}

function unitStage(runtime: RuntimeName): Stage {
  const name = `unit_${runtime}`;
  return {
    name,
    summary: `Unit and contract tests on ${runtime}`,
    run(context) {
      const { files } = findUnitTests(context.root);
      const own = files.filter((file) => !isLeftToOthers(context, runtime, file));
      return runTests(context, { runtime, name, files: own });
    },
  };
}

/** One for each runtime. */
export const unitStages: readonly Stage[] = (["bun", "node", "deno"] as const).map(unitStage);

/** Has to come after them. */
export const sameTestsStage: Stage = {
  name: "same_tests",
  summary: "Each runtime ran the unit tests that it shares with others",
  after: runtimes.map((runtime) => `unit_${runtime}`),
  run: (context) =>
    Promise.resolve(
      compareOutermostNames(
        context.results,
        (runtime, file) => isLeftToOthers(context, runtime, file),
      ),
    ),
};
