/**
 * Tries every mutation of scripts/mutations/ against the simulator or the fuzzer, and prints in how
 * many seeds each was caught.
 *
 *     bun scripts/mutate.ts [--only NAME,…] [--gates 10] [--slice FIRST]
 *                           [--as-drawn] [--stop-at-first] [--timeout SECONDS] [--table]
 *
 * A mutation names what it is tried under: whole clusters, such as change releases, deployments,
 * bare cores, or the inputs of decoders. Each has the seeds that so many gates in a row have, from
 * the slice of this commit on or from the one that is named. Some name the kinds of faults as well,
 * in place of what a seed draws, unless `--as-drawn` is given. A seed that takes longer than the
 * timeout hangs, which counts as caught.
 *
 * With `--table` it prints a table of them at the end: the number of the trap in TEST_COVERAGE.md,
 * what is wrong, how many seeds it took, by which checker it was caught; with the commit and the
 * command. `--stop-at-first` counts the seeds up to the first that fails. What a seed does, and so
 * the count, may change with any change of the code.
 *
 * Ends with 1 if a mutation was not caught, or if the source itself fails a seed.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import { dirname } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import {
  CLUSTER_MS,
  CLUSTER_SEEDS,
  CORE_SEEDS,
  DECODER_INPUTS,
  DEPLOYMENT_SEEDS,
  DISASTER_SEEDS,
  HASTY_SEEDS,
  RELEASE_SEEDS,
} from "../tests/slice.ts";
import {
  readOptionalNumber,
  readOptions,
  readPositive,
  readWholeNumber,
  refuse,
} from "./command_line.ts";
import { sliceOfCommit } from "./gate/slice.ts";
import { catalogue } from "./mutations/catalogue.ts";
import { type MutantRun, runMutant, type SeedRange, type SeedResult } from "./mutations/mutant.ts";
import type { Mutation } from "./mutations/mutation.ts";

const root = dirname(dirname(fileURLToPath(import.meta.url)));

const values = readOptions(import.meta.url, {
  only: { type: "string" },
  gates: { type: "string", default: "10" },
  slice: { type: "string" },
  timeout: { type: "string", default: "120" },
  "stop-at-first": { type: "boolean", default: false },
  "as-drawn": { type: "boolean", default: false },
  table: { type: "boolean", default: false },
});

const gates = readWholeNumber(values, "gates");
const slice = readOptionalNumber(values, "slice", 0) ?? sliceOfCommit(root);

/** The seeds of the gates, of which each has so many. */
const seedsOf = (count: number): SeedRange => ({ first: slice * count + 1, count: gates * count });

const run: MutantRun = {
  seeds: {
    clusters: seedsOf(CLUSTER_SEEDS.slice),
    releases: seedsOf(RELEASE_SEEDS.slice),
    deployments: seedsOf(DEPLOYMENT_SEEDS.slice),
    hastyDeployments: seedsOf(HASTY_SEEDS.slice),
    disasters: seedsOf(DISASTER_SEEDS.slice),
    cores: seedsOf(CORE_SEEDS.slice),
    decoders: seedsOf(1),
  },
  seconds: CLUSTER_MS / 1000,
  inputs: DECODER_INPUTS.slice,
  timeoutMs: readPositive(values, "timeout") * 1000,
  stopsAtFirst: values["stop-at-first"],
};

function mutationOf(wanted: string): Mutation {
  const mutation = catalogue.find(({ name }) => name === wanted);
  return mutation ?? refuse(`--only: want names from scripts/mutations, not "${wanted}"`);
}

function summary(results: readonly SeedResult[]): string {
  const caught = results.filter(({ fault }) => fault !== null);
  if (caught.length === 0) return `not caught in ${results.length} seeds`;
  const what = caught[0]!.fault!.split("\n")[0]!.slice(0, 190);
  return `caught in ${caught.length} of ${results.length} seeds, first ${caught[0]!.seed}: ${what}`;
}

/** The rows of the table, under its head. */
function tableOf(found: readonly (readonly [Mutation, readonly SeedResult[]])[]): string {
  const rows = found.map(([{ name, trap, fault, simulator }, results]) => {
    const caught = results.filter((result) => result.fault !== null);
    const share = caught.length === 0
      ? `none of ${results.length}`
      : run.stopsAtFirst
      ? `${results.length}`
      : `${caught.length} of ${results.length}`;
    return `| \`${name}\` | ${trap ?? ""} | ${fault} | ${simulator ?? "clusters"} | ${share} | ${
      finderOf(caught[0])
    } |`;
  });
  const seeds = run.stopsAtFirst ? "seeds until caught" : "seeds that catch it";
  const head = [
    `| mutation | trap | what is wrong | simulator | ${seeds} | by |`,
    "| - | - | - | - | - | - |",
  ];
  return [...head, ...rows].join("\n");
}

/** The property that a failure names: `Seed 2 failed: Vote rule: node 2, …`. */
function finderOf(result: SeedResult | undefined): string {
  if (result === undefined) return "";
  const text = result.fault!.replace(/^Seed \d+(?: failed)?: /, "");
  // The checker of bare cores asserts as well, and names its property.
  const ofCores = /^Seed .*Assertion failed: ([a-z][a-z -]{3,40}):/.exec(text)?.[1];
  if (ofCores !== undefined) return `${ofCores[0]!.toUpperCase()}${ofCores.slice(1)}`;
  if (text.includes("Assertion failed")) return "an assertion of the node";
  const property = /^([A-Z][\w -]{3,40}):/.exec(text)?.[1];
  return property ?? "an error of the node";
}

/** How to print the table again. */
function origin(): string {
  const commit = spawnSync("git", ["rev-parse", "--short", "HEAD"], {
    cwd: root,
    encoding: "utf8",
  });
  const words = process.argv.slice(2).join(" ");
  return `Commit ${commit.stdout.trim()}: \`bun scripts/mutate.ts ${words}\``;
}

// Before the run: the commit that is tried, whatever is committed meanwhile.
const tried = origin();
const mutations = values.only === undefined
  ? catalogue
  : [...new Set(values.only.split(",").map(mutationOf))];
const found: (readonly [Mutation, readonly SeedResult[]])[] = [];
const drawn = values["as-drawn"] ? { kinds: [], cores: {} } : {};
let missed = 0;
for (const mutation of mutations) {
  const results = await runMutant(root, { ...mutation, ...drawn }, run);
  if (results.every(({ fault }) => fault === null)) missed += 1;
  found.push([mutation, results]);
  console.log(`${mutation.name}: ${summary(results)}`);
}
if (values.table) console.log(`${tableOf(found)}\n\n${tried}`);
console.log(`${mutations.length - missed} of ${mutations.length} mutations caught`);
process.exitCode = missed === 0 ? 0 : 1;
