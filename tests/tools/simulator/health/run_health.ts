/**
 * Runs one seed of the health simulation, which checks that the health verdict is accurate.
 *
 * The first run computes the verdict at one instant. For each failure that the verdict claims is
 * tolerable, the seed is replayed to that instant and the failure is injected.
 */
import { assert } from "../../../../src/base/assert.ts";
import type { SimulationHooks } from "../../../../src/tools/simulator/simulation_report.ts";
import { HealthContext } from "./health_context.ts";
import { type LastingFault, lastingFaults } from "./lasting_faults.ts";
import { moments } from "./moments.ts";
import { describeObservation, type Observation, type Observations, observe } from "./observers.ts";
import {
  checkClaim,
  checkConsistency,
  checkFullTolerance,
  checkLostMajority,
  checkServingQuorum,
  type Claim,
  claimsOf,
} from "./verdict_rules.ts";
import {
  type FleetOutcome,
  fleetOutcome,
} from "../../../../src/tools/simulator/fleet/fleet_outcome.ts";

/** Maximum time until the leader sees the connections of a killed process close. */
const CLOSE_MS_MAX = 500;

export interface HealthOutcome extends FleetOutcome {
  /** Each key has the form "group: item". */
  readonly coverage: Readonly<Record<string, number>>;
}

interface Instant {
  readonly moment: string;
  readonly faults: readonly LastingFault[];
  readonly repairs: readonly ((() => void) | null)[];
}

export async function runHealth(
  seed: number,
  hooks: Pick<SimulationHooks, "drain"> = {},
): Promise<HealthOutcome> {
  const first = new HealthContext(seed, hooks);
  const contexts = [first];
  const coverage: Record<string, number> = {};
  const faults: Record<string, number> = {};
  const count = (key: string): void => void (coverage[key] = (coverage[key] ?? 0) + 1);
  let violation: string | null = null;
  try {
    const instant = await reachInstant(first);
    for (const { name } of instant.faults) faults[name] = (faults[name] ?? 0) + 1;
    const traceHash = first.fleet.world.trace.digest();
    const observations = observe(first);
    first.note(describeObservation(observations.complete));
    for (const key of coverageOf(first, { instant, observations })) count(key);
    const claims = drawClaims(first, { instant, observations });
    checkConsistency(observations);
    await checkServingQuorum(first, observations);
    if (await repair(first, instant)) count("checks: full tolerance after repair");
    if (await checkLostMajority(first)) count("checks: majority destroyed");
    for (const claim of claims) {
      const replay = new HealthContext(seed, hooks);
      contexts.push(replay);
      await reachInstant(replay);
      assert(
        replay.fleet.world.trace.digest() === traceHash,
        "the replay has a different trace hash",
      );
      count(`replays: ${claim.victims.length} destroyed`);
      await checkClaim(replay, claim);
    }
  } catch (error) {
    violation = error instanceof Error ? error.message : String(error);
  }
  const { plan, fleet } = contexts.at(-1)!;
  const total = (of: (ctx: HealthContext) => number): number =>
    contexts.reduce((sum, ctx) => sum + of(ctx), 0);
  const outcome = fleetOutcome(fleet, {
    seed,
    violation,
    modeFlags: ["--health"],
    planText: `${plan.kind} cluster; ${plan.voters} voting servers; ` +
      `machines: ${plan.roles.join(", ")}`,
    operations: total(({ writer }) => writer?.acknowledgedCount ?? 0),
    faults,
    measurements: {
      virtualMs: Math.round(total(({ fleet }) => fleet.nowMs)),
      events: total(({ fleet }) => fleet.world.scheduler.eventCount),
    },
  });
  return { ...outcome, coverage };
}

export function describeCoverage(coverages: readonly HealthOutcome["coverage"][]): string[] {
  const groups = new Map<string, string[]>();
  const keys = [...new Set(coverages.flatMap(Object.keys))].sort((a, b) => a < b ? -1 : 1);
  for (const key of keys) {
    const [group = "", item] = key.split(": ");
    const sum = coverages.reduce((before, one) => before + (one[key] ?? 0), 0);
    groups.set(group, [...groups.get(group) ?? [], `${item} (${sum})`]);
  }
  return [...groups].map(([group, items]) => `${group}: ${items.join(", ")}`);
}

async function reachInstant(ctx: HealthContext): Promise<Instant> {
  const { plan, prng } = ctx;
  await ctx.install();
  await checkFullTolerance(ctx);
  const faults: LastingFault[] = [];
  const repairs: Instant["repairs"][number][] = [];
  const faultCount = prng.pick(plan.voters > 3 ? [0, 1, 1, 2] : [0, 0, 1, 1, 1, 2]);
  while (faults.length < faultCount) {
    const fault = prng.pick(lastingFaults.filter(({ fits }) => fits(ctx)));
    faults.push(fault);
    repairs.push(await fault.begin(ctx));
  }
  if (ctx.servers.length === 0) return { moment: "no_server", faults, repairs };
  const moment = prng.pick(moments.filter(({ fits }) => fits(plan)));
  ctx.note(`moment: ${moment.name}`);
  await moment.reach(ctx);
  const delayMs = prng.range(0, prng.pick([0, 3, 30, 300, 3_000]));
  if (delayMs > 0) await ctx.runFor(delayMs);
  ctx.note("the verdict is taken");
  return { moment: moment.name, faults, repairs };
}

interface Observed {
  readonly instant: Instant;
  readonly observations: Observations;
}

/** Includes the leader's own verdict only if the leader's status can show all active faults. */
function drawClaims(ctx: HealthContext, { instant, observations }: Observed): Claim[] {
  const { complete, partial, atLeader } = observations;
  const { fleet, leader, prng } = ctx;
  const isLeaderInformed = fleet.nowMs >= ctx.crashedAtMs + CLOSE_MS_MAX &&
    !instant.faults.some(({ isHiddenFromLeader }) => isHiddenFromLeader);
  const claimants: Observation[] = [complete, ...partial];
  if (atLeader !== undefined && isLeaderInformed) claimants.push(atLeader);
  const followers = prng.shuffle(ctx.voters.filter((one) => one !== leader));
  const pairs = [[leader, followers[0]], followers.slice(1, 3)]
    .map((pair) => pair.flatMap((one) => one?.name ?? []))
    .filter(({ length }) => length === 2);
  return claimsOf(claimants, { names: fleet.machines.map(({ name }) => name), pairs });
}

/** Undoes all faults and checks for full fault tolerance. Returns false if the check is skipped. */
async function repair(ctx: HealthContext, { repairs }: Instant): Promise<boolean> {
  if (repairs.includes(null) || ctx.prng.chance(0.5)) return false;
  ctx.note("all faults end");
  for (const undo of repairs) undo!();
  for (const machine of ctx.fleet.machines) if (!machine.isUp) machine.start();
  await ctx.untilStable();
  await checkFullTolerance(ctx);
  return true;
}

function coverageOf(ctx: HealthContext, { instant, observations }: Observed): string[] {
  const { status, failuresTolerated } = observations.complete.verdict;
  const leader = ctx.leader?.node?.status();
  const change = leader?.joint ? "joint" : leader?.outgoingVoters ? "final entry pending" : "none";
  return [
    `clusters: ${ctx.plan.kind}`,
    `moments: ${instant.moment}`,
    `membership change: ${change}`,
    `verdicts: ${status}`,
    `failures tolerated: ${failuresTolerated ?? "unknown"}`,
  ];
}
