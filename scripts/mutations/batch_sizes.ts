/**
 * How many seeds scripts/mutations/mutate.ts gives each mutation.
 *
 * @module
 */
import type { Simulator } from "./mutation.ts";

/**
 * The seeds in one batch of each simulator. These sizes are independent of tests/kit/slice.ts: a
 * shorter test suite must not miss mutations.
 */
export const BATCH_SIZES: Readonly<Record<Simulator, number>> = {
  clusters: 30,
  releases: 3,
  files: 1,
  replay: 3,
  hashEntries: 3,
  revocations: 4,
  deployments: 5,
  hastyDeployments: 1,
  sql: 10,
  liveSql: 10,
  sqlImport: 10,
  sqlLeases: 10,
  sqlDisks: 10,
  sqlSpace: 40,
  keysSpace: 10,
  followerReads: 1,
  billing: 1,
  priorities: 1,
  disasters: 30,
  health: 30,
  cores: 200,
  decoders: 1,
};

export const BATCH_COUNT_DEFAULT = 10;

/** The inputs for each decoder in one seed of the fuzzer. */
export const INPUTS_PER_SEED = 100;
