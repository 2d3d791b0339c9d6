/**
 * Runs one seed of the disaster simulation. It installs a cluster with randomly chosen flags and
 * injects one to four disasters, optionally combined with ordinary faults.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import { FleetFaults } from "../fleet/fleet_faults.ts";
import { type SimulationHooks, SimulationStopped } from "../simulation_report.ts";
import { ArchiveLosses } from "./archive_losses.ts";
import { type ClusterHistory, DisasterFleet } from "./disaster_fleet.ts";
import { drawDisasterPlan, REPLACE_AFTER_MS, startCommandFor } from "./disaster_plan.ts";
import { DisasterRules } from "./disaster_rules.ts";
import { type Disaster, disasters, finalDisaster, keyDisasters } from "./disaster_table.ts";
import { type DisasterContext, DisasterSite, NAME_LATE_MS_MAX } from "./site.ts";
import { type FleetOutcome, fleetOutcome } from "../fleet/fleet_outcome.ts";

const FINAL_CHANCE = 0.5;

const archiveLosses: Disaster = {
  name: "archive_restored",
  appliesTo: ({ hasArchive }) => hasArchive === true,
  inject: (site) => new ArchiveLosses(site).run(),
};

/** Runs the disaster scenario of one seed. Returns null if the simulation was stopped early. */
export async function runDisasters(
  seed: number,
  hooks: Pick<SimulationHooks, "drain" | "breathe"> = {},
): Promise<FleetOutcome | null> {
  const plan = drawDisasterPlan(seed);
  const command = startCommandFor(plan, { at: 0, addresses: [] });
  const fleet = new DisasterFleet({ ...hooks, seed, command, dnsDelayMsMax: NAME_LATE_MS_MAX });
  const rules = new DisasterRules(fleet);
  const faults = new FleetFaults(fleet, {
    voters: plan.voters,
    gapMsMax: 10_000,
    lastsMsMax: 2 * REPLACE_AFTER_MS,
    onExit: (machine) => rules.onExit(machine),
  });
  faults.isCalm = true;
  let violation: string | null = null;
  try {
    await runScenario({ plan, fleet, rules, faults, prng: fleet.world.prng.fork("steps") });
  } catch (error) {
    if (error instanceof SimulationStopped) return null;
    violation = errorMessage(error);
  }
  return fleetOutcome(fleet, {
    seed,
    violation,
    modeFlags: ["--disasters"],
    planText: `formation: ${plan.formation}; ${plan.voters} voting servers; ` +
      `machines: ${plan.roles.join(", ")}; backups: ${plan.restore ?? "none"}` +
      (plan.hasKey ? ", encrypted" : ""),
    operations: fleet.histories.reduce((sum, { expectedKeys }) => sum + expectedKeys.size, 0),
    faults: faults.counts,
  });
}

async function runScenario(context: DisasterContext): Promise<void> {
  const { plan, prng } = context;
  const site = new DisasterSite(context);
  const fitting = disasters.filter(({ appliesTo }) => appliesTo(plan));
  let history: ClusterHistory | null = await site.bootstrapCluster();
  if (archiveLosses.appliesTo(plan)) {
    history = await runDisaster(site, { history, choices: [archiveLosses] });
  }
  if (plan.hasKey && history !== null) {
    const choices = keyDisasters.filter(({ appliesTo }) => appliesTo(plan));
    history = await runDisaster(site, { history, choices });
  }
  for (let left = prng.range(1, 2); left > 0 && history !== null; left -= 1) {
    history = await runDisaster(site, { history, choices: fitting });
  }
  if (history === null || !finalDisaster.appliesTo(plan) || !prng.chance(FINAL_CHANCE)) return;
  await runDisaster(site, { history, choices: [finalDisaster] });
}

/** Writes to a healthy cluster, and then injects a random disaster from `choices`. */
async function runDisaster(
  site: DisasterSite,
  { history, choices }: { readonly history: ClusterHistory; readonly choices: readonly Disaster[] },
): Promise<ClusterHistory | null> {
  const { plan, fleet, faults, prng } = site.context;
  await site.writeKey(history);
  await fleet.runFor(prng.range(0, 8_000));
  await site.writeKey(history);
  const { name, inject } = prng.pick(choices);
  faults.countFault(name);
  fleet.timeline.add(`disaster: ${name}`);
  faults.isCalm = !plan.hasFaults;
  return await inject(site, history);
}
