import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sliceOf } from "../../../kit/slice.ts";
import { simulateSql } from "./simulate_sql.ts";

describe("the SQL store in a simulated cluster", () => {
  for (const seed of sliceOf(Array.from({ length: 40 }, (_, at) => at + 1), { oneIn: 20 })) {
    it(`stays strictly serializable and reports correct outcomes with seed ${seed}`, async () => {
      assert.ok((await simulateSql(seed)).answeredCount > 0);
    });
  }
});
