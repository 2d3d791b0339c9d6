/** `npm run test:long` must run the seeds that `npm run test:all` leaves out. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import {
  BATCH_COUNT_DEFAULT,
  BATCH_SIZES,
  INPUTS_PER_SEED,
} from "../../scripts/mutations/batch_sizes.ts";
import { catalogue } from "../../scripts/mutations/catalogue.ts";
import type { Mutation, Simulator } from "../../scripts/mutations/mutation.ts";
import { findFiles } from "../../scripts/test_runner/find_files.ts";
import { SEARCHES } from "../../scripts/test_runner/search_stages.ts";
import { readBelow } from "../../scripts/test_runner/test_imports.ts";
import * as counts from "../kit/slice.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** The seeds that the tests give to each simulator of the mutations. */
const RUNS: Record<Simulator, counts.Runs> = {
  clusters: counts.CLUSTER_SEEDS,
  releases: counts.RELEASE_SEEDS,
  files: counts.FILE_TRIAL_SEEDS,
  replay: counts.REPLAY_SEEDS,
  hashEntries: counts.HASH_ENTRY_SEEDS,
  revocations: counts.REVOCATION_SEEDS,
  deployments: counts.DEPLOYMENT_SEEDS,
  hastyDeployments: counts.HASTY_SEEDS,
  sql: counts.SQL_SEEDS,
  liveSql: counts.LIVE_SQL_SEEDS,
  sqlImport: counts.SQL_IMPORT_SEEDS,
  sqlDisks: counts.SQL_DISK_SEEDS,
  sqlSpace: counts.SQL_SPACE_SEEDS,
  keysSpace: counts.ENTRY_SPACE_SEEDS,
  sqlLeases: counts.SQL_LEASE_SEEDS,
  followerReads: counts.FOLLOWER_READ_SEEDS,
  billing: counts.AGENDA_SEEDS,
  priorities: counts.PRIORITY_SEEDS,
  disasters: counts.DISASTER_SEEDS,
  health: counts.HEALTH_SEEDS,
  cores: counts.CORE_SEEDS,
  decoders: counts.DECODER_INPUTS,
};

function fullCountFor({ simulator = "clusters", witness, cores }: Mutation): number {
  if (witness) return counts.WITNESS_SEEDS.whole;
  if (cores?.witness) return counts.WITNESS_CORE_SEEDS.whole;
  return RUNS[simulator].whole;
}

function neededCountFor({ simulator = "clusters", seedFactor = 1 }: Mutation): number {
  const seeds = BATCH_SIZES[simulator] * BATCH_COUNT_DEFAULT * seedFactor;
  return simulator === "decoders" ? seeds * INPUTS_PER_SEED : seeds;
}

describe("test:long", () => {
  it("runs exactly the files of which test:all runs fewer seeds", () => {
    const reduced = Object.entries(counts)
      .filter(([, value]) => typeof value === "object" && value.round !== undefined)
      .map(([name]) => name);
    const usesReduced = new RegExp(
      `(?:seedsOf|seedsFor|valuesOf)\\((?:${reduced.join("|")}|\\{[^}]*\\bround:[^}]*\\})\\)`,
    );
    const read = readBelow(root);
    const files = findFiles(root, "tests")
      .filter((file) => file.endsWith(".ts") && !file.startsWith("tests/scripts/"))
      .filter((file) => usesReduced.test(read(file)));
    assert.deepEqual(new Set(SEARCHES.map(({ file }) => file)), new Set(files));
  });

  it("runs at least as many seeds as any mutation is given", () => {
    const uncovered = catalogue.filter((one) => neededCountFor(one) > fullCountFor(one));
    assert.deepEqual(uncovered.map(({ name }) => name), []);
  });
});
