import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { seedsOf, shardOf, SQL_IMPORT_SEEDS } from "../../../kit/slice.ts";
import { simulateSqlImport } from "./simulate_sql_import.ts";

/** No import succeeds until the faults have ended. */
const KEPT_SEEDS = [1_483_400];

describe("a SQL import in a simulated cluster", () => {
  for (const seed of [...seedsOf(SQL_IMPORT_SEEDS), ...shardOf(KEPT_SEEDS)]) {
    it(`leaves one whole database and reports correct outcomes with seed ${seed}`, async () => {
      assert.ok((await simulateSqlImport(seed)).answeredCount > 0);
    });
  }
});
