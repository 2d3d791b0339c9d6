import assert from "node:assert/strict";
import { it } from "node:test";
import { PastHashes } from "../../../src/stores/typed/state/past_hashes.ts";

it("keeps the recent write hashes, and those around a change of the term", () => {
  const hashes = new PastHashes();
  for (let index = 2; index <= 400_000; index += 2) {
    hashes.add(index, index < 200_000 ? 1 : 2, index);
  }
  for (const index of [2, 170_000, 200_000, 370_000, 400_000]) {
    assert.deepEqual([hashes.at(index), hashes.at(index + 1)], [index, index]);
  }
  for (const index of [1, 100_000, 300_000]) assert.equal(hashes.at(index), undefined);
});
