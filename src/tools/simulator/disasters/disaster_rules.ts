/**
 * Invariants about startup, backups, forks (split brain) and cloned nodes. They are checked against
 * the simulator's ground truth, not against what the nodes report.
 *
 * A node acts on slightly outdated observations. Most rules therefore apply only after a condition
 * has been continuously true for some time.
 *
 * @module
 */
import { parseBackupName } from "../../../server/backup/destination/backup_names.ts";
import { DeniedError, RaftError } from "../../../base/errors.ts";
import type { Address, Index } from "../../../base/types.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import type { FleetMachine } from "../fleet/fleet_machine.ts";
import type { SimulatedBackupStore } from "../fleet/simulated_backup_store.ts";
import { type ClusterHistory, type DisasterFleet, isRunning } from "./disaster_fleet.ts";
import { BACKUP_EVERY_MS, RESTORE_AFTER_MS, STORED_VALUE } from "./disaster_plan.ts";

const SAMPLE_MS = 250;

/** Time within which a starting node must have probed every address and listed the backup store. */
export const PROBE_MS = 6_000;

/** Time within which a witness must have had a response from a reachable server. */
const CONTACT_MS = 2_500;

/** Time within which a node must raise or clear an alarm, or exit if it is required to. */
export const REACTION_MS = 20_000 + 4 * BACKUP_EVERY_MS;

/** A verified snapshot in the backup store. */
interface StoredBackup {
  readonly history: ClusterHistory;
  readonly index: Index;
  readonly atMs: number;
}

export class DisasterRules {
  readonly #fleet: DisasterFleet;
  /** The time at which each currently true condition became true. */
  #conditionSinceMs = new Map<string, number>();
  #sampledConditions = new Map<string, number>();
  readonly #firstSeenMs = new Map<FleetMachine, number>();
  readonly #sawUnmountedStore = new Set<FleetMachine>();
  readonly #backups = new Map<SimulatedBackupStore, Map<string, StoredBackup>>();
  /** For each witness, a time after which a server of its cluster has certainly responded. */
  readonly #witnessContactMs = new Map<FleetMachine, number>();
  /** The member addresses that must by now be recorded in the backup destination. */
  readonly #recordedAddresses = new Map<ClusterHistory, readonly Address[]>();
  /**
   * For each host, the clusters that it may join because, at some time, no other cluster responded
   * at the host's configured addresses.
   */
  readonly #joinableClusters = new Map<FleetMachine, Set<ClusterHistory>>();

  constructor(fleet: DisasterFleet) {
    this.#fleet = fleet;
    fleet.onClusterCreated = (history, creator) => this.#onClusterCreated(history, creator);
    fleet.onClusterJoined = (history, machine) => this.#onClusterJoined(history, machine);
    this.#sampleFleet();
  }

  /**
   * Records a store's backups, and checks that only the retention policy deletes them, and that no
   * file after the encryption marker is plain.
   */
  watchStore(store: SimulatedBackupStore): void {
    const fleet = this.#fleet;
    const backups = new Map<string, StoredBackup>();
    this.#backups.set(store, backups);
    let isMarked = false;
    store.onWrite = (name, writer) => {
      isMarked ||= name.endsWith(".encrypted");
      if (isMarked && new TextDecoder().decode(store.files.get(name)).includes(STORED_VALUE)) {
        this.#fail("Nothing plain", `${name} has a plain value, although the marker exists`);
      }
      const machine = fleet.machines.find((one) => one.machine.runtime === writer);
      const history = machine && fleet.historyOf(machine);
      const index = parseBackupName(name)?.index;
      if (history === undefined || index === undefined || !name.endsWith(".verified")) return;
      backups.set(name.replace(/verified$/, "snapshot"), { history, index, atMs: fleet.nowMs });
    };
    store.onRemove = (name, remover) => {
      const backup = backups.get(name);
      const machine = fleet.machines.find((one) => one.machine.runtime === remover);
      if (backup === undefined || machine === undefined) return;
      if (machine.command.backups?.keep && fleet.historyOf(machine) === backup.history) return;
      this.#fail("Backups kept", `${machine.name} deletes ${name} outside the retention policy`);
    };
  }

  /** Returns true if a verified backup contains at least one of the cluster's writes. */
  isBackedUp(history: ClusterHistory): boolean {
    const first = Math.min(...history.expectedKeys.values());
    return [...this.#backups.values()].some((backups) =>
      [...backups.values()].some((one) => one.history === history && one.index >= first)
    );
  }

