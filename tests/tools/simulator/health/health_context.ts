/**
 * The cluster of one health simulation run, and the ground truth about it. This module never uses
 * the health verdict, which is under test. Crashed nodes are not restarted automatically.
 */
import { allMembers } from "../../../../src/core/consensus/quorum.ts";
import type { Member } from "../../../../src/base/types.ts";
import { PropertyViolation } from "../../../../src/tools/simulator/checkers/raft_properties.ts";
import { isRunning } from "../../../../src/tools/simulator/disasters/disaster_fleet.ts";
import {
  type Role,
  startCommandFor,
} from "../../../../src/tools/simulator/disasters/disaster_plan.ts";
import {
  addressOn,
  type FleetMachine,
} from "../../../../src/tools/simulator/fleet/fleet_machine.ts";
import { hostName, SimulatedFleet } from "../../../../src/tools/simulator/fleet/simulated_fleet.ts";
import type { Prng } from "../../../../src/tools/simulator/prng.ts";
import type { SimulationHooks } from "../../../../src/tools/simulator/simulation_report.ts";
import type { CrashKind } from "../../../../src/tools/simulator/world/simulated_process.ts";
import { drawHealthPlan, type HealthPlan } from "./health_plan.ts";
import { SteadyWriter } from "./steady_writer.ts";

/** 30 election timeouts, because a surviving node can have a slow disk. */
export const WRITE_MS_MAX = 45_000;

const SETTLE_MS_MAX = 120_000;

export class HealthContext {
  readonly plan: HealthPlan;
  readonly fleet: SimulatedFleet;
  readonly prng: Prng;
  /** The hosts on the smaller side of each partition. */
  readonly partitions: (readonly string[])[] = [];
  crashedAtMs = -Infinity;
  writer: SteadyWriter | null = null;

  constructor(seed: number, { drain }: Pick<SimulationHooks, "drain">) {
    this.plan = drawHealthPlan(seed);
    const command = startCommandFor(this.plan, { at: 0, addresses: [] });
    this.fleet = new SimulatedFleet({ drain, seed, command, dnsDelayMsMax: 100 });
    this.prng = this.fleet.world.prng.fork("steps");
  }

  get leader(): FleetMachine | undefined {
    return this.fleet.machines.filter((one) => isRunning(one) && one.node?.isLeader === true)
      .sort((a, b) => b.watch!.leadingTerm - a.watch!.leadingTerm)[0];
  }

  get voters(): FleetMachine[] {
    return this.machinesOf(this.fleet.configuration?.voters ?? []).filter(isRunning);
  }

  get servers(): FleetMachine[] {
    return this.voters.filter(({ identity }) => identity?.isWitness !== true);
  }

  /** Includes the hosts that are down. */
  machinesOf(members: readonly Member[]): FleetMachine[] {
    return this.fleet.machines.filter(({ identity }) =>
      members.some(({ id }) => id === identity?.nodeId)
    );
  }

  async install(): Promise<void> {
    const { plan, fleet } = this;
    for (const role of plan.roles) this.add(role, plan.formation);
    const votes = plan.voters + (plan.kind === "witness" ? 1 : 0);
    await this.#require(() => fleet.configuration?.voters.length === votes, "the cluster forms");
    await this.#require(
      () => fleet.machines.every((one) => one.hasLeader),
      "all nodes have joined",
    );
    this.writer = new SteadyWriter(fleet);
    await this.untilStable();
  }

  /** Starts a new host with an empty disk. By default its node joins the existing cluster. */
  add(role: Role, formation: HealthPlan["formation"] = "bootstrap"): FleetMachine {
    const { plan, fleet } = this;
    const at = fleet.machines.length;
    const addresses = plan.roles.map((_, index) => addressOn(hostName(index + 1)));
    const layout: HealthPlan = {
      ...plan,
      formation: plan.kind === "autopilot" ? plan.formation : formation,
      roles: [...plan.roles.slice(0, at), role],
    };
    const machine = fleet.add({ command: startCommandFor(layout, { at, addresses }) });
    machine.start();
    return machine;
  }

  async untilStable(): Promise<void> {
    await this.#require(() => this.isStable, "the cluster is stable");
  }

  get isStable(): boolean {
    const { committedConfiguration } = this.fleet.rules;
    if (committedConfiguration === null) return false;
    const { configuration, index } = committedConfiguration;
    const members = allMembers(configuration);
    const machines = this.machinesOf(members);
    return configuration.votersOld.length === 0 && configuration.promotions.length === 0 &&
      machines.length === members.length &&
      machines.every(({ hasLeader, watch }) => hasLeader && watch!.configurationIndex >= index);
  }

  crash(machine: FleetMachine, kind: CrashKind): void {
    this.note(`${machine.name} goes down: ${kind}`);
    this.crashedAtMs = this.fleet.nowMs;
    machine.crash(kind);
  }

  /** Resolves with true if a write that is sent after this call is acknowledged in time. */
  commitsWrite(): Promise<boolean> {
    const fromMs = this.fleet.nowMs;
    return this.waitFor(() => this.writer!.lastSentAtMs > fromMs, WRITE_MS_MAX);
  }

  /** Runs the simulation until `holds` returns true. Returns false on timeout. */
  async waitFor(holds: () => boolean, limitMs: number): Promise<boolean> {
    const { world, defects, nowMs } = this.fleet;
    if (holds()) return true;
    const until = (): boolean => defects.length > 0 || holds();
    const end = await world.scheduler.run({ untilMs: nowMs + limitMs, until });
    if (defects.length > 0) throw defects[0];
    return end === "until";
  }

  async runFor(durationMs: number): Promise<void> {
    await this.waitFor(() => false, durationMs);
  }

  note(text: string): void {
    this.fleet.timeline.add(text);
  }

  async #require(holds: () => boolean, what: string): Promise<void> {
    if (await this.waitFor(holds, SETTLE_MS_MAX)) return;
    const message = `timed out after ${SETTLE_MS_MAX} ms waiting until ${what}`;
    throw new PropertyViolation("Liveness", message);
  }
}
