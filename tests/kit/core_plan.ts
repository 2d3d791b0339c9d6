/**
 * Derives the settings of a core simulation from its seed, as simulation_plan.ts does for clusters.
 */
import { Prng } from "../../src/tools/simulator/prng.ts";
import type { CoreRunOptions } from "./core_run.ts";

const STEPS = 1500;

/** Fewer steps with a witness, because some steps run many ticks. */
const WITNESS_STEPS = 600;

export type CorePlanOverrides = Partial<Omit<CoreRunOptions, "seed">>;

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

/** A witness with two or four servers, or with three servers and membership changes. */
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
