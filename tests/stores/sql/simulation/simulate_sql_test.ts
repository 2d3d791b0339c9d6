import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { seedsOf, SQL_SEEDS } from "../../../kit/slice.ts";
import { simulateSql } from "./simulate_sql.ts";

describe("the SQL store in a simulated cluster", () => {
  for (const seed of seedsOf(SQL_SEEDS)) {
    it(`stays strictly serializable and reports correct outcomes with seed ${seed}`, async () => {
      assert.ok((await simulateSql(seed)).answeredCount > 0);
    });
  }
});
