/**
 * What one seed of the simulator of bare cores is like: the seed decides it, as simulation_plan.ts
 * does for whole clusters.
 *
 * @module
 */
import { Prng } from "../../src/tools/simulator/prng.ts";
import type { CoreRunOptions } from "./core_run.ts";

/** How many random steps a seed takes. */
const STEPS = 1500;

/** And one with a witness, where some of them let time pass. */
const WITNESS_STEPS = 600;

/** What may be given in place of what the seed draws. */
export type CorePlanOverrides = Partial<Omit<CoreRunOptions, "seed">>;

/** The settings of a seed. */
export function drawCorePlan(
  seed: number | string,
  overrides: CorePlanOverrides = {},
): CoreRunOptions {
  if (overrides.witness === true) return { ...drawWitnessPlan(seed), ...overrides };
  const prng = new Prng(seed).fork("core plan");
  return {
    seed,
    nodes: prng.pick([3, 3, 4, 5, 5]),
    steps: STEPS,
    network: prng.pick(["connections", "datagrams"] as const),
    members: prng.chance(0.3),
    replacements: prng.chance(0.3),
    snapshots: prng.chance(0.5),
    ...overrides,
  };
}

/** Two or four servers and a witness; or three, which become two and a witness, and back. */
function drawWitnessPlan(seed: number | string): CoreRunOptions {
  const prng = new Prng(seed).fork("witness plan");
  const nodes = prng.pick([2, 2, 3, 4, 4]);
  return {
    seed,
    nodes,
    steps: WITNESS_STEPS,
    network: prng.pick(["connections", "datagrams"] as const),
    members: prng.chance(0.25) || nodes === 3,
    replacements: prng.chance(0.3),
    snapshots: prng.chance(0.5),
  };
}
