/**
 * The unit test files that `npm test` leaves to the extended tier.
 *
 * Add a file only if it needs more than about 3 CPU-seconds and cannot be made faster.
 */
export const SLOW_TESTS: readonly string[] = [
  "tests/core/consensus/random_test.ts",
  "tests/core/storage/crash_points_test.ts",
  "tests/server/autopilot/restore_follower_test.ts",
  "tests/server/node/clients/access_table_test.ts",
  "tests/server/node/storage/persistent_faults_test.ts",
  "tests/server/node/storage/persistent_machine_test.ts",
  "tests/server/sql/sqlite/child_main_test.ts",
  "tests/server/sql/hrana_routes_test.ts",
  "tests/server/sql/send_call_test.ts",
  "tests/tools/cli/cluster/health_advice_test.ts",
  "tests/tools/cli/commands/sql/sql_command_test.ts",
  "tests/tools/cli/settings/setting_sources_test.ts",
  "tests/tools/incident/simulated_incidents_test.ts",
  "tests/released/sqlite_state_test.ts",
  "tests/mutations_test.ts",
];
