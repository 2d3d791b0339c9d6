/**
 * The stages that run unit tests. Bun runs every file. Node and Deno run the files that use the
 * runtime, or a sample of them in a slice. They run the other files only in `npm run test:all`.
 *
 * @module
 */
import { BUN_SETTINGS } from "./bun_settings.ts";
import { stageOfFile } from "./chosen_files.ts";
import { findFiles } from "./find_files.ts";
import { runTests, type RuntimeName, testStage } from "./run_tests.ts";
import { findRuntimeTests, sampleRuntimeTests } from "./runtime_tests.ts";
import { SLOW_TESTS } from "./slow_tests.ts";
import type { Part, Stage, StageContext } from "./stage.ts";
import { readBelow } from "./test_imports.ts";

/** Tests of the command line. It runs as the binary or on Node, but not on Deno. */
const testsOfCommandLine = /^tests\/tools\/cli\//;

/** Tests that read the sources as text, or that run scripts with Bun. */
const testsOfRepository =
  /^tests\/(?:scripts\/|(?:core\/purity|mutations|public_api)_test|tools\/cli\/loading_test)/;

export const CONTRACT_TESTS: readonly string[] = [
  "tests/toolchain_test.ts",
  "tests/base/runtime/real_runtime_test.ts",
];

function findUnitTests(root: string): string[] {
  return findFiles(root, "tests")
    .filter((file) => file.endsWith("_test.ts") && stageOfFile(file).startsWith("unit"));
}

/** Deals the files out to `count` processes. Each process pays for loading and compiling again. */
function partsOnBun(
  context: StageContext,
  { name, files, count }: { name: string; files: readonly string[]; count: number },
): Part[] {
  return Array.from(
    { length: Math.min(count, files.length) },
    (_, part) => () =>
      runTests(context, {
        runtime: "bun",
        name: `${name}_${part}`,
        files: files.filter((_, at) => at % count === part),
        env: BUN_SETTINGS,
      }),
  );
}

export const unitStage: Stage = {
  name: "unit",
  summary: "Unit tests on Bun",
  tier: "quick",
  parts: (context) =>
    partsOnBun(context, {
      name: "unit",
      files: findUnitTests(context.root).filter((file) => !SLOW_TESTS.includes(file)),
      // In a round, half of the files would come close to the time limit of one process.
      count: context.coverage.kind === "round" ? 12 : 2,
    }),
};

/** In a round, this many processes share the seeds of a file. */
const SHARDS: Readonly<Record<string, number>> = {
  "tests/tools/simulator/disasters/run_disasters_test.ts": 2,
  "tests/tools/simulator/fleet/deployment_test.ts": 4,
};

/** Each slow file gets its own processes, so that none comes close to the time limit. */
function slowPartsOfRound(context: StageContext): Part[] {
  return SLOW_TESTS.flatMap((file, at) => {
    const shards = SHARDS[file] ?? 1;
    return Array.from({ length: shards }, (_, shard) => () =>
      runTests(context, {
        runtime: "bun",
        name: `unit_slow_${at}_${shard}`,
        files: [file],
        env: { ...BUN_SETTINGS, TEST_SHARD: `${shard}/${shards}` },
      }));
  });
}

export const slowUnitStage: Stage = {
  name: "unit_slow",
  summary: "The slow unit tests on Bun",
  tier: "extended",
  parts: (context) =>
    context.coverage.kind === "round"
      ? slowPartsOfRound(context)
      : partsOnBun(context, { name: "unit_slow", files: SLOW_TESTS, count: 1 }),
};

export function contractStage(runtime: RuntimeName): Stage {
  const name = `contract_${runtime}`;
  const summary = `The runtime contract on ${runtime}`;
  return testStage({ name, summary, tier: "quick" }, runtime, () => CONTRACT_TESTS);
}

/** The unit test files that a runtime other than Bun can run, apart from the contract. */
export function findPortableTests(root: string, runtime: "node" | "deno"): string[] {
  return findUnitTests(root)
    .filter((file) => !CONTRACT_TESTS.includes(file) && !testsOfRepository.test(file))
    .filter((file) => runtime === "node" || !testsOfCommandLine.test(file));
}

export function runtimeUnitStage(runtime: "node" | "deno"): Stage {
  const summary = `Unit tests that use the runtime, on ${runtime}`;
  return testStage(
    { name: `unit_${runtime}`, summary, tier: "extended", isOftenIdle: true },
    runtime,
    ({ root, coverage, chosenFiles }) => {
      const files = findRuntimeTests(findPortableTests(root, runtime), readBelow(root));
      if (chosenFiles !== undefined) return [...files];
      return sampleRuntimeTests([...files], { runtime, coverage });
    },
  );
}

/** Runs a slice of each file, because Bun runs every case. */
export function pureUnitStage(runtime: "node" | "deno"): Stage {
  const name = `pure_${runtime}`;
  return {
    name,
    summary: `The other unit tests, on ${runtime}`,
    tier: "all",
    parts: (context) => [() => {
      const portable = findPortableTests(context.root, runtime);
      const covered = findRuntimeTests(portable, readBelow(context.root));
      const files = portable.filter((file) => !covered.has(file));
      const coverage = { kind: "slice", number: context.coverage.number } as const;
      return runTests({ ...context, coverage }, { runtime, name, files });
    }],
  };
}
