/**
 * The list of all stages, with the tier of each.
 *
 * @module
 */
import { join } from "node:path";
import { bareStage } from "./bare_stage.ts";
import { BUN_SETTINGS } from "./bun_settings.ts";
import { endToEndStage, memoryLoadStage, packageStage, smokeStage } from "./end_to_end_stage.ts";
import { findFiles } from "./find_files.ts";
import { runCommand } from "./run_command.ts";
import { testStage } from "./run_tests.ts";
import { schemaStage } from "./schema_stage.ts";
import { SEARCHES, searchStage } from "./search_stages.ts";
import { sampleStage, simulatorStage, tracesStage } from "./simulator_stages.ts";
import { oneFailed, onePassed, type Stage, type StageContext, type StageResult } from "./stage.ts";
import {
  allRuntimeUnitStage,
  contractStage,
  pureSampleStage,
  pureUnitStage,
  runtimeUnitStage,
  slowUnitStage,
  unitStage,
} from "./unit_stages.ts";
import { writeExamples } from "./write_examples.ts";

/** The native TypeScript compiler. It is four times as fast, but has no API for tools. */
const tsc = ["node", "node_modules/typescript/bin/tsc"];

/** A stage that is one command and counts as one test. */
function commandStage(stage: Omit<Stage, "parts">, command: readonly string[]): Stage {
  return {
    ...stage,
    parts: ({ root }) => [async () => {
      const ended = await runCommand(command, { cwd: root, env: { NO_COLOR: "1" } });
      if (ended.code === 0) return onePassed(ended.output);
      return oneFailed(`${ended.output}\n${command.join(" ")}: ${ended.ending}`);
    }],
  };
}

/** The examples run in a folder of their own, because they write files. */
async function runExamples({ root, scratch }: StageContext): Promise<StageResult> {
  const folder = join(scratch, "examples");
  writeExamples(root, folder);
  const checked = await runCommand([...tsc, "-p", folder], { cwd: root });
  if (checked.code !== 0) return oneFailed(checked.output);
  const test = ["deno", "test", "-A", "--no-check", "tests/doc_examples/world.ts"];
  const ended = await runCommand(test, { cwd: root, env: { NO_COLOR: "1", EXAMPLES: folder } });
  return ended.code === 0 ? onePassed(ended.output) : oneFailed(ended.output);
}

const docsStage: Stage = {
  name: "docs",
  summary: "The examples in the documentation run",
  tier: "extended",
  parts: (context) => [() => runExamples(context)],
};

const tidyStage = testStage(
  {
    name: "tidy",
    summary: "Layers, purity, dead exports and links",
    tier: "quick",
    env: BUN_SETTINGS,
  },
  "bun",
  () => ["tests/tidy_test.ts"],
);

const browserStage = testStage(
  { name: "browser", summary: "The pages work in a browser", tier: "extended", isOftenIdle: true },
  "bun",
  ({ root }) => findFiles(root, "tests/tools/browser").filter((file) => file.endsWith("_test.ts")),
);

/** In starting order: fast checks for early failures, then long stages, then short ones. */
export const stages: readonly Stage[] = [
  commandStage(
    { name: "fmt", summary: "Every file is formatted", tier: "quick" },
    ["deno", "fmt", "--check"],
  ),
  commandStage(
    { name: "lint", summary: "deno lint finds nothing", tier: "quick" },
    ["deno", "lint"],
  ),
  commandStage(
    { name: "check", summary: "Every file type-checks", tier: "quick" },
    [...tsc, "-p", "."],
  ),
  commandStage(
    { name: "purity", summary: "The consensus core uses nothing outside itself", tier: "quick" },
    [...tsc, "-p", "src/core/consensus"],
  ),
  commandStage(
    { name: "build", summary: "Compile dist/raft", tier: "quick" },
    ["bun", "scripts/build/compile.ts"],
  ),
  commandStage(
    { name: "bundles", summary: "Print the sizes of the web pages", tier: "extended" },
    ["bun", "scripts/build/bundle_pages.ts"],
  ),
  schemaStage,
  packageStage,
  endToEndStage,
  unitStage,
  // This stage runs beside the end-to-end tests. It mostly uses virtual time, so the load does not
  // disturb it.
  slowUnitStage,
  // The next four stages are long and often idle, so the remaining stages run beside them.
  runtimeUnitStage("node"),
  runtimeUnitStage("deno"),
  browserStage,
  simulatorStage("bun"),
  pureSampleStage,
  commandStage(
    { name: "check_deno", summary: "Every file type-checks for Deno", tier: "all" },
    ["deno", "check"],
  ),
  simulatorStage("node"),
  simulatorStage("deno"),
  sampleStage,
  commandStage(
    { name: "pages", summary: "npm run docs has no warning", tier: "extended" },
    ["bun", "scripts/reference/docs.ts"],
  ),
  bareStage,
  docsStage,
  smokeStage,
  contractStage("node"),
  contractStage("deno"),
  tidyStage,
  tracesStage,
  memoryLoadStage,
  ...SEARCHES.map(searchStage),
  pureUnitStage("pure_node_all", "node"),
  pureUnitStage("pure_deno", "deno"),
  allRuntimeUnitStage("node"),
  allRuntimeUnitStage("deno"),
];
