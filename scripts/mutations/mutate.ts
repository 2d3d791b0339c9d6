/**
 * Runs every mutation of scripts/mutations/ against a simulator or the fuzzer, and prints how many
 * seeds caught it.
 *
 *     bun scripts/mutations/mutate.ts [--only NAME,…] [--gates 10] [--slice FIRST] [--jobs N]
 *                           [--as-drawn] [--stop-at-first] [--timeout SECONDS] [--table]
 *
 * Each mutation names its simulator: whole clusters, releases, deployments, disasters, health, bare
 * cores or decoder inputs. Seeds come in batches, and `--gates` is the number of batches. The
 * default gives 300 seeds of clusters, disasters or health, and 2,000 of bare cores. `--slice` is
 * the number of the first batch; it is derived from the commit unless given. Some mutations also
 * name the faults to inject; `--as-drawn` uses the faults that each seed draws instead. A seed that
 * exceeds the timeout counts as caught.
 *
 * `--jobs` mutations run in parallel, by default one for each core. `--stop-at-first` ends each
 * mutation at the first seed that catches it. `--table` prints a table at the end, with the commit
 * and the command: the number of the trap in docs/internals/test-coverage.md, the fault, the
 * number of seeds, and the checker that caught it. Any change to the code may change what a seed
 * does.
 *
 * Exits with code 1 if a mutation was not caught.
 *
 * @module
 */
import { spawnSync } from "node:child_process";
import { availableParallelism } from "node:os";
import { dirname } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import {
  readOptionalNumber,
  readOptions,
  readPositive,
  readWholeNumber,
  refuse,
} from "../command_line.ts";
import { sliceOfCommit } from "../test_runner/slice.ts";
import { BATCH_COUNT_DEFAULT, BATCH_SIZES, INPUTS_PER_SEED } from "./batch_sizes.ts";
import { catalogue } from "./catalogue.ts";
import { type MutantRun, runMutant, type SeedRange, type SeedResult } from "./mutant.ts";
import type { Mutation } from "./mutation.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

const values = readOptions(import.meta.url, {
  only: { type: "string" },
  gates: { type: "string", default: String(BATCH_COUNT_DEFAULT) },
  slice: { type: "string" },
  jobs: { type: "string" },
  timeout: { type: "string", default: "120" },
  "stop-at-first": { type: "boolean", default: false },
  "as-drawn": { type: "boolean", default: false },
  table: { type: "boolean", default: false },
});

const gates = readWholeNumber(values, "gates");
const slice = readOptionalNumber(values, "slice", 0) ?? sliceOfCommit(root);
const jobs = readOptionalNumber(values, "jobs") ?? availableParallelism();

/** The seeds of all batches, for a simulator with this batch size. */
const seedsOf = (count: number): SeedRange => ({ first: slice * count + 1, count: gates * count });

const seeds = Object.entries(BATCH_SIZES).map(([simulator, size]) => [simulator, seedsOf(size)]);

const run: MutantRun = {
  seeds: Object.fromEntries(seeds),
  seconds: 20,
  inputs: INPUTS_PER_SEED,
  timeoutMs: readPositive(values, "timeout") * 1000,
  stopsAtFirst: values["stop-at-first"],
};

function mutationOf(wanted: string): Mutation {
  const mutation = catalogue.find(({ name }) => name === wanted);
  return mutation ?? refuse(`--only: expected names from scripts/mutations, not "${wanted}"`);
}

function summary(results: readonly SeedResult[]): string {
  const caught = results.filter(({ fault }) => fault !== null);
  if (caught.length === 0) return `not caught in ${results.length} seeds`;
  const what = caught[0]!.fault!.split("\n")[0]!.slice(0, 190);
  return `caught in ${caught.length} of ${results.length} seeds, first ${caught[0]!.seed}: ${what}`;
}

function tableOf(found: readonly (readonly [Mutation, readonly SeedResult[]])[]): string {
  const rows = found.map(([{ name, trap, fault, simulator }, results]) => {
    const caught = results.filter((result) => result.fault !== null);
    const share = caught.length === 0
      ? `none of ${results.length}`
      : run.stopsAtFirst
      ? `${results.length}`
      : `${caught.length} of ${results.length}`;
    return `| \`${name}\` | ${trap ?? ""} | ${fault} | ${simulator ?? "clusters"} | ${share} | ${
      checkerOf(caught[0])
    } |`;
  });
  const seeds = run.stopsAtFirst ? "seeds until caught" : "seeds that catch it";
  const head = [
    `| mutation | trap | what is wrong | simulator | ${seeds} | by |`,
    "| - | - | - | - | - | - |",
  ];
  return [...head, ...rows].join("\n");
}

/** Extracts the name of the violated property from a message like `Seed 2 failed: Vote rule: …`. */
function checkerOf(result: SeedResult | undefined): string {
  if (result === undefined) return "";
  const text = result.fault!.replace(/^Seed \d+(?: failed)?: /, "");
  // The checker of bare cores also uses assertions, and their messages name the property.
  const ofCores = /^Seed .*Assertion failed: ([a-z][a-z -]{3,40}):/.exec(text)?.[1];
  if (ofCores !== undefined) return `${ofCores[0]!.toUpperCase()}${ofCores.slice(1)}`;
  if (text.includes("Assertion failed")) return "an assertion of the node";
  const property = /^([A-Z][\w -]{3,40}):/.exec(text)?.[1];
  return property ?? "an error of the node";
}

/** The commit and the command that reproduce the table. */
function origin(): string {
  const commit = spawnSync("git", ["rev-parse", "--short", "HEAD"], {
    cwd: root,
    encoding: "utf8",
  });
  const words = process.argv.slice(2).join(" ");
  return `Commit ${commit.stdout.trim()}: \`bun scripts/mutations/mutate.ts ${words}\``;
}

// Read the commit before the run, because HEAD may change while the mutations run.
const tried = origin();
const mutations = values.only === undefined
  ? catalogue
  : [...new Set(values.only.split(",").map(mutationOf))];
const found: (readonly [Mutation, readonly SeedResult[]])[] = [];
const drawn = values["as-drawn"] ? { kinds: [], cores: {} } : {};
// All jobs take from one iterator. Lines appear as mutations finish; the table keeps their order.
const pending = mutations.entries();
await Promise.all(Array.from({ length: Math.min(jobs, mutations.length) }, async () => {
  for (const [at, mutation] of pending) {
    const results = await runMutant(root, { ...mutation, ...drawn }, run);
    found[at] = [mutation, results];
    console.log(`${mutation.name}: ${summary(results)}`);
  }
}));
const missed = found.filter(([, results]) => results.every(({ fault }) => fault === null)).length;
if (values.table) console.log(`${tableOf(found)}\n\n${tried}`);
console.log(`${mutations.length - missed} of ${mutations.length} mutations caught`);
process.exitCode = missed === 0 ? 0 : 1;
