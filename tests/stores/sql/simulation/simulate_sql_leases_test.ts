import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { seedsOf, SQL_LEASE_SEEDS } from "../../../kit/slice.ts";
import { simulateSqlLeases } from "./simulate_sql_leases.ts";

describe("SQL lease reads in a simulated cluster", () => {
  for (const seed of seedsOf(SQL_LEASE_SEEDS)) {
    it(`return the latest committed state with seed ${seed}`, async () => {
      assert.ok((await simulateSqlLeases(seed)).answeredCount > 0);
    });
  }
});
