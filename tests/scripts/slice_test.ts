/** Rounds and shards must neither lose a seed nor repeat one. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import process from "node:process";
import { describe, it } from "node:test";

/** tests/kit/slice.ts reads its variables when it is loaded, so each selection needs a process. */
function seedsWith(env: Record<string, string>, seeds = "seedsOf({ whole: 5, slice: 2 })") {
  const module = JSON.stringify(new URL("../kit/slice.ts", import.meta.url).href);
  const program = `import { SEED, seedsOf } from ${module};
    console.log(JSON.stringify(${seeds}));`;
  return JSON.parse(execFileSync(process.execPath, ["-e", program], { env, encoding: "utf8" }));
}

describe("seedsOf", () => {
  it("returns different seeds for different values of TEST_SLICE or TEST_ROUND", () => {
    assert.deepEqual(seedsWith({ TEST_SLICE: "3" }), [7, 8]);
    assert.deepEqual(seedsWith({}), [1, 2, 3, 4, 5]);
    assert.deepEqual(seedsWith({ TEST_ROUND: "1" }), [6, 7, 8, 9, 10]);
  });

  it("returns the lower count of a round, unless TEST_LONG is set", () => {
    const seeds = "seedsOf({ whole: 5, round: 2, slice: 1 })";
    assert.deepEqual(seedsWith({ TEST_ROUND: "1" }, seeds), [3, 4]);
    assert.deepEqual(seedsWith({ TEST_ROUND: "1", TEST_LONG: "1" }, seeds), [6, 7, 8, 9, 10]);
  });

  it("gives each seed to exactly one shard", () => {
    const shards = ["0/2", "1/2"].map((TEST_SHARD) => seedsWith({ TEST_ROUND: "1", TEST_SHARD }));
    assert.deepEqual(shards, [[6, 8, 10], [7, 9]]);
  });
});

describe("the SEED constant", () => {
  it("is derived from TEST_SLICE or TEST_ROUND", () => {
    assert.equal(seedsWith({ TEST_SLICE: "3" }, "SEED"), 4);
    assert.equal(seedsWith({ TEST_ROUND: "2" }, "SEED"), 3);
  });
});
