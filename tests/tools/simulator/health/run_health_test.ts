/** The health verdict in simulated clusters. A failing seed prints its timeline. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { describeCoverage, runHealth } from "./run_health.ts";
import { drain } from "../../../kit/microtask_drain.ts";
import { HEALTH_SEEDS, seedsOf } from "../../../kit/slice.ts";

describe("runHealth", () => {
  for (const seed of seedsOf(HEALTH_SEEDS)) {
    it(`confirms that the health verdict is accurate in seed ${seed}`, async () => {
      const { result, lines } = await runHealth(seed, { drain });
      const replay = `replay: bun scripts/simulation/simulate.ts ${result.replay?.join(" ")}`;
      assert.ok(result.isOk, [replay, ...lines].join("\n"));
    });
  }
});

describe("describeCoverage", () => {
  it("adds up the coverage counts of all seeds, and prints one line per group", () => {
    const seeds = [{ "b: y": 1, "a: x": 2 }, { "b: y": 3, "b: x": 1 }];
    assert.deepEqual(describeCoverage(seeds), ["a: x (2)", "b: x (1), y (4)"]);
  });
});
