/**
 * Selects the seeds and cases of exhaustive tests, from variables that scripts/test_runner/test.ts
 * sets.
 *
 * - With TEST_SLICE=N a test runs a sample of its cases. Each commit has another slice.
 * - Without it a test runs every case, as in `npm run test:all`. TEST_ROUND=N then selects the
 *   seeds. Each commit has another round, and no two rounds share a seed.
 * - TEST_LONG=1 gives the simulations of a round their full counts, as in `npm run test:long`.
 * - TEST_SHARD=I/N keeps every Nth case, from position I, so that N processes can share a test.
 *
 * @module
 */
import process from "node:process";

const given = process.env["TEST_SLICE"];

/** The number of the slice, from 0; null if every case runs. */
const SLICE: number | null = given === undefined ? null : Number(given);

/** True in `npm run test:all` and `npm run test:long`, and if a test file is run directly. */
export const IS_FULL_RUN: boolean = SLICE === null;

const ROUND = Number(process.env["TEST_ROUND"] ?? 0);

/** True only in `npm run test:long`. */
export const IS_LONG: boolean = process.env["TEST_LONG"] === "1";

const [SHARD = 0, SHARDS = 1] = process.env["TEST_SHARD"]?.split("/").map(Number) ?? [];

/** The seed of all randomness in a test that does not iterate over seeds. */
export const SEED: number = (SLICE ?? ROUND) + 1;

/**
 * Returns all cases or, in a slice, one in `oneIn` and at least one. Prefer a prime. If only every
 * Nth commit is tested, all cases are covered only if N and `oneIn` have no common factor.
 *
 * @example
 * ```ts ignore
 * for (const shape of sliceOf(shapes, { oneIn: 7 })) it(shape.name, () => tryAll(shape));
 * ```
 */
export function sliceOf<Case>(
  cases: readonly Case[],
  { oneIn }: { readonly oneIn: number },
): Case[] {
  if (SLICE === null || cases.length === 0) return [...cases];
  const parts = Math.min(oneIn, cases.length);
  return cases.filter((_, at) => at % parts === SLICE % parts);
}

/** The cases that this process runs, if several processes share a test file. */
export function shardOf<Case>(cases: readonly Case[]): Case[] {
  return cases.filter((_, at) => at % SHARDS === SHARD);
}

/** Counts up from 1 without end. In a slice, yields only one number in `oneIn`. */
export function* numbersOf({ oneIn }: { readonly oneIn: number }): Generator<number, never> {
  const [first, step] = SLICE === null ? [1, 1] : [1 + SLICE % oneIn, oneIn];
  for (let number = first;; number += step) yield number;
}

/** The number of random runs of a test. */
export interface Runs {
  /** The full count. */
  readonly whole: number;
  /**
   * The count in `npm run test:all`, if that is lower. Only the constants in this
   * file set it. A stage in scripts/test_runner/search_stages.ts must run their full counts.
   */
  readonly round?: number;
  readonly slice: number;
}

/** Simulations of cores only. Each takes tens of milliseconds. */
export const CORE_SEEDS: Runs = { whole: 10_000, round: 1_000, slice: 200 };

/** Core simulations with a witness. They take about as long. */
export const WITNESS_CORE_SEEDS: Runs = { whole: 2_000, round: 200, slice: 30 };

export const CLUSTER_SEEDS: Runs = { whole: 3_000, round: 200, slice: 30 };

export const WITNESS_SEEDS: Runs = { whole: 300, round: 20, slice: 3 };

/** Virtual duration of each cluster simulation. */
export const CLUSTER_MS = 20_000;

/** The seeds of the health simulation. Each takes about 0.2 CPU-seconds with its replays. */
export const HEALTH_SEEDS: Runs = { whole: 300, round: 20, slice: 1 };

/** Rolling deployments. Each takes one or two seconds. */
export const DEPLOYMENT_SEEDS: Runs = { whole: 200, round: 20, slice: 1 };

export const DISASTER_SEEDS: Runs = { whole: 1_500, round: 20, slice: 3 };

/** SQL clusters that archive their changes through faults. Each takes a few seconds. */
export const ARCHIVE_SEEDS: Runs = { whole: 12, round: 2, slice: 1 };

