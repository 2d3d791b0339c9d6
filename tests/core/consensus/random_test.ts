/**
 * Runs seeded random simulations of clusters of cores. They include lost, duplicated and reordered
 * messages, late and lost syncs, crashes between any two effects, and membership changes. Safety is
 * checked after every step. At the end, the faults stop and the cluster must recover.
 *
 * Set CORE_SEED to one seed or to a range FIRST-LAST to run only those seeds.
 */
import assert from "node:assert/strict";
import process from "node:process";
import { describe, it } from "node:test";
import { drawCorePlan } from "../../kit/core_plan.ts";
import { runCores } from "../../kit/core_run.ts";
import { CORE_SEEDS, type Runs, seedsOf, WITNESS_CORE_SEEDS } from "../../kit/slice.ts";

function seedsFor(runs: Runs): number[] {
  const [first, last = first] = process.env["CORE_SEED"]?.split("-").map(Number) ?? [];
  if (first === undefined || last === undefined) return seedsOf(runs);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

describe("consensus", () => {
  it("stays safe and recovers under random faults", () => {
    const seeds = seedsFor(CORE_SEEDS);
    const reports = seeds.map((seed) => runCores(drawCorePlan(seed)));
    if (seeds.length === 1) return console.log(reports[0]);
    // Check that the runs exercised every kind of event.
    for (const what of Object.keys(reports[0]!) as (keyof (typeof reports)[number])[]) {
      const sum = reports.reduce((total, report) => total + report[what]!, 0);
      assert.ok(sum >= seeds.length / 5, `${what}: ${sum} in ${seeds.length} runs`);
    }
  });

  it("ends a read whose round began before the removal of the other voters", () => {
    assert.ok(runCores(drawCorePlan(34200392)).readsServed > 0);
  });

  it("keeps a removed node whose crash restores a configuration that lists it", () => {
    assert.ok(runCores(drawCorePlan(731686)).readsServed > 0);
  });

  it("stays safe with spares and with members that suspend their votes", () => {
    for (const seed of seedsFor({ whole: 1_000, slice: 10 })) {
      runCores({ ...drawCorePlan(seed), members: true, spares: true });
    }
  });

  it("with a witness, loses no data and keeps accepting writes if a disk is destroyed", () => {
    const seeds = seedsFor(WITNESS_CORE_SEEDS);
    const reports = seeds.map((seed) => runCores(drawCorePlan(seed, { witness: true })));
    if (seeds.length === 1) return console.log(reports[0]);
    const moments = ["called", "rested", "promoted", "full", "led"] as const;
    for (const what of [...moments, "destroyedAtOnce", "destroyedLater"] as const) {
      assert.ok(reports.some((report) => report[what]! > 0), `${what}: in none of the runs`);
    }
  });
});
