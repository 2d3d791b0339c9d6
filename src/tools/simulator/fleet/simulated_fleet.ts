/**
 * A fleet of simulated hosts that can be added and removed during a run. By default all hosts start
 * with the same options and discover each other through DNS.
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { Configuration, Member } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import { FleetRules } from "../checkers/fleet_rules.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { SafetyCheckers } from "../checkers/safety_checkers.ts";
import { Timeline } from "../cluster/timeline.ts";
import { type SimulationHooks, SimulationStopped } from "../simulation_report.ts";
import { SimulatedCrashError } from "../world/simulated_process.ts";
import { SimulatedWorld } from "../world/simulated_runtime.ts";
import {
  type ClusterCheckers,
  FLEET_DATA_PATH,
  type FleetCommand,
  FleetMachine,
} from "./fleet_machine.ts";
import { SimulatedDns } from "./simulated_dns.ts";

const POLL_MS = 100;

const POLLS_PER_YIELD = 50;

const WAIT_MS_MAX = 120_000;

/** The default is too low for a fleet, in which promise chains of 231 hops were measured. */
const QUIET_HOPS = 1_024;

export interface FleetOptions extends Pick<SimulationHooks, "drain" | "breathe"> {
  readonly seed: number | string;
  readonly command: FleetCommand;
  /** Maximum delay before a host sees a DNS change. */
  readonly dnsDelayMsMax: number;
}

export function hostName(number: number): string {
  return `host-${number}`;
}

export class SimulatedFleet {
  readonly world: SimulatedWorld;
  readonly timeline: Timeline;
  readonly name: SimulatedDns;
  readonly checkers: SafetyCheckers = new SafetyCheckers();
  readonly rules: FleetRules = new FleetRules();
  /** Includes the hosts that are down. */
  machines: FleetMachine[] = [];
  readonly defects: unknown[] = [];
  readonly onError = (error: unknown): void => {
    if (!(error instanceof SimulatedCrashError)) this.defects.push(error);
  };
  readonly #options: FleetOptions;
  #machineCount = 0;
  #hostCount = 0;
  #pollCount = 0;

  constructor(options: FleetOptions) {
    const { seed, drain, dnsDelayMsMax } = options;
    this.#options = options;
    this.world = new SimulatedWorld({ seed, drain, quietHops: QUIET_HOPS, onError: this.onError });
    this.timeline = new Timeline(() => this.nowMs);
    this.name = new SimulatedDns(this.world, dnsDelayMsMax);
  }

  get nowMs(): number {
    return this.world.scheduler.nowMs;
  }

  /** The committed configuration, or null before the cluster is bootstrapped. */
  get configuration(): Configuration | null {
    return this.rules.committedConfiguration?.configuration ?? null;
  }

