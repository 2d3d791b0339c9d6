/**
 * Runs one tier of the test suite, or some test files.
 *
 *     npm test                       the quick tier
 *     npm test -- PATH…              these files or folders, on Bun or in the stages of --only
 *     npm test -- --tier extended    the other stages that CI runs
 *     npm run test:all               both tiers, with every case of the exhaustive tests
 *     npm run test:long              the simulations, with their full counts of seeds
 *
 * --list          List the stages of the tier.
 * --only A,B      Run only these stages, from any tier, and the stages that they need.
 * --slice N       Repeat the seeds of an earlier run. By default each commit has its own slice.
 * --round N       The same for test:all and test:long. By default each commit has its own round.
 * --strict-skips  Fail on each skip that allowed_skips.ts does not list, as CI does.
 * --verbose       List every skipped test, and what the exhaustive tests counted.
 *
 * test:long continues an earlier run of the same commit and round: it skips the parts that passed.
 *
 * The last line is always "N passed, N failed". The exit code is 0 only if nothing failed.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { readOptionalNumber, readOptionsAndArgs, refuse } from "../command_line.ts";
import { withStrictSkips } from "./allowed_skips.ts";
import { findTestsAt, stageOfFile, withoutUnusedPackage } from "./chosen_files.ts";
import { killRunningCommands } from "./run_command.ts";
import { findProgressFolder, withSavedProgress } from "./saved_progress.ts";
import { runStages } from "./scheduler.ts";
import { type Coverage, sliceOfCommit } from "./slice.ts";
import { oneFailed, type Stage, type StageContext, type Tier, tiers } from "./stage.ts";
import { stages as allStages } from "./stages.ts";
import { describeFailures, describeStage, describeTotals, rerunArguments } from "./summary.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The end-to-end tests start many processes, so two jobs are the minimum even on one core. */
const JOBS = Math.min(Math.max(availableParallelism(), 2), 8);

const { values, positionals } = readOptionsAndArgs(import.meta.url, {
  tier: { type: "string", default: "quick" },
  list: { type: "boolean", default: false },
  only: { type: "string", multiple: true, default: [] },
  slice: { type: "string" },
  round: { type: "string" },
  "strict-skips": { type: "boolean", default: false },
  verbose: { type: "boolean", default: false },
});

function readTier(): Tier {
  return tiers.find((tier) => tier === values.tier) ??
    refuse(`--tier: expected one of ${tiers.join(", ")}, not "${values.tier}"`);
}

function readCoverage(tier: Tier): Coverage {
  const slice = readOptionalNumber(values, "slice", 0);
  const round = readOptionalNumber(values, "round", 0);
  if (tier === "all" || tier === "long") {
    if (slice !== undefined) refuse(`test:${tier} has no slices: use --round for other seeds`);
    return { kind: "round", number: round ?? sliceOfCommit(root), isLong: tier === "long" };
  }
  if (round !== undefined) {
    refuse("--round is only for test:all and test:long: use --slice for other seeds");
  }
  return { kind: "slice", number: slice ?? sliceOfCommit(root) };
}

function readChosenFiles(): string[] | undefined {
  if (positionals.length === 0) return undefined;
  return positionals.flatMap((path) => {
    // npm starts scripts in the root, and passes the user's folder in INIT_CWD.
    return [process.env["INIT_CWD"] ?? ".", root]
      .map((folder) => findTestsAt(root, resolve(folder, path)))
      .find((files) => files.length > 0) ??
      refuse(`No tests at "${path}": expected a *_test.ts file or a folder in tests/`);
  });
}

/** The named stages and the stages that they need, in starting order. */
function selectStages(names: readonly string[]): Stage[] {
  const stages = chosenFiles
    ? withoutUnusedPackage(allStages, { root, files: chosenFiles })
    : allStages;
  const wanted = new Set(names);
  // A set also iterates over the elements that are added during the iteration.
  for (const name of wanted) {
    const stage = stages.find((candidate) => candidate.name === name);
    if (!stage) refuse(`Unknown stage "${name}": test:all and test:long show theirs with --list`);
    for (const needed of stage.after ?? []) wanted.add(needed);
  }
  return stages.filter(({ name }) => wanted.has(name));
}

/** Makes the stages of test:long save their progress, and reports where. */
function withProgress(stages: readonly Stage[], round: number): readonly Stage[] {
  const folder = findProgressFolder(root, round);
  if (folder === null) {
    console.log("This run cannot be continued later, because it tests uncommitted files");
    return stages;
  }
  console.log(`Parts that pass do not run again. To start over, delete ${relative(root, folder)}`);
  // Other stages may have effects that a later stage needs, such as a build.
  return stages.map((stage) => stage.tier === "long" ? withSavedProgress(stage, folder) : stage);
}

async function run(selected: readonly Stage[], tier: Tier, coverage: Coverage): Promise<void> {
  const command = coverage.kind === "round"
    ? `npm run test:${tier} --`
    : `npm test --${tier === "quick" ? "" : ` --tier ${tier}`}`;
  const strict = values["strict-skips"] ? " --strict-skips" : "";
  const sameSeeds = `${command}${strict} --${coverage.kind} ${coverage.number}`;
  const selection = [...values.only.map((list) => `--only ${list}`), ...positionals];
  const repeat = ["To repeat this run:", sameSeeds, ...selection].join(" ");
  console.log(repeat);
  const canContinue = tier === "long" && chosenFiles === undefined;
  const planned = canContinue ? withProgress(selected, coverage.number) : selected;
  const stages = values["strict-skips"] ? planned.map(withStrictSkips) : planned;
  const scratch = mkdtempSync(join(tmpdir(), "raft-test-"));
  const cleanUp = (): void => rmSync(scratch, { recursive: true, force: true });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      killRunningCommands();
      cleanUp();
      process.exit(1);
    });
  }
  const notRun = new Set(chosenFiles);
  const onTestsEnd: StageContext["onTestsEnd"] = ({ name, files }, result) => {
    for (const file of files) notRun.delete(file);
    for (const line of describeFailures(name, result)) console.log(line);
  };
  const results = await runStages(stages, {
    context: { root, scratch, coverage, chosenFiles, onTestsEnd },
    jobs: JOBS,
    onEnd: (stage, result, seconds) => console.log(describeStage(stage, result, seconds)),
  });
  cleanUp();
  for (const words of rerunArguments(results)) console.log(`To rerun: ${sameSeeds} ${words}`);
  // A folder may also contain files for other stages, but some file must run.
  if (chosenFiles?.every((file) => notRun.has(file))) {
    results.set("files", oneFailed("The selected stages ran none of the given files"));
  } else if (notRun.size > 0) {
    console.log(`The selected stages did not run: ${[...notRun].join(" ")}`);
  }
  const hasFailed = [...results.values()].some(({ failed }) => failed > 0);
  if (hasFailed) console.log(repeat);
  console.log(describeTotals(results, { isVerbose: values.verbose }));
  process.exitCode = hasFailed ? 1 : 0;
}

const tier = readTier();
const coverage = readCoverage(tier);
const named = values.only.flatMap((list) => list.split(","));
const chosenFiles = readChosenFiles();
const ofTier = allStages.filter((stage) =>
  tier === "all" ? stage.tier !== "long" : stage.tier === tier
);
const byDefault = chosenFiles?.map(stageOfFile) ?? ofTier.map(({ name }) => name);
const selected = selectStages(named.length > 0 ? named : byDefault);
if (values.list) {
  for (const { name, summary } of selected) console.log(`${name.padEnd(16)} ${summary}`);
} else {
  await run(selected, tier, coverage);
}
