/** Simulated clusters must stay correct, and serve again, after nodes have been short of memory. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { simulate } from "../../../src/tools/simulator/simulation.ts";
import { drain } from "../../kit/microtask_drain.ts";
import { IS_FULL_RUN, SEED } from "../../kit/slice.ts";

describe("A shortage of memory", () => {
  it("makes the leader transfer leadership", async () => {
    for (let seed = 1; seed <= 12; seed += 1) {
      const options = { seed, durationMs: 8_000, nodeCount: 3, clientCount: 1 };
      const { lastTerm } = await simulate({ ...options, kinds: ["memory_short"] }, { drain });
      const withoutFaults = await simulate({ ...options, kinds: [] }, { drain });
      if (lastTerm > withoutFaults.lastTerm) return;
    }
    assert.fail("no seed had a transfer");
  });

  for (let seed = SEED; seed < SEED + (IS_FULL_RUN ? 6 : 1); seed += 1) {
    it(`violates no property together with other faults, with seed ${seed}`, async () => {
      const kinds = ["memory_short", "memory_short", "kill", "partition", "disk_full"] as const;
      const { answeredCount } = await simulate({ seed, durationMs: 8_000, kinds }, { drain });
      assert.ok(answeredCount > 0);
    });
  }
});
