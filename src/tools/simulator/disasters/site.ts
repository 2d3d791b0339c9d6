/**
 * A site is one installation in the disaster simulation: a group of hosts that share a DNS name and
 * a backup store. Its methods simulate an operator's actions on those hosts.
 *
 * @module
 */
import { KeyValueClient } from "../../../client/key_value/key_value_client.ts";
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { Index } from "../../../base/types.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { isExpectedError } from "../expected_error.ts";
import type { FleetFaults } from "../fleet/fleet_faults.ts";
import { addressOn, type FleetMachine } from "../fleet/fleet_machine.ts";
import { SimulatedBackupStore, StoreMount } from "../fleet/simulated_backup_store.ts";
import { simulatedKeyFile } from "../fleet/simulated_cipher.ts";
import { SimulatedDns } from "../fleet/simulated_dns.ts";
import type { Prng } from "../prng.ts";
import type { ClusterHistory, DisasterFleet } from "./disaster_fleet.ts";
import { type DisasterPlan, startCommandFor, STORED_VALUE } from "./disaster_plan.ts";
import type { DisasterRules } from "./disaster_rules.ts";

/** Maximum delay before a DNS resolver sees a change. */
export const NAME_LATE_MS_MAX = 1_000;

/** The state that all sites of one simulation run share. */
export interface DisasterContext {
  readonly plan: DisasterPlan;
  readonly fleet: DisasterFleet;
  readonly faults: FleetFaults;
  readonly rules: DisasterRules;
  readonly prng: Prng;
}

export class DisasterSite {
  readonly store: SimulatedBackupStore = new SimulatedBackupStore();
  readonly dns: SimulatedDns;
  readonly context: DisasterContext;
  readonly #mounts: StoreMount[] = [];
  #keyNumbers: readonly number[] | null;
  #lastKeyNumber = 1;

  constructor(context: DisasterContext) {
    this.context = context;
    this.#keyNumbers = context.plan.hasKey ? [this.#lastKeyNumber] : null;
    this.dns = new SimulatedDns(context.fleet.world, NAME_LATE_MS_MAX);
    context.rules.watchStore(this.store);
  }

  get machines(): FleetMachine[] {
    return this.context.fleet.machines.filter(({ dns }) => dns === this.dns);
  }

  /** The site's clusters that have a leader. */
  get liveClusters(): ClusterHistory[] {
    return this.context.fleet.liveClusters.filter(({ siteDns }) => siteDns === this.dns);
  }

  /** The keys in the key file of every host. Null if the hosts have no key setting. */
  get keyNumbers(): readonly number[] | null {
    return this.#keyNumbers;
  }

  newKeyNumber(): number {
    return this.#lastKeyNumber += 1;
  }

