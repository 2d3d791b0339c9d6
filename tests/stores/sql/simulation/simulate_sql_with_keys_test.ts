import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { KeyValueStore } from "../../../../src/stores/key_value/key_value_store.ts";
import { sliceOf } from "../../../kit/slice.ts";
import { simulateSqlWithKeys } from "./simulate_sql_with_keys.ts";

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
  for (const seed of sliceOf(Array.from({ length: 40 }, (_, at) => at + 1), { oneIn: 20 })) {
    it(`pass the checkers of both stores with seed ${seed}`, async () => {
      assert.ok((await simulateSqlWithKeys(seed)).answeredCount > 0);
    });
  }

  it("fail if the keys are saved at another index than the pages", async () => {
    await assert.rejects(async () => {
      for (let seed = 1; seed <= 10; seed += 1) await simulateSqlWithKeys(seed, lagByOneSave);
    }, /Saved state|State comparison/);
  });
});
