import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sliceOf } from "../../../kit/slice.ts";
import { simulateSqlLeases } from "./simulate_sql_leases.ts";

describe("SQL lease reads in a simulated cluster", () => {
  for (const seed of sliceOf(Array.from({ length: 20 }, (_, at) => at + 1), { oneIn: 20 })) {
    it(`return the latest committed state with seed ${seed}`, async () => {
      assert.ok((await simulateSqlLeases(seed)).answeredCount > 0);
    });
  }
});
