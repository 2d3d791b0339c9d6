import { join } from "node:path";
import { bareStage } from "./bare_stage.ts";
import { compareTraces } from "./compare_runtimes.ts";
import { endToEndStage, packageStage } from "./end_to_end_stage.ts";
import { findFiles } from "./find_files.ts";
import { runCommand } from "./run_command.ts";
import { runTests, type RuntimeName, runtimes } from "./run_tests.ts";
import { schemaStage } from "./schema_stage.ts";
import { oneFailed, onePassed, type Stage } from "./stage.ts";
import { sameTestsStage, unitStages } from "./unit_stages.ts";
import { writeExamples } from "./write_examples.ts";

/** TypeScript's compiler in its native form, which has no API for tools: a quarter of the time. */
const tsc = ["node", "node_modules/typescript-native/bin/tsc"];

/** A stage that is one command and counts as one test. */
function commandStage(name: string, summary: string, command: readonly string[]): Stage {
  return {
    name,
    summary,
    async run({ root }) {
      const ended = await runCommand(command, { cwd: root, env: { NO_COLOR: "1" } });
      if (ended.code === 0) return onePassed(ended.output);
      return oneFailed(`${ended.output}\n${command.join(" ")}: ${ended.ending}`);
    },
  };
}

/** The simulator runs on all runtimes, but only the fastest looks for new failures. */
const simulatorSeedsMax: Record<RuntimeName, number> = { bun: Infinity, deno: 2, node: 2 };

/**
 * The simulator's tests read two variables: SIMULATOR_SEEDS, the most seeds to run, and
 * SIMULATOR_TRACE_FILE, where to write a line "SEED HASH" for each.
 */
function simulatorStage(runtime: RuntimeName): Stage {
  const name = `simulator_${runtime}`;
  return {
    name,
    summary: `Simulated clusters on ${runtime}`,
    run(context) {
      const env = {
        SIMULATOR_SEEDS: String(simulatorSeedsMax[runtime]),
        SIMULATOR_TRACE_FILE: join(context.scratch, `${name}.traces`),
      };
      return runTests(context, { runtime, name, files: ["tests/simulator_test.ts"], env });
    },
  };
}

/** The examples run in a folder of their own, where they leave what they write. */
const docsStage: Stage = {
  name: "docs",
  summary: "The examples in the documentation run",
  async run({ root, scratch }) {
    const folder = join(scratch, "examples");
    writeExamples(root, folder);
    const check = [...tsc, "-p", folder];
    const checked = await runCommand(check, { cwd: root });
    if (checked.code !== 0) return oneFailed(checked.output);
    const test = ["deno", "test", "-A", "--no-check", "tests/doc_examples/world.ts"];
    const ended = await runCommand(test, { cwd: root, env: { NO_COLOR: "1", EXAMPLES: folder } });
    return ended.code === 0 ? onePassed(ended.output) : oneFailed(ended.output);
  },
};

/** Every stage of the gate, in the order in which they are started. */
export const stages: readonly Stage[] = [
  commandStage("fmt", "Every file is formatted", ["deno", "fmt", "--check"]),
  commandStage("lint", "deno lint finds nothing", ["deno", "lint"]),
  commandStage("check", "Every file type-checks", [...tsc, "-p", "."]),
  {
    ...commandStage("check_deno", "Every file type-checks for Deno", ["deno", "check"]),
    isExhaustive: true,
  },
  commandStage(
    "purity",
    "The consensus core reaches nothing outside",
    [...tsc, "-p", "src/consensus"],
  ),
  commandStage("bundles", "The pages are those of src/browser", [
    ...["bun", "scripts/bundle_pages.ts", "--check"],
  ]),
  docsStage,
  commandStage("pages", "npm run docs has no warning", ["bun", "scripts/docs.ts"]),
  {
    name: "tidy",
    summary: "The repository keeps its own rules",
    run: (context) =>
      runTests(context, { runtime: "bun", name: "tidy", files: ["tests/tidy_test.ts"] }),
  },
  schemaStage,
  commandStage("build", "Compile dist/raft", ["bun", "scripts/compile.ts"]),
  packageStage,
  // The longest first: beside them the two cores have work to the end.
  endToEndStage,
  simulatorStage("bun"),
  ...unitStages,
  {
    name: "browser",
    summary: "The pages work in a browser",
    run: (context) => {
      const files = findFiles(context.root, "tests/browser")
        .filter((file) => file.endsWith("_test.ts"));
      return runTests(context, { runtime: "bun", name: "browser", files });
    },
  },
  bareStage,
  sameTestsStage,
  simulatorStage("deno"),
  simulatorStage("node"),
  {
    name: "traces",
    summary: "One seed gives one trace on the three runtimes",
    after: runtimes.map((runtime) => `simulator_${runtime}`),
    run: ({ scratch }) => Promise.resolve(compareTraces(scratch)),
  },
];
