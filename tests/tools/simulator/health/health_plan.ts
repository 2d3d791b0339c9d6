/**
 * Chooses the cluster layout for one seed of the health simulation.
 *
 * @module
 */
import type {
  DisasterPlan,
  Role,
} from "../../../../src/tools/simulator/disasters/disaster_plan.ts";
import { Prng } from "../../../../src/tools/simulator/prng.ts";

/** Backups are always disabled. */
export interface HealthPlan extends DisasterPlan {
  readonly kind: "plain" | "witness" | "autopilot";
}

export function drawHealthPlan(seed: number): HealthPlan {
  const prng = new Prng(seed).fork("health");
  const kind = (["plain", "witness", "autopilot"] as const)[seed % 3]!;
  const sizes = { plain: [2, 2, 3, 3, 3, 4, 5], witness: [2, 2, 2, 4], autopilot: [3, 3, 3, 3, 5] };
  const voters = prng.pick(sizes[kind]);
  const spares = kind === "autopilot" ? prng.pick([0, 1, 1]) : 0;
  const roles: Role[] = Array.from({ length: voters + spares }, () => "server");
  if (kind === "witness") roles.push("witness");
  if (kind === "plain" && voters <= 3 && prng.chance(0.4)) roles.push("learner");
  const formation = kind === "autopilot" ? "name" : "peers";
  return { kind, formation, voters, roles, restore: null, hasRetention: false, hasFaults: false };
}