  /** A running host sees the new key file at once. A change from or to null needs a restart. */
  setKeys(numbers: readonly number[] | null): void {
    this.#keyNumbers = numbers;
    this.context.fleet.timeline.add(`the backup keys are now ${JSON.stringify(numbers)}`);
    for (const mount of this.#mounts) mount.keyFile = numbers && simulatedKeyFile(...numbers);
  }

  newMount(): StoreMount {
    const mount = new StoreMount(this.store);
    mount.keyFile = this.#keyNumbers && simulatedKeyFile(...this.#keyNumbers);
    this.#mounts.push(mount);
    return mount;
  }

  /** Adds one empty host for each role, without starting it. Uses the names in `reused` first. */
  provision(reused: readonly string[] = []): FleetMachine[] {
    const { plan, fleet } = this.context;
    const hosts = plan.roles.map((_, at) => reused[at] ?? fleet.newHostName());
    const addresses = hosts.map(addressOn);
    return hosts.map((host, at) => {
      const command = startCommandFor(plan, { at, addresses });
      const machine = fleet.add({ host, command, dns: this.dns });
      if (plan.formation === "list") machine.resolver.list = addresses.slice(0, plan.voters);
      if (command.backups !== undefined) machine.backupMount = this.newMount();
      return machine;
    });
  }

  /** Starts the hosts in random order, with a short random delay after each. */
  async start(machines: readonly FleetMachine[]): Promise<void> {
    const { fleet, faults, rules, prng } = this.context;
    for (const machine of prng.shuffle([...machines])) {
      if (!machine.isUp) rules.onStart(faults.supervise(machine));
      await fleet.runFor(prng.range(0, prng.chance(0.1) ? 2_000 : 200));
    }
  }

  /**
   * Starts the hosts for the first time, and waits for their cluster. Adds `--new` to `--restore
   * latest`, because no backup exists yet.
   */
  async bootstrapCluster(
    machines: readonly FleetMachine[] = this.provision(),
  ): Promise<ClusterHistory> {
    const usual = machines.map(({ command }) => command);
    for (const one of machines) {
      const { backups } = one.command;
      if (!backups?.restoreLatest) continue;
      one.command = { ...one.command, backups: { ...backups, allowNew: true } };
    }
    await this.start(machines);
    const history = await this.awaitFullCluster();
    for (const [at, one] of machines.entries()) one.command = usual[at]!;
    return history;
  }

  async endFaults(): Promise<void> {
    const { fleet, faults } = this.context;
    faults.isCalm = true;
    for (const machine of fleet.machines) machine.crashAtDiskCall = 0;
    await fleet.waitUntil(() => faults.areOver, "the faults are over");
  }

  /**
   * Waits until all hosts form one cluster with the planned number of voters, and verifies its
   * data.
   */
  async awaitFullCluster(): Promise<ClusterHistory> {
    await this.endFaults();
    const isComplete = (): boolean =>
      this.liveClusters.length === 1 && this.#isClusterComplete(this.liveClusters[0]!);
    await this.context.fleet.waitUntil(isComplete, "one cluster has all its voters");
    const history = this.liveClusters[0]!;
    await this.verifyKeys(history);
    return history;
  }

  /** Checks that the cluster has every key that it acknowledged or was required to restore. */
  async verifyKeys(history: ClusterHistory): Promise<void> {
    for (const key of history.expectedKeys.keys()) {
      if ((await this.sendToLeader(history, (client) => client.get(key))).found) continue;
      throw new PropertyViolation("No write lost", `${history.name} does not have ${key}`);
    }
  }

  /**
   * Writes a key. If backups are enabled, waits until a backup contains at least one of the
   * cluster's keys. Returns the revision of the write.
   */
  async writeKey(history: ClusterHistory): Promise<Index> {
    const { fleet, plan, rules } = this.context;
    const key = `key-${Math.round(fleet.nowMs)}`;
    const { revision } = await this.sendToLeader(
      history,
      (client) => client.put(key, STORED_VALUE),
    );
    history.expectedKeys.set(key, revision);
    if (plan.restore !== null && fleet.leaderOf(history)?.backupMount?.state === "mounted") {
      await fleet.waitUntil(() => rules.isBackedUp(history), "a backup is written");
    }
    return revision;
  }

  /** The hosts keep their disks and their DNS entries. */
  powerOff(machines: readonly FleetMachine[]): void {
    const { fleet } = this.context;
    fleet.machines = fleet.machines.filter((one) => !machines.includes(one));
    for (const machine of machines) machine.crash("power_loss");
    fleet.timeline.add(`${machines.map(({ name }) => name).join(", ")} switched off`);
  }

  async powerOn(machines: readonly FleetMachine[]): Promise<void> {
    for (const machine of machines) this.context.fleet.register(machine);
    await this.start(machines);
  }

  /** Gives the hosts empty disks, without starting them. */
  wipe(machines: readonly FleetMachine[]): FleetMachine[] {
    return machines.map((one) => this.context.fleet.wipe(one));
  }

  /** Runs the simulation until the promise settles, and returns its result. */
  async runUntilSettled<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    promise.then(() => isSettled = true, () => isSettled = true);
    await this.context.fleet.waitUntil(() => isSettled, "a request ends");
    return await promise;
  }

  /** Sends a request to the leader, and retries after an expected error. */
  async sendToLeader<T>(
    history: ClusterHistory,
    request: (client: KeyValueClient) => Promise<T>,
  ): Promise<T> {
    const { fleet } = this.context;
    for (let attemptsLeft = 5;; attemptsLeft -= 1) {
      await fleet.waitUntil(
        () => fleet.leaderOf(history) !== undefined,
        `${history.name} has a leader`,
      );
      try {
        return await this.runUntilSettled(
          request(new KeyValueClient(fleet.leaderOf(history)!.node!.client)),
        );
      } catch (error) {
        if (!isExpectedError(error) || attemptsLeft === 0) throw error;
      }
    }
  }

  #isClusterComplete(history: ClusterHistory): boolean {
    const { plan, fleet } = this.context;
    const configuration = history.rules.committedConfiguration?.configuration;
    if (configuration === undefined || configuration.votersOld.length > 0) return false;
    const nodes = fleet.nodesOf(history).filter(({ hasLeader }) => hasLeader);
    const members = allMembers(configuration);
    const isUp = ({ instanceId }: (typeof members)[number]): boolean =>
      nodes.some(({ identity }) => identity?.instanceId === instanceId);
    const votes = plan.voters + (plan.roles.includes("witness") ? 1 : 0);
    return configuration.voters.length === votes && configuration.voters.every(isUp) &&
      members.filter(isUp).length === this.machines.length;
  }
}
