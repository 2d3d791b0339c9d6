import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { seedsOf, sliceOf, SQL_WITH_KEYS_SEEDS } from "../../../kit/slice.ts";
import { hasReplacedMember } from "./format_upgrade.ts";
import { simulateSqlWithKeys } from "./simulate_sql_with_keys.ts";

/** In these seeds, a member with corrupt data blocks the upgrade of the format. */
const BLOCKED_UPGRADE_SEEDS = [5061, 5070, 5133];

function lagByOneSave(keys: KeyValueStore): void {
  const take = keys.takeSnapshot.bind(keys);
  let previous: Uint8Array[] | undefined;
  keys.takeSnapshot = function* () {
    const current = [...{ [Symbol.iterator]: take }];
    const chunks = previous ?? current;
    previous = current;
    for (const chunk of chunks) yield chunk.slice();
  };
}

describe("keys beside SQL in a simulated cluster", () => {
  for (const seed of seedsOf(SQL_WITH_KEYS_SEEDS)) {
    it(`pass the checkers of both stores with seed ${seed}`, async () => {
      assert.ok((await simulateSqlWithKeys(seed)).answeredCount > 0);
    });
  }

  for (const seed of sliceOf(BLOCKED_UPGRADE_SEEDS, { oneIn: 3 })) {
    it(`become available after a corrupt member is replaced, with seed ${seed}`, async () => {
      const report = await simulateSqlWithKeys(seed);
      assert.ok(hasReplacedMember(report), "this seed no longer blocks the upgrade: find another");
      assert.ok(report.answeredCount > 0);
    });
  }

  it("fail if the keys are saved at another index than the pages", async () => {
    await assert.rejects(async () => {
      for (let seed = 1; seed <= 10; seed += 1) await simulateSqlWithKeys(seed, lagByOneSave);
    }, /Saved state|State comparison/);
  });
});
