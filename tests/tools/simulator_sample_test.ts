/**
 * A few seeds of the simulations whose full tests are too slow for `npm test`. Deployments and
 * state machine releases run only in the extended tier.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { drawDisasterPlan } from "../../src/tools/simulator/disasters/disaster_plan.ts";
import { runDisasters } from "../../src/tools/simulator/disasters/run_disasters.ts";
import { simulate } from "../../src/tools/simulator/simulation.ts";
import { drawCorePlan } from "../kit/core_plan.ts";
import { runCores } from "../kit/core_run.ts";
import { drain } from "../kit/microtask_drain.ts";
import { CLUSTER_MS, seedsOf } from "../kit/slice.ts";

/** About one disaster seed in six loses all disks and restores a backup. */
const RESTORE_SEEDS_MAX = 200;

/** The search starts at a seed that is known to do so, because each attempt takes seconds. */
const RESTORE_SEED = 110;

describe("simulator sample", () => {
  for (const witness of [false, true]) {
    const kind = witness ? "with a witness" : "without a witness";

    for (const seed of seedsOf({ whole: 2, slice: 2 })) {
      it(`a cluster ${kind} satisfies every checked property in seed ${seed}`, async () => {
        const report = await simulate({ seed, witness, durationMs: CLUSTER_MS }, { drain });
        assert.equal(report.undecidedKeys, 0);
        assert.ok(report.operationCount > 0);
      });
    }

    it(`consensus cores that run without the rest of the node, ${kind}, satisfy every checked property`, () => {
      const reports = seedsOf({ whole: 10, slice: 10 })
        .map((seed) => runCores(drawCorePlan(seed, { witness })));
      assert.ok(reports.some(({ committed }) => committed! > 0));
    });
  }

  it("a cluster that loses all disks restores its backup", async () => {
    for (let seed = RESTORE_SEED; seed < RESTORE_SEED + RESTORE_SEEDS_MAX; seed += 1) {
      if (!drawDisasterPlan(seed).restore?.startsWith("--restore")) continue;
      const { result, lines } = (await runDisasters(seed, { drain }))!;
      const replay = `replay: raft simulate ${result.replay?.join(" ")}`;
      assert.ok(result.isOk, [replay, ...lines].join("\n"));
      if ("all_disks_lost" in result.faults) return;
    }
    assert.fail(`None of ${RESTORE_SEEDS_MAX} seeds lost all disks`);
  });
});
