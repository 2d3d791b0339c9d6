/**
 * Runs one tier of the test suite.
 *
 *     npm test                       the quick tier
 *     npm test -- --tier extended    the other stages that CI runs
 *     npm run test:all               both tiers, with every exhaustive test in full
 *
 * --list          List the stages of the tier.
 * --only A,B      Run only these stages, from any tier, and the stages that they need.
 * --slice N       Repeat the seeds of an earlier run. By default each commit has its own slice.
 * --round N       With test:all: use other seeds. The default is round 0.
 * --verbose       List every skipped test, and what the exhaustive tests counted.
 *
 * The last line is always "N passed, N failed". The exit code is 0 only if nothing failed.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { readOptionalNumber, readOptions, refuse } from "../command_line.ts";
import { killRunningCommands } from "./run_command.ts";
import { runStages } from "./scheduler.ts";
import { type Coverage, sliceOfCommit } from "./slice.ts";
import { type Stage, type Tier, tiers } from "./stage.ts";
import { stages } from "./stages.ts";
import { describeStage, describeTotals } from "./summary.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The end-to-end tests start many processes, so two jobs are the minimum even on one core. */
const JOBS = Math.min(Math.max(availableParallelism(), 2), 8);

const values = readOptions(import.meta.url, {
  tier: { type: "string", default: "quick" },
  list: { type: "boolean", default: false },
  only: { type: "string", multiple: true, default: [] },
  slice: { type: "string" },
  round: { type: "string" },
  verbose: { type: "boolean", default: false },
});

function readTier(): Tier {
  return tiers.find((tier) => tier === values.tier) ??
    refuse(`--tier: expected one of ${tiers.join(", ")}, not "${values.tier}"`);
}

function readCoverage(tier: Tier): Coverage {
  const slice = readOptionalNumber(values, "slice", 0);
  const round = readOptionalNumber(values, "round", 0);
  if (tier === "all") {
    if (slice !== undefined) refuse("test:all has no slices: use --round for other seeds");
    return { kind: "round", number: round ?? 0 };
  }
  if (round !== undefined) refuse("--round is only for test:all: use --slice for other seeds");
  return { kind: "slice", number: slice ?? sliceOfCommit(root) };
}

/** The named stages and the stages that they need, in starting order. */
function selectStages(names: readonly string[]): Stage[] {
  const wanted = new Set(names);
  // A set also iterates over the elements that are added during the iteration.
  for (const name of wanted) {
    const stage = stages.find((candidate) => candidate.name === name);
    if (!stage) refuse(`Unknown stage "${name}": npm run test:all -- --list shows all stages`);
    for (const needed of stage.after ?? []) wanted.add(needed);
  }
  return stages.filter(({ name }) => wanted.has(name));
}

async function run(selected: readonly Stage[], tier: Tier, coverage: Coverage): Promise<void> {
  const command = tier === "all"
    ? "npm run test:all --"
    : `npm test --${tier === "quick" ? "" : ` --tier ${tier}`}`;
  const repeat = `To repeat this run: ${command} --${coverage.kind} ${coverage.number}`;
  console.log(repeat);
  const scratch = mkdtempSync(join(tmpdir(), "raft-test-"));
  const cleanUp = (): void => rmSync(scratch, { recursive: true, force: true });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      killRunningCommands();
      cleanUp();
      process.exit(1);
    });
  }
  const results = await runStages(selected, {
    context: { root, scratch, coverage },
    jobs: JOBS,
    onEnd: (stage, result, seconds) => console.log(describeStage(stage, result, seconds)),
  });
  cleanUp();
  const hasFailed = [...results.values()].some(({ failed }) => failed > 0);
  if (hasFailed) console.log(repeat);
  console.log(describeTotals(results, { isVerbose: values.verbose }));
  process.exitCode = hasFailed ? 1 : 0;
}

const tier = readTier();
const coverage = readCoverage(tier);
const named = values.only.flatMap((list) => list.split(","));
const ofTier = stages.filter((stage) => tier === "all" || stage.tier === tier);
const selected = selectStages(named.length > 0 ? named : ofTier.map(({ name }) => name));
if (values.list) {
  for (const { name, summary } of selected) console.log(`${name.padEnd(16)} ${summary}`);
} else {
  await run(selected, tier, coverage);
}