/** The SQL store with a stand-in for SQLite. */
export const SQL_SEEDS: Runs = { whole: 800, round: 20, slice: 2 };

export const SQL_DISK_SEEDS: Runs = { whole: 400, round: 20, slice: 1 };

export const SQL_WITH_KEYS_SEEDS: Runs = { whole: 400, round: 20, slice: 2 };

export const LIVE_SQL_SEEDS: Runs = { whole: 400, round: 20, slice: 1 };

export const SQL_IMPORT_SEEDS: Runs = { whole: 400, round: 20, slice: 2 };

export const SQL_LEASE_SEEDS: Runs = { whole: 400, round: 20, slice: 1 };

export const SQL_RESTORE_SEEDS: Runs = { whole: 400, round: 12, slice: 1 };

/** SQL clusters near the limit of their disks. Each takes about two seconds. */
export const SQL_SPACE_SEEDS: Runs = { whole: 400, round: 20, slice: 2 };

/** The same for keys, and for typed state. */
export const ENTRY_SPACE_SEEDS: Runs = { whole: 100, round: 6, slice: 1 };

/** Comparisons of a follower's reads with real SQLite. */
export const FOLLOWER_READ_SEEDS: Runs = { whole: 20, slice: 2 };

/** Migrations of real SQL clusters whose leaders are killed. Each takes about ten seconds. */
export const MIGRATE_SEEDS: Runs = { whole: 5, slice: 1 };

/** Rolling deployments that do not wait between nodes. They take half as long. */
export const HASTY_SEEDS: Runs = { whole: 50, round: 5, slice: 1 };

/** State machine upgrades. Each takes a few hundred milliseconds. */
export const RELEASE_SEEDS: Runs = { whole: 126, round: 13, slice: 3 };

/** Generated typed state machines. Each takes about a second. */
export const TYPED_SEEDS: Runs = { whole: 30, round: 3, slice: 1 };

/** Clusters with timers, effects and subscribers. Each takes one or two seconds. */
export const AGENDA_SEEDS: Runs = { whole: 15, round: 2, slice: 1 };

/** Clusters with leader priorities. Six seeds cover each store, with and without a witness. */
export const PRIORITY_SEEDS: Runs = { whole: 18, round: 6, slice: 1 };

/** Clusters that restart with unchanged and with edited code. */
export const REPLAY_SEEDS: Runs = { whole: 150, round: 10, slice: 2 };

/** Clusters under load whose nodes run edited and nondeterministic handlers. */
export const HASH_ENTRY_SEEDS: Runs = { whole: 400, round: 10, slice: 1 };

/** Revocations beside a member that lags. */
export const REVOCATION_SEEDS: Runs = { whole: 400, round: 20, slice: 3 };

/** Leases on disks whose syncs take more than a second. */
export const SLOW_SYNC_SEEDS: Runs = { whole: 100, round: 10, slice: 3 };

/** Deployments of edited code on two servers and a witness. */
export const PAIR_SEEDS: Runs = { whole: 30, round: 3, slice: 1 };

/** The trials of state machines that save their own files. */
export const FILE_TRIAL_SEEDS: Runs = { whole: 10, round: 1, slice: 1 };

/** Simulations that save and replay incidents. Each takes one or two seconds. */
export const INCIDENT_SEEDS: Runs = { whole: 100, round: 10, slice: 1 };

/** Fuzz inputs per decoder. */
export const DECODER_INPUTS: Runs = { whole: 4_000, round: 400, slice: 100 };

/** How long real nodes with a memory limit are under load, for each of the three stores. */
export const LOAD_MS_PER_STORE: number = IS_LONG ? 200_000 : 20_000;

function countOf({ whole, round = whole, slice }: Runs): number {
  if (SLICE !== null) return slice;
  return IS_LONG ? whole : round;
}

/** The seeds of this slice or round. Slice 0 and round 0 begin with seed 1. */
export function seedsOf(runs: Runs): number[] {
  const count = countOf(runs);
  const first = (SLICE ?? ROUND) * count + 1;
  return shardOf(Array.from({ length: count }, (_, at) => first + at));
}

/** The fast-check parameters for this slice or round. */
export function valuesOf(runs: Runs): { readonly numRuns: number; readonly seed: number } {
  return { numRuns: countOf(runs), seed: SEED };
}
