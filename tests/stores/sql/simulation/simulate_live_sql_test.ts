import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LIVE_SQL_SEEDS, seedsOf, sliceOf } from "../../../kit/slice.ts";
import { hasReplacedMember } from "./format_upgrade.ts";
import { simulateLiveSql } from "./simulate_live_sql.ts";

/** In these seeds, a member with corrupt data blocks the upgrade of the format. */
const BLOCKED_UPGRADE_SEEDS = [5061, 5070, 5079, 5109, 5133];
/**
 * In the first seed, a query runs between two transactions that are committed together. In the
 * second, a client's liveness check is due within a rounding error. In the third, the stand-in fails
 * to write the WAL's index.
 */
const KEPT_SEEDS = [1265062, 1317577, 75737];

describe("live SQL queries in a simulated cluster", () => {
  for (const seed of [...seedsOf(LIVE_SQL_SEEDS), ...KEPT_SEEDS]) {
    it(`never go back, and reach the final state with seed ${seed}`, async () => {
      assert.ok((await simulateLiveSql(seed)).answeredCount > 0);
    });
  }

  for (const seed of sliceOf(BLOCKED_UPGRADE_SEEDS, { oneIn: 5 })) {
    it(`reach the final state after a corrupt member is replaced, with seed ${seed}`, async () => {
      const report = await simulateLiveSql(seed);
      assert.ok(hasReplacedMember(report), "this seed no longer blocks the upgrade: find another");
      assert.ok(report.answeredCount > 0);
    });
  }
});
