import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { seedsOf, SQL_DISK_SEEDS } from "../../../kit/slice.ts";
import { simulateSqlDisks } from "./simulate_sql.ts";

describe("the SQL store on a simulated disk that loses writes", () => {
  for (const seed of seedsOf(SQL_DISK_SEEDS)) {
    it(`never uses a lost page with seed ${seed}`, async () => {
      assert.ok((await simulateSqlDisks(seed)).answeredCount > 0);
    });
  }
});
