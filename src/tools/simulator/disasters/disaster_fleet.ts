/**
 * A fleet of simulated hosts that can contain several clusters. It tracks the ground truth: which
 * data directory belongs to which cluster, which writes each cluster acknowledged, and which hosts
 * can reach each other.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { Address, ClusterId, Index, InstanceId } from "../../../base/types.ts";
import type { Identity } from "../../../core/wire/messages/storage_codec.ts";
import { FleetRules } from "../checkers/fleet_rules.ts";
import { SafetyCheckers } from "../checkers/safety_checkers.ts";
import type { ClusterCheckers, FleetMachine } from "../fleet/fleet_machine.ts";
import { SimulatedFleet } from "../fleet/simulated_fleet.ts";
import type { SimulatedDns } from "../fleet/simulated_dns.ts";

/**
 * The ground truth about one cluster since its creation. Two clusters that were bootstrapped with
 * the same `--peers` have the same cluster id, but separate `History` objects.
 */
export class History implements ClusterCheckers {
  readonly checkers: SafetyCheckers = new SafetyCheckers();
  readonly rules: FleetRules = new FleetRules();
  readonly clusterId: ClusterId;
  /** The DNS name of the installation that created the cluster. */
  readonly installation: SimulatedDns;
  readonly instances: Set<InstanceId> = new Set();
  /**
   * The keys that the cluster must contain, with the log index of each write (0 if restored from a
   * backup).
   */
  readonly keys: Map<string, Index> = new Map();
  /** True if the cluster started empty because the existing backups were not visible. */
  isAccidental = false;
  /** The cluster that `raft recover apply` created from this one, or null. */
  successor: History | null = null;
  /** The cluster that this one was restored or recovered from. */
  source: History | undefined;

  constructor(clusterId: ClusterId, installation: SimulatedDns) {
    this.clusterId = clusterId;
    this.installation = installation;
  }

  get name(): string {
    return `cluster ${this.clusterId.slice(0, 6)}`;
  }

  descendsFrom(other: History): boolean {
    return this.source !== undefined && (this.source === other || this.source.descendsFrom(other));
  }

  get addresses(): Address[] {
    const { committed } = this.rules;
    return committed === null ? [] : allMembers(committed.configuration).map((one) => one.address);
  }
}

export class DisasterFleet extends SimulatedFleet {
  readonly histories: History[] = [];
  /** Hosts that were started from a copy of a running member's disk. */
  readonly clones: Set<FleetMachine> = new Set();
  /** Called when the first node of a cluster appears. */
  onCreated: (history: History, creator: FleetMachine) => void = () => {};
  /** Called when a data directory becomes part of an existing cluster. */
  onJoined: (history: History, machine: FleetMachine) => void = () => {};
  readonly #historyByMachine = new Map<FleetMachine, History>();

  override checkersOf(identity: Identity, machine: FleetMachine): History | null {
    const { clusterId, instanceId, born, isAgreed, joinIndex, members } = identity;
    if (clusterId === "" || !(born || isAgreed || joinIndex > 0)) return null;
    const instances = [instanceId, ...members.map((one) => one.instanceId)].filter(Boolean);
    const known = this.histories.findLast((one) =>
      one.clusterId === clusterId &&
      (joinIndex > 0 || instances.some((instance) => one.instances.has(instance)))
    );
    const history = known ?? new History(clusterId, machine.dns);
    const isNewMember = !history.instances.has(instanceId);
    for (const instance of known === undefined ? instances : [instanceId]) {
      history.instances.add(instance);
    }
    this.#historyByMachine.set(machine, history);
    if (known === undefined) {
      this.timeline.add(`${machine.name} creates ${history.name}`);
      this.histories.push(history);
      this.onCreated(history, machine);
    } else if (isNewMember) this.onJoined(history, machine);
    // A clone has no checkers, so the quorum check fails if a leader counts its acknowledgements.
    return this.clones.has(machine) ? null : history;
  }

  override checkersOfId(clusterId: string): History | undefined {
    return this.histories.findLast((one) => one.clusterId === clusterId);
  }

  /** Returns the cluster that the host's node most recently belonged to. */
  historyOf(machine: FleetMachine): History | undefined {
    return this.#historyByMachine.get(machine);
  }

  /** Returns the hosts that run a node of the cluster and are not paused. */
  nodesOf(history: History): FleetMachine[] {
    return this.machines.filter((one) =>
      one.node !== null && isRunning(one) && this.historyOf(one) === history
    );
  }

  leaderOf(history: History): FleetMachine | undefined {
    return this.nodesOf(history).find(({ node }) => node!.isLeader);
  }

  /** The clusters that have a leader. */
  get live(): History[] {
    return this.histories.filter((one) => this.leaderOf(one) !== undefined);
  }

  /** Returns the running host at `address` if `from` can reach it. */
  reached(from: FleetMachine, address: Address): FleetMachine | undefined {
    const target = this.machines.find((one) => one.address === address && isRunning(one));
    return target && !this.world.network.link(from.host, target.host).isCut ? target : undefined;
  }

  /**
   * Returns the other addresses that a host currently gets from `--find`, `--peers` or `--join`.
   */
  configuredOf({ command: { named }, resolver, address }: FleetMachine): Address[] {
    const formation = named?.formation;
    const found = formation !== undefined || resolver.fails ? [] : resolver.addresses;
    const peers = formation?.kind === "peers" ? formation.peers.map((one) => one.address) : [];
    const endpoints = formation?.kind === "join" ? formation.endpoints : [];
    return [...found, ...peers, ...endpoints].filter((one) => one !== address);
  }
}

export function isRunning({ machine: { runtime } }: FleetMachine): boolean {
  return runtime !== null && !runtime.process.paused;
}