  /** A node may create or join a cluster before the next periodic sample. */
  onStart(machine: FleetMachine): void {
    this.#sampleMachine(machine);
  }

  /** A node that has data may exit by itself only for a reason that the ground truth confirms. */
  onExit(machine: FleetMachine): void {
    const { exitReason, name } = machine;
    const history = this.#fleet.historyOf(machine);
    const hasData = history !== undefined && machine.storedIdentity?.born === true;
    const mayExit = hasData
      ? exitReason instanceof DeniedError &&
        (this.#fleet.clones.has(machine) || history.successor !== null ||
          (machine.isOrphanedWitness && machine.command.findOptions === null) ||
          (history.addresses.length <= 1 && history.expectedKeys.size === 0))
      : exitReason instanceof RaftError;
    if (!mayExit) this.#fail("No needless exit", `${name} exits: ${String(exitReason)}`);
  }

  #onClusterCreated(history: ClusterHistory, creator: FleetMachine): void {
    const fleet = this.#fleet;
    const formerId = creator.storedIdentity?.formerClusterIds.at(-1);
    history.predecessor = fleet.histories.findLast((one) =>
      one !== history && one.clusterId === formerId
    );
    const recovered = fleet.checkersForCluster(creator.identity?.clusterId ?? "");
    if (recovered !== undefined && recovered.clusterId === formerId) {
      recovered.successor = history;
      return;
    }
    // The node can only have observed conditions since its process last started or resumed.
    const ranMs = this.#conditionDurationMs(`runs ${creator.name}`);
    const waitedMs = fleet.nowMs - (this.#firstSeenMs.get(creator) ?? fleet.nowMs);
    for (const address of this.#addressesToProbe(creator)) {
      const what = `${creator.name} creates ${history.name}`;
      const dataMs = this.#conditionDurationMs(`data ${creator.name} ${address}`);
      if (dataMs > 0 && dataMs >= Math.min(ranMs, PROBE_MS)) {
        this.#fail("No second cluster", `${what}, and ${address} responds with data`);
      }
      const downMs = this.#conditionDurationMs(`unreachable ${creator.name} ${address}`);
      const wasDown = downMs > 0 && downMs >= waitedMs && !fleet.reachableHost(creator, address);
      if (wasDown && waitedMs < RESTORE_AFTER_MS - 4 * SAMPLE_MS) {
        this.#fail("Restore delay", `${what} after ${waitedMs} ms; ${address} is unreachable`);
      }
      if (downMs >= RESTORE_AFTER_MS && this.#hasSeenNewBackup(creator, ranMs)) {
        this.#fail("Restore delay", `${what} soon after a new backup; ${address} is unreachable`);
      }
    }
    const expected = this.#latestBackupAtStart(creator);
    if (expected === undefined) return;
    if (formerId !== undefined && this.#hasInterleavedBackups(creator.backupMount!.store)) {
      this.#fail("Interleaved histories", `${creator.name} restores one side of a fork`);
    }
    if (formerId === undefined && this.#sawUnmountedStore.has(creator)) {
      history.isAccidentallyEmpty = true;
    } else if (formerId === undefined) {
      this.#fail(
        "Never empty",
        `${history.name} starts empty although backups of another cluster exist`,
      );
    } else {
      for (const [key, index] of expected.history.expectedKeys) {
        if (index <= expected.index) history.expectedKeys.set(key, 0);
      }
    }
  }

  #onClusterJoined(history: ClusterHistory, machine: FleetMachine): void {
    const waitedMs = this.#fleet.nowMs - (this.#firstSeenMs.get(machine) ?? this.#fleet.nowMs);
    if (waitedMs > 0 && this.#conditionDurationMs(`two clusters ${machine.name}`) >= waitedMs) {
      this.#fail(
        "Two clusters",
        `${machine.name} joins ${history.name} while another cluster responds`,
      );
    }
    if (history.siteDns === machine.dns || this.#joinableClusters.get(machine)?.has(history)) {
      return;
    }
    this.#fail("Own installation", `${machine.name} joins ${history.name} of another installation`);
  }

  /** True if a host that has run for `ranMs` saw a backup appear during its last restore delay. */
  #hasSeenNewBackup({ backupMount }: FleetMachine, ranMs: number): boolean {
    if (backupMount?.state !== "mounted") return false;
    return [...this.#backups.get(backupMount.store)!.values()].some(({ atMs }) => {
      const ageMs = this.#fleet.nowMs - atMs;
      return ageMs > PROBE_MS && ageMs < Math.min(RESTORE_AFTER_MS, ranMs - PROBE_MS);
    });
  }

  /** Returns the latest backup at the host's first start. A restore must contain its data. */
  #latestBackupAtStart(machine: FleetMachine): StoredBackup | undefined {
    if (machine.command.backups === undefined) return undefined;
    const startMs = this.#firstSeenMs.get(machine) ?? this.#fleet.nowMs;
    const all = [...this.#backups.get(machine.backupMount!.store)!.values()];
    return all.findLast((one) => !one.history.isAccidentallyEmpty && one.atMs < startMs);
  }

  /**
   * Returns true if one cluster wrote backups both before and after a backup of another cluster.
   */
  #hasInterleavedBackups(store: SimulatedBackupStore): boolean {
    const writers = [...this.#backups.get(store)!.values()].map(({ history }) => history)
      .filter(({ isAccidentallyEmpty }) => !isAccidentallyEmpty);
    const turns = writers.filter((one, at) => one !== writers[at - 1]);
    return new Set(turns).size < turns.length;
  }

  /** Returns the addresses that a host must probe before it creates a cluster. */
  #addressesToProbe(machine: FleetMachine): Address[] {
    const latest = machine.backupMount?.state === "mounted"
      ? this.#latestBackupAtStart(machine)
      : undefined;
    const recorded = (latest && this.#recordedAddresses.get(latest.history)) ?? [];
    return [...this.#fleet.configuredPeers(machine), ...recorded]
      .filter((one) => one !== machine.address);
  }

  #sampleFleet(): void {
    const fleet = this.#fleet;
    this.#sampledConditions = new Map();
    for (const machine of fleet.machines) if (isRunning(machine)) this.#sampleMachine(machine);
    const running = fleet.histories.filter((one) => fleet.nodesOf(one).length > 0);
    for (const history of running) this.#sampleCluster(history, running);
    this.#conditionSinceMs = this.#sampledConditions;
    fleet.world.scheduler.schedule(() => this.#sampleFleet(), SAMPLE_MS);
  }

  #sampleMachine(machine: FleetMachine): void {
    const fleet = this.#fleet;
    const { name } = machine;
    if (!this.#firstSeenMs.has(machine)) this.#firstSeenMs.set(machine, fleet.nowMs);
    const history = fleet.historyOf(machine);
    if (history !== undefined) return this.#sampleMember(machine, history);
    this.#recordCondition(`runs ${name}`);
    if (machine.backupMount?.state === "unmounted") this.#sawUnmountedStore.add(machine);
    const responding = new Set<ClusterHistory>();
    for (const address of this.#addressesToProbe(machine)) {
      const other = fleet.reachableHost(machine, address);
      const theirs = other?.node && fleet.historyOf(other);
      if (other === undefined) this.#recordCondition(`unreachable ${name} ${address}`);
      if (!theirs) continue;
      if (other.identity?.isWitness !== true) this.#recordCondition(`data ${name} ${address}`);
      responding.add(theirs);
    }
    if (this.#countDiscoverableLeaders(machine) > 1) this.#recordCondition(`two clusters ${name}`);
    if (responding.size !== 1) return;
    this.#joinableClusters.set(
      machine,
      new Set([...this.#joinableClusters.get(machine) ?? [], ...responding]),
    );
  }

  /**
   * A node must exit in time if it is a clone, or if `raft recover apply` has replaced its cluster.
   */
  #sampleMember(machine: FleetMachine, history: ClusterHistory): void {
    const fleet = this.#fleet;
    if (machine.identity?.isWitness === true) this.#sampleWitness(machine, history);
    const isClone = fleet.clones.has(machine);
    const current = isClone ? history : history.successor;
    if (current === null || machine.node === null) return;
    const isSeen = fleet.nodesOf(current).some((other) =>
      other !== machine && history.addresses.includes(other.address) &&
      fleet.reachableHost(machine, other.address) !== undefined
    );
    if (!isSeen || this.#recordCondition(`obsolete ${machine.name}`) < REACTION_MS) return;
    this.#fail(isClone ? "One process" : "Old members exit", `${machine.name} still runs`);
  }

  /** A witness may follow only a restore of its own cluster, and only after the restore delay. */
  #sampleWitness(witness: FleetMachine, history: ClusterHistory): void {
    const fleet = this.#fleet;
    for (const server of witness.node === null ? [] : fleet.nodesOf(history)) {
      const isConnected = server !== witness && history.addresses.includes(server.address) &&
        fleet.reachableHost(witness, server.address) &&
        fleet.reachableHost(server, witness.address);
      if (
        !isConnected || this.#recordCondition(`contact ${witness.name} ${server.name}`) < CONTACT_MS
      ) {
        continue;
      }
      this.#witnessContactMs.set(witness, fleet.nowMs - CONTACT_MS);
    }
    witness.mayFollowRestore = () =>
      fleet.histories.some((one) => one.descendsFrom(history)) &&
      fleet.nowMs - (this.#witnessContactMs.get(witness) ?? -Infinity) >= RESTORE_AFTER_MS;
  }

  #sampleCluster(history: ClusterHistory, running: readonly ClusterHistory[]): void {
    const fleet = this.#fleet;
    const leader = fleet.leaderOf(history);
    const { name, addresses } = history;
    const recorded = this.#recordedAddresses.get(history) ?? [];
    this.#recordedAddresses.set(history, recorded.filter((one) => addresses.includes(one)));
    if (leader === undefined) return;
    const isMounted = (one: FleetMachine): boolean => one.backupMount?.state === "mounted";
    const stable = `stable ${name} ${leader.name} ${history.rules.committedConfiguration?.index}`;
    if (isMounted(leader) && this.#recordCondition(stable) >= PROBE_MS) {
      this.#recordedAddresses.set(history, addresses);
    }
    const { forkedClusterIds: forked = [], notes, noteCodes, warnings = [] } = leader.node!
      .status();
    const isQuiet = history.isAccidentallyEmpty && isMounted(leader) &&
      notes.length === warnings.length;
    if (isQuiet && this.#recordCondition(`quiet ${name}`) >= REACTION_MS) {
      this.#fail("Empty cluster alarm", `${name} sees the real backups, and reports healthy`);
    }
    const isBlocked = isMounted(leader) && this.#hasInterleavedBackups(leader.backupMount!.store);
    const hidesConflict = isBlocked && !noteCodes?.includes("backup_conflict");
    if (hidesConflict && this.#recordCondition(`unrestorable ${name}`) >= REACTION_MS) {
      this.#fail("Restore alarm", `${name} cannot be restored automatically, and raises no alarm`);
    }
    for (const other of running.filter((one) => one !== history)) {
      const theirs = fleet.leaderOf(other);
      if (theirs === undefined || forked.includes(other.clusterId)) continue;
      const sharesStore = isMounted(leader) && isMounted(theirs) &&
        leader.backupMount!.store === theirs.backupMount!.store;
      const isSeen = sharesStore || this.#canDiscover(leader, theirs) ||
        this.#canDiscover(theirs, leader);
      if (!isSeen || this.#recordCondition(`unreported ${name} ${other.name}`) < REACTION_MS) {
        continue;
      }
      this.#fail("Fork alarm", `${name} sees ${other.name}, and raises no alarm`);
    }
    if (forked.length === 0 || running.length > 1 || history.isAccidentallyEmpty) return;
    if (this.#recordCondition(`needless ${name}`) >= REACTION_MS) {
      this.#fail("Fork alarm", `${name} keeps its alarm, although no other cluster runs`);
    }
  }

  #countDiscoverableLeaders(machine: FleetMachine): number {
    const fleet = this.#fleet;
    return fleet.liveClusters.filter((one) => this.#canDiscover(machine, fleet.leaderOf(one)!))
      .length;
  }

  #canDiscover(from: FleetMachine, to: FleetMachine): boolean {
    const fleet = this.#fleet;
    return from.command.findOptions !== null && fleet.configuredPeers(from).includes(to.address) &&
      fleet.reachableHost(from, to.address) === to;
  }

  /** Records that a condition is true. Returns for how many ms it has been continuously true. */
  #recordCondition(fact: string): number {
    this.#sampledConditions.set(fact, this.#conditionSinceMs.get(fact) ?? this.#fleet.nowMs);
    return this.#conditionDurationMs(fact);
  }

  #conditionDurationMs(fact: string): number {
    return this.#fleet.nowMs - (this.#conditionSinceMs.get(fact) ?? this.#fleet.nowMs);
  }

  #fail(property: string, message: string): void {
    this.#fleet.onError(new PropertyViolation(property, message));
  }
}