  newHostName(): string {
    return hostName(this.#hostCount += 1);
  }

  /** Creates a host with an empty disk, but does not start it. */
  add(
    { host = this.newHostName(), command = this.#options.command, dns = this.name }: Partial<
      Pick<FleetMachine, "host" | "command" | "dns">
    > = {},
  ): FleetMachine {
    const machine = this.world.addMachine(`machine-${this.#machineCount += 1}`);
    const resolver = dns.addResolver();
    const added = new FleetMachine(this, { machine, resolver, host, command, dns });
    this.register(added);
    return added;
  }

  register(machine: FleetMachine): void {
    this.machines = [...this.machines, machine];
    machine.dns.setListed(machine.address, true);
  }

  retire(machine: FleetMachine): void {
    this.timeline.add(`${machine.name} is removed`);
    this.machines = this.machines.filter((other) => other !== machine);
    machine.crash("power_loss");
    machine.dns.setListed(machine.address, false);
  }

  /** Replaces a host with one that has the same address and start options, but an empty disk. */
  wipe(machine: FleetMachine): FleetMachine {
    this.retire(machine);
    const empty = this.add({ host: machine.host, command: machine.command, dns: machine.dns });
    empty.resolver.list = machine.resolver.list;
    empty.backupMount = machine.backupMount;
    return empty;
  }

  /** This fleet has only one cluster, so all nodes share the same checkers. */
  checkersForNode(_identity: Identity, _machine: FleetMachine): ClusterCheckers | null {
    return this;
  }

  checkersForCluster(_clusterId: string): ClusterCheckers | undefined {
    return this;
  }

  /** Corrupts one byte of a host's log or identity file. The host must be down. */
  corruptFile(machine: FleetMachine, what: "log" | "identity"): void {
    const { disk } = machine.machine;
    const folder = `${FLEET_DATA_PATH}/log`;
    const path = what === "log"
      ? `${folder}/${disk.list(folder).sort((a, b) => a < b ? -1 : 1).at(0)}`
      : `${FLEET_DATA_PATH}/identity`;
    const content = disk.content(path)!;
    // The node could mistake corruption at the end of the file for a torn write.
    const half = content.findLastIndex((byte) => byte !== 0) >> 1;
    const offset = this.world.prng.fork(`damage ${this.nowMs}`).range(half >> 1, half);
    this.timeline.add(`a byte on the disk of ${machine.name} is corrupted: ${path} at ${offset}`);
    disk.corrupt({ path, offset, mask: content[offset] === 1 ? 2 : 1 });
    machine.corruptedFile = what;
  }

  /** Returns undefined if the member's data directory is lost or corrupt. */
  machineOf({ instanceId }: Member): FleetMachine | undefined {
    return this.machines.find(({ identity, corruptedFile }) =>
      corruptedFile === null && identity?.instanceId === instanceId
    );
  }

  isMember(machine: FleetMachine): boolean {
    const { configuration } = this;
    return configuration !== null &&
      allMembers(configuration).some((member) => this.machineOf(member) === machine);
  }

  hasVoters(count: number): boolean {
    const { voters = [], votersOld = [] } = this.configuration ?? {};
    return voters.length === count && votersOld.length === 0 &&
      voters.every((voter) => this.machineOf(voter) !== undefined);
  }

  /**
   * True if the members are exactly the fleet's hosts, `voterCount` of them vote, and every node
   * has applied the whole log.
   */
  isHealthy(voterCount: number): boolean {
    if (!this.hasVoters(voterCount)) return false;
    const members = allMembers(this.configuration!);
    const lastIndex = this.machines[0]!.watch?.lastIndex;
    return members.length === this.machines.length && members.every((member) => {
      const machine = this.machineOf(member);
      return machine?.hasLeader === true && machine.address === member.address &&
        machine.watch!.lastIndex === lastIndex && machine.watch!.lastApplied === lastIndex;
    });
  }

  /** Advances virtual time. Throws the first defect that is found. */
  async runFor(durationMs: number): Promise<void> {
    const untilMs = this.nowMs + durationMs;
    do await this.#runUntil(Math.min(untilMs, this.nowMs + POLL_MS)); while (this.nowMs < untilMs);
  }

  /**
   * Runs the simulation until `holds` returns true, or throws after `WAIT_MS_MAX`. `what` completes
   * the message "timed out waiting until ...".
   */
  async waitUntil(
    holds: () => boolean,
    what: string,
    { everyMs = POLL_MS }: { readonly everyMs?: number } = {},
  ): Promise<void> {
    const untilMs = this.nowMs + WAIT_MS_MAX;
    while (!holds()) {
      if (this.nowMs >= untilMs) {
        const message = `timed out after ${WAIT_MS_MAX} ms waiting until ${what}; ` +
          `${this.#describeMachines()}`;
        throw new PropertyViolation("Liveness", message);
      }
      await this.#runUntil(this.nowMs + everyMs);
    }
  }

  async #runUntil(untilMs: number): Promise<void> {
    await this.world.scheduler.run({ untilMs, until: () => this.defects.length > 0 });
    if (this.defects.length > 0) throw this.defects[0];
    const isDue = (this.#pollCount += 1) % POLLS_PER_YIELD === 0;
    if (isDue && await this.#options.breathe?.() === true) throw new SimulationStopped();
  }

  #describeMachines(): string {
    const machines = this.machines.map(({ name, host, isUp, node, waitReason }) => {
      const status = node?.status();
      const notes = status?.notes.map((note) => `, ${note}`).join("");
      const state = status ? `node ${status.nodeId}, ${status.role}${notes}` : waitReason;
      return `${name} at ${host}: ${isUp ? state : "down"}`;
    });
    const { voters = [], learners = [] } = this.configuration ?? {};
    const [voting, others] = [voters, learners].map((list) => list.map(({ id }) => id).join(", "));
    return [`voters ${voting || "none"}`, `learners ${others || "none"}`, ...machines].join("; ");
  }
}
