/**
 * A fleet of simulated hosts that can contain several clusters. It tracks the ground truth: which
 * data directory belongs to which cluster, which writes each cluster acknowledged, and which hosts
 * can reach each other.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { Address, ClusterId, Index, InstanceId } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import { FleetRules } from "../checkers/fleet_rules.ts";
import { SafetyCheckers } from "../checkers/safety_checkers.ts";
import type { ClusterCheckers, FleetMachine } from "../fleet/fleet_machine.ts";
import { SimulatedFleet } from "../fleet/simulated_fleet.ts";
import type { SimulatedDns } from "../fleet/simulated_dns.ts";

/**
 * The ground truth about one cluster since its creation. Two clusters that were bootstrapped with
 * the same `--peers` have the same cluster id, but separate `ClusterHistory` objects.
 */
export class ClusterHistory implements ClusterCheckers {
  readonly checkers: SafetyCheckers = new SafetyCheckers();
  readonly rules: FleetRules = new FleetRules();
  readonly clusterId: ClusterId;
  /** The DNS name of the installation that created the cluster. */
  readonly siteDns: SimulatedDns;
  readonly instances: Set<InstanceId> = new Set();
  /**
   * The keys that the cluster must contain, with the log index of each write (0 if restored from a
   * backup).
   */
  readonly expectedKeys: Map<string, Index> = new Map();
  /** True if the cluster started empty because the existing backups were not visible. */
  isAccidentallyEmpty = false;
  /** The cluster that `raft recover apply` created from this one, or null. */
  successor: ClusterHistory | null = null;
  /** The cluster that this one was restored or recovered from. */
  predecessor: ClusterHistory | undefined;

  constructor(clusterId: ClusterId, installation: SimulatedDns) {
    this.clusterId = clusterId;
    this.siteDns = installation;
  }

  get name(): string {
    return `cluster ${this.clusterId.slice(0, 6)}`;
  }

  descendsFrom(other: ClusterHistory): boolean {
    return this.predecessor !== undefined &&
      (this.predecessor === other || this.predecessor.descendsFrom(other));
  }

  get addresses(): Address[] {
    const { committedConfiguration } = this.rules;
    return committedConfiguration === null
      ? []
      : allMembers(committedConfiguration.configuration).map((one) => one.address);
  }
}

export class DisasterFleet extends SimulatedFleet {
  readonly histories: ClusterHistory[] = [];
  /** Hosts that were started from a copy of a running member's disk. */
  readonly clones: Set<FleetMachine> = new Set();
  /** Called when the first node of a cluster appears. */
  onClusterCreated: (history: ClusterHistory, creator: FleetMachine) => void = () => {};
  /** Called when a data directory becomes part of an existing cluster. */
  onClusterJoined: (history: ClusterHistory, machine: FleetMachine) => void = () => {};
  readonly #historyByMachine = new Map<FleetMachine, ClusterHistory>();

  override checkersForNode(identity: Identity, machine: FleetMachine): ClusterHistory | null {
    const { clusterId, instanceId, born, isAgreed, joinIndex, members } = identity;
    if (clusterId === "" || !(born || isAgreed || joinIndex > 0)) return null;
    const instances = [instanceId, ...members.map((one) => one.instanceId)].filter(Boolean);
    const known = this.histories.findLast((one) =>
      one.clusterId === clusterId &&
      (joinIndex > 0 || instances.some((instance) => one.instances.has(instance)))
    );
    const history = known ?? new ClusterHistory(clusterId, machine.dns);
    const isNewMember = !history.instances.has(instanceId);
    for (const instance of known === undefined ? instances : [instanceId]) {
      history.instances.add(instance);
    }
    this.#historyByMachine.set(machine, history);
    if (known === undefined) {
      this.timeline.add(`${machine.name} creates ${history.name}`);
      this.histories.push(history);
      this.onClusterCreated(history, machine);
    } else if (isNewMember) this.onClusterJoined(history, machine);
    // A clone has no checkers, so the quorum check fails if a leader counts its acknowledgements.
    return this.clones.has(machine) ? null : history;
  }

  override checkersForCluster(clusterId: string): ClusterHistory | undefined {
    return this.histories.findLast((one) => one.clusterId === clusterId);
  }

  /** Returns the cluster that the host's node most recently belonged to. */
  historyOf(machine: FleetMachine): ClusterHistory | undefined {
    return this.#historyByMachine.get(machine);
  }

  /** Returns the hosts that run a node of the cluster and are not paused. */
  nodesOf(history: ClusterHistory): FleetMachine[] {
    return this.machines.filter((one) =>
      one.node !== null && isRunning(one) && this.historyOf(one) === history
    );
  }

  leaderOf(history: ClusterHistory): FleetMachine | undefined {
    return this.nodesOf(history).find(({ node }) => node!.isLeader);
  }

  /** The clusters that have a leader. */
  get liveClusters(): ClusterHistory[] {
    return this.histories.filter((one) => this.leaderOf(one) !== undefined);
  }

  /** Returns the running host at `address` if `from` can reach it. */
  reachableHost(from: FleetMachine, address: Address): FleetMachine | undefined {
    const target = this.machines.find((one) => one.address === address && isRunning(one));
    return target && !this.world.network.link(from.host, target.host).isCut ? target : undefined;
  }

  /**
   * Returns the other addresses that a host currently gets from `--find`, `--peers` or `--join`.
   */
  configuredPeers({ command: { named }, resolver, address }: FleetMachine): Address[] {
    const formation = named?.formation;
    const found = formation !== undefined || resolver.isFailing ? [] : resolver.addresses;
    const peers = formation?.kind === "peers" ? formation.peers.map((one) => one.address) : [];
    const endpoints = formation?.kind === "join" ? formation.endpoints : [];
    return [...found, ...peers, ...endpoints].filter((one) => one !== address);
  }
}

export function isRunning({ machine: { runtime } }: FleetMachine): boolean {
  return runtime !== null && !runtime.process.paused;
}
