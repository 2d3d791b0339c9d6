/**
 * Checks health verdicts against the actual behavior of the simulated cluster.
 *
 * @module
 */
import { majority } from "../../../../src/core/consensus/quorum.ts";
import type { ActionCode } from "../../../../src/wire/messages/health_verdict.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import { isRunning } from "../../../../src/tools/simulator/disasters/disaster_fleet.ts";
import { type HealthContext, WRITE_MS_MAX } from "./health_context.ts";
import { DETECTION_MS } from "./lasting_faults.ts";
import {
  describeObservation,
  type Observation,
  type Observations,
  observe,
  observeCompletely,
} from "./observers.ts";

/** Maximum time that a node needs to reconnect to a peer after a fault ends. */
const RECONNECT_MS_MAX = 20_000;

const POLL_MS = 500;

const QUORUM_ACTIONS: readonly ActionCode[] = [
  "replace_member",
  "remove_member",
  "demote_member",
  "undrain",
];

/** A verdict's claim that the cluster can still commit writes after `victims` fail. */
export interface Claim {
  readonly victims: readonly string[];
  readonly by: Observation;
}

/** Returns a claim for each host and each pair whose failure some observer reports as tolerable. */
export function claimsOf(
  observations: readonly Observation[],
  { names, pairs }: { readonly names: readonly string[]; readonly pairs: readonly string[][] },
): Claim[] {
  return [...names.map((name) => [name]), ...pairs].flatMap((victims) => {
    const by = observations.find(({ verdict, safeToStop }) =>
      (verdict.failuresTolerated ?? 0) >= victims.length ||
      (victims.length === 1 && safeToStop.includes(victims[0]!))
    );
    return by === undefined ? [] : [{ victims, by }];
  });
}

export async function checkClaim(ctx: HealthContext, { victims, by }: Claim): Promise<void> {
  for (const machine of ctx.fleet.machines) {
    if (!victims.includes(machine.name)) continue;
    ctx.crash(machine, ctx.prng.fork(machine.name).pick(["kill", "power_loss"] as const));
  }
  if (await ctx.commitsWrite()) return checkNoRecoveryAdvice(observe(ctx));
  throw new PropertyViolation(
    "Tolerance",
    `no write commits within ${WRITE_MS_MAX} ms without ${victims.join(" and ")}, but ` +
      describeObservation(by),
  );
}

/** Checks that each verdict is consistent with itself, whatever its observer can reach. */
export function checkConsistency({ complete, partial, local }: Observations): void {
  for (const one of [complete, ...partial, ...local]) {
    const { status, failuresTolerated } = one.verdict;
    if (status === "healthy" && failuresTolerated !== one.voterCount - majority(one.voterCount)) {
      const message = `with ${one.voterCount} voters, ${describeObservation(one)}`;
      throw new PropertyViolation("Healthy means full tolerance", message);
    }
    if (status === "no_quorum" && actionsOf(one).some((code) => QUORUM_ACTIONS.includes(code))) {
      const message = `${describeObservation(one)}, actions [${actionsOf(one)}]`;
      throw new PropertyViolation("Advice without a quorum", message);
    }
    // No fault of this simulation makes a disk lose an acknowledged entry.
    if (one.verdict.findings.some(({ code }) => code === "member_rolled_back")) {
      throw new PropertyViolation("No false rollback", describeObservation(one));
    }
  }
}

export async function checkServingQuorum(
  ctx: HealthContext,
  observations: Observations,
): Promise<void> {
  // A starting node refuses connections now, but can complete a quorum a moment later.
  const isStarting = ctx.fleet.machines.some(({ isUp, node }) => isUp && node === null);
  if (isStarting || recoveryAdviser(observations) === undefined) return;
  if (await ctx.commitsWrite()) checkNoRecoveryAdvice(observations);
}

export async function checkFullTolerance(ctx: HealthContext): Promise<void> {
  const deadlineMs = ctx.fleet.nowMs + RECONNECT_MS_MAX;
  for (;;) {
    const { length } = ctx.fleet.configuration!.voters;
    const expected = length - majority(length);
    const observation = observeCompletely(ctx);
    const { status, failuresTolerated } = observation.verdict;
    if (ctx.isStable && status === "healthy" && failuresTolerated === expected) return;
    if (ctx.fleet.nowMs >= deadlineMs) {
      const message = `a settled cluster of ${length} voters tolerates ${expected}, but `;
      throw new PropertyViolation("Full tolerance", message + describeObservation(observation));
    }
    await ctx.runFor(POLL_MS);
  }
}

/**
 * Crashes hosts until no configuration has a quorum. The verdict must then recommend starting the
 * nodes before it recommends disaster recovery. Returns false if no member is left to report.
 */
export async function checkLostMajority(ctx: HealthContext): Promise<boolean> {
  const { fleet, prng } = ctx;
  const held = [fleet.configuration, ...fleet.machines.map(({ watch }) => watch?.configuration)];
  const voterSets = held.flatMap((one) => one ? [one.voters, one.votersOld] : []);
  for (const machine of prng.shuffle([...fleet.machines])) {
    const isInQuorum = voterSets.some((voters) => {
      const up = ctx.machinesOf(voters).filter(({ isUp }) => isUp);
      return up.includes(machine) && up.length >= majority(voters.length);
    });
    if (isInQuorum) ctx.crash(machine, prng.pick(["kill", "power_loss"] as const));
  }
  await ctx.runFor(DETECTION_MS);
  const hasSurvivor = fleet.machines.some((one) =>
    isRunning(one) && (one.node?.status().configurationIndex ?? 0) > 0
  );
  if (!hasSurvivor) return false;
  const observation = observeCompletely(ctx);
  const actions = actionsOf(observation);
  const isConditional = actions.slice(0, actions.indexOf("recover_cluster")).includes("start_node");
  if (actions.includes("recover_cluster") && isConditional) return true;
  throw new PropertyViolation(
    "Recovery advice",
    `a majority is destroyed, but ${describeObservation(observation)}, actions [${actions}]`,
  );
}

function checkNoRecoveryAdvice(observations: Observations): void {
  const adviser = recoveryAdviser(observations);
  if (adviser === undefined) return;
  const message = `a quorum is serving, but ${describeObservation(adviser)} and advises recovery`;
  throw new PropertyViolation("Recovery advice", message);
}

function recoveryAdviser({ complete, partial, local }: Observations): Observation | undefined {
  return [complete, ...partial, ...local].find((one) => actionsOf(one).includes("recover_cluster"));
}

function actionsOf({ verdict }: Observation): ActionCode[] {
  return verdict.findings.flatMap(({ actions }) => actions.map(({ code }) => code));
}
