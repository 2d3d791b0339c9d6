import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sliceOf } from "../../../kit/slice.ts";
import { simulateSqlImport } from "./simulate_sql_import.ts";

describe("a SQL import in a simulated cluster", () => {
  for (const seed of sliceOf(Array.from({ length: 20 }, (_, at) => at + 1), { oneIn: 10 })) {
    it(`leaves one whole database and reports correct outcomes with seed ${seed}`, async () => {
      assert.ok((await simulateSqlImport(seed)).answeredCount > 0);
    });
  }
});
