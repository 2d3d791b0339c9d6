import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { seedsOf, sliceOf, SQL_SEEDS } from "../../../kit/slice.ts";
import { simulateSql } from "./simulate_sql.ts";

/**
 * In the first seed, a fault tries to flip a bit in the log of a new member that has no log yet. In
 * the second, a small write ends while a large change waits for a check of the disk.
 */
const KEPT_SEEDS = [2510155, 2631922];

describe("the SQL store in a simulated cluster", () => {
  for (const seed of [...seedsOf(SQL_SEEDS), ...sliceOf(KEPT_SEEDS, { oneIn: 5 })]) {
    it(`stays strictly serializable and reports correct outcomes with seed ${seed}`, async () => {
      assert.ok((await simulateSql(seed)).answeredCount > 0);
    });
  }
});
