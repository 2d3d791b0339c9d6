/**
 * The stages of `npm run test:long` that search for faults with many seeds. They run every test
 * file of which `npm run test:all` runs fewer seeds (see `Runs` in tests/kit/slice.ts).
 *
 * @module
 */
import { BUN_SETTINGS } from "./bun_settings.ts";
import { runTests } from "./run_tests.ts";
import type { Stage } from "./stage.ts";

export interface Search {
  readonly name: string;
  readonly file: string;
  /**
   * How many processes share the seeds. An interrupted run repeats its unfinished processes, so
   * each should take only a few minutes.
   */
  readonly shards: number;
}

const SQL = "tests/stores/sql/simulation";
const TYPED = "tests/stores/typed";
const SIMULATOR = "tests/tools/simulator";

export const SEARCHES: readonly Search[] = [
  { name: "sql", file: `${SQL}/simulate_sql_test.ts`, shards: 8 },
  { name: "sql_keys", file: `${SQL}/simulate_sql_with_keys_test.ts`, shards: 4 },
  { name: "sql_live", file: `${SQL}/simulate_live_sql_test.ts`, shards: 4 },
  { name: "sql_import", file: `${SQL}/simulate_sql_import_test.ts`, shards: 4 },
  { name: "sql_disks", file: `${SQL}/simulate_sql_disks_test.ts`, shards: 4 },
  { name: "sql_leases", file: `${SQL}/simulate_sql_leases_test.ts`, shards: 4 },
  { name: "sql_restore", file: `${SQL}/restore_sql_with_keys_test.ts`, shards: 4 },
  { name: "disk_space", file: "tests/disk_space/disk_space_test.ts", shards: 4 },
  { name: "archive", file: "tests/server/backup/archive_property_test.ts", shards: 1 },
  { name: "cores", file: "tests/core/consensus/random_test.ts", shards: 2 },
  { name: "clusters", file: "tests/tools/simulator_test.ts", shards: 20 },
  { name: "disasters", file: `${SIMULATOR}/disasters/run_disasters_test.ts`, shards: 10 },
  { name: "deployments", file: `${SIMULATOR}/fleet/deployment_test.ts`, shards: 4 },
  { name: "health", file: `${SIMULATOR}/health/run_health_test.ts`, shards: 1 },
  { name: "releases", file: `${SIMULATOR}/releases_test.ts`, shards: 1 },
  { name: "incidents", file: "tests/tools/incident/simulated_incidents_test.ts", shards: 1 },
  {
    name: "priorities",
    file: "tests/server/node/leadership/priority_simulation_test.ts",
    shards: 1,
  },
  { name: "saved_files", file: "tests/server/node/storage/persistent_faults_test.ts", shards: 1 },
  { name: "typed_model", file: `${TYPED}/model_test.ts`, shards: 1 },
  { name: "typed_agenda", file: `${TYPED}/agenda_simulation_test.ts`, shards: 1 },
  { name: "typed_replay", file: `${TYPED}/replay_simulation_test.ts`, shards: 2 },
  { name: "typed_pairs", file: "tests/core/driver/typed/hash_entries_test.ts", shards: 1 },
  { name: "typed_hashes", file: `${TYPED}/hash_entry_simulation_test.ts`, shards: 4 },
  {
    name: "revocations",
    file: "tests/server/node/clients/revocation_simulation_test.ts",
    shards: 2,
  },
  { name: "slow_syncs", file: "tests/core/driver/slow_sync_test.ts", shards: 1 },
  { name: "decoders", file: "tests/fuzz/fuzz_test.ts", shards: 1 },
];

export function searchStage({ name, file, shards }: Search): Stage {
  return {
    name,
    summary: `Every seed of ${file}`,
    tier: "long",
    parts(context) {
      // With fewer seeds, a shard could be left without a test, which counts as a failure.
      const count = context.coverage.isLong ? shards : 1;
      return Array.from({ length: count }, (_, shard) => () =>
        runTests(context, {
          runtime: "bun",
          name: `${name}_${shard}`,
          files: [file],
          env: { ...BUN_SETTINGS, TEST_SHARD: `${shard}/${count}` },
        }));
    },
  };
}
