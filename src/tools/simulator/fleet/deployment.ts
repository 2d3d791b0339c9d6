/**
 * Simulates one deployment from a seed. Hosts with identical start options bootstrap a cluster.
 * Each host is then replaced by an empty one, while clients write and faults are injected. No
 * operator intervenes.
 *
 * A rolling deployment removes the next host only after all voters are on existing hosts. No write
 * may be lost, and the cluster must be healthy at the end.
 *
 * A hasty deployment does not wait, and destroys a majority of the disks. After that, no write may
 * succeed, no new cluster may be bootstrapped, and every node must report how to recover the
 * cluster.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import { errorMessage } from "../../../base/errors.ts";
import { BOOTSTRAP_DELAY_MS } from "../../../base/limits.ts";
import { PropertyViolation } from "../checkers/raft_properties.ts";
import { SimulatedClients } from "../clients/simulated_clients.ts";
import { Prng } from "../prng.ts";
import { type SimulationHooks, SimulationStopped } from "../simulation_report.ts";
import { COMEBACKS } from "./comebacks.ts";
import { type FleetFaultPlan, FleetFaults } from "./fleet_faults.ts";
import { addressOn, type FleetMachine } from "./fleet_machine.ts";
import { hostName, SimulatedFleet } from "./simulated_fleet.ts";
import { type FleetOutcome, fleetOutcome } from "./fleet_outcome.ts";

export interface DeploymentOptions {
  readonly seed: number;
  /** If true, hosts are replaced without waiting for the new hosts to catch up. */
  readonly isHasty: boolean;
}

interface DeploymentPlan extends FleetFaultPlan {
  readonly machineCount: number;
  readonly replaceAfterMs: number;
  readonly snapshotEvery: number;
  /**
   * If not null, all new hosts start before any old host is removed, so there are enough of them to
   * bootstrap a second cluster. The value selects what hides the old hosts from them at first: a
   * network partition or incomplete DNS results.
   */
  readonly surge: "partition" | "name" | null;
}

/**
 * A long heartbeat interval means fewer events to simulate. It does not affect the autopilot's
 * delays.
 */
const TIMING = { heartbeatMs: 200, electionTimeoutMs: 600 } as const;

/**
 * Maximum delay before a DNS resolver sees a change. It must be well below the time that new nodes
 * wait before they bootstrap. Otherwise nothing could prevent a second cluster.
 */
const NAME_LATE_MS_MAX = BOOTSTRAP_DELAY_MS / 3;

/** Long enough for uninitialized nodes to bootstrap a cluster, if they are going to. */
const BOOTSTRAP_MS = 2 * BOOTSTRAP_DELAY_MS + NAME_LATE_MS_MAX;

/**
 * Longer than `BOOTSTRAP_MS`, because each discovery round waits for unreachable addresses to time
 * out.
 */
const PARTITION_MS = 2 * BOOTSTRAP_MS;

/**
 * Faults are suspended if no cluster exists after this time. Bootstrapping needs several seconds in
 * which all nodes respond.
 */
const BOOTSTRAP_FAULTS_MS = 90_000;

/** Matches the commands that recover a cluster after it has lost its majority. */
const RECOVERY = /raft recover plan|--restore latest/;

/**
 * Simulates a deployment, and returns its outcome. Returns null if the simulation was stopped
 * early.
 */
export async function runDeployment(
  options: DeploymentOptions,
  hooks: Pick<SimulationHooks, "drain" | "breathe"> = {},
): Promise<FleetOutcome | null> {
  const deployment = new Deployment(options, hooks);
  try {
    await deployment.run();
    return deployment.outcome(null);
  } catch (error) {
    if (error instanceof SimulationStopped) return null;
    return deployment.outcome(errorMessage(error));
  }
}

function drawPlan({ seed, isHasty }: DeploymentOptions): DeploymentPlan {
  const prng = new Prng(seed).fork("deployment");
  const voters = prng.pick([3, 3, 5]);
  const replaceAfterMs = prng.pick([3, 4, 6]) * TIMING.electionTimeoutMs;
  return {
    voters,
    replaceAfterMs,
    lastsMsMax: 2 * replaceAfterMs,
    machineCount: voters + prng.pick([0, 0, 1, voters === 3 ? 2 : 0]),
    gapMsMax: prng.pick([3_000, 6_000, 12_000]),
    snapshotEvery: prng.pick([25, 1_000]),
    surge: isHasty ? null : prng.pick([null, null, null, "partition", "name"] as const),
  };
}

class Deployment {
  readonly #options: DeploymentOptions;
  readonly #plan: DeploymentPlan;
  readonly #prng: Prng;
  readonly #fleet: SimulatedFleet;
  readonly #faults: FleetFaults;
  #clients: SimulatedClients | null = null;
  #electionTimeoutsToServe: number | null = null;
  #undecidedKeyCount = 0;

  constructor(options: DeploymentOptions, hooks: Pick<SimulationHooks, "drain" | "breathe">) {
    const plan = drawPlan(options);
    const { voters, replaceAfterMs, snapshotEvery } = plan;
    this.#options = options;
    this.#plan = plan;
    this.#fleet = new SimulatedFleet({
      ...hooks,
      seed: options.seed,
      dnsDelayMsMax: NAME_LATE_MS_MAX,
      command: {
        findOptions: { expect: voters, voters, replaceAfterMs, joinsAs: "addSpare" },
        canSelfRepair: true,
        node: { ...TIMING, snapshotEvery, trailingEntries: 10 },
      },
    });
    this.#prng = this.#fleet.world.prng.fork("steps");
    this.#faults = new FleetFaults(this.#fleet, plan);
  }

  async run(): Promise<void> {
    const fleet = this.#fleet;
    for (let count = 0; count < this.#plan.machineCount; count += 1) {
      this.#faults.supervise(fleet.add());
      await fleet.runFor(this.#prng.range(0, this.#prng.chance(0.2) ? 4_000 : 200));
    }
    const calmAtMs = fleet.nowMs + BOOTSTRAP_FAULTS_MS;
    await fleet.waitUntil(
      () => fleet.configuration !== null || fleet.nowMs >= calmAtMs,
      "time passes",
    );
    if (fleet.configuration === null) await this.#endFaults();
    await this.#awaitFullMembership("the cluster is bootstrapped");
    this.#faults.isCalm = false;
    const clients = this.#clients = this.#addClients();
    await fleet.waitUntil(() => clients.answeredCount > 0, "a client receives a response");
    await (this.#options.isHasty
      ? this.#replaceHostsHastily(clients)
      : this.#replaceAllHosts(clients));
    this.#undecidedKeyCount = clients.check();
  }

  outcome(violation: string | null): FleetOutcome {
    const { seed, isHasty } = this.#options;
    const { voters, machineCount, replaceAfterMs, surge } = this.#plan;
    const pace = isHasty ? "without waiting" : surge ? "all new ones first" : "one after the other";
    return fleetOutcome(this.#fleet, {
      seed,
      violation,
      modeFlags: isHasty ? ["--deployments", "--hasty"] : ["--deployments"],
      planText: `${counted(machineCount, "machine")} with ${voters} voters are replaced, ` +
        `${pace}; an unreachable voter is replaced after ${replaceAfterMs} ms`,
      operations: this.#clients?.calledCount ?? 0,
      faults: this.#faults.counts,
      measurements: {
        undecidedKeys: this.#undecidedKeyCount,
        electionTimeoutsToServe: this.#electionTimeoutsToServe,
      },
    });
  }

  /** The endpoint list contains every address that a host can get during the run. */
  #addClients(): SimulatedClients {
    const { world, checkers: observations, onError } = this.#fleet;
    const length = 2 * this.#plan.machineCount + 2;
    return new SimulatedClients({
      world,
      observations,
      found: onError,
      clientCount: 2,
      keyCount: 2,
      pauseMs: 1_200,
      timeoutMs: 2_000,
      leaseReads: false,
      features: ["increments", "retries"],
      endpoints: Array.from({ length }, (_, at) => addressOn(hostName(at + 1))),
    });
  }

  /** Waits until every host is a member, and all voters are on existing hosts. */
  #awaitFullMembership(what: string): Promise<void> {
    const fleet = this.#fleet;
    return fleet.waitUntil(
      () =>
        fleet.hasVoters(this.#plan.voters) && fleet.machines.every((one) => fleet.isMember(one)),
      what,
    );
  }

  async #replaceAllHosts(clients: SimulatedClients): Promise<void> {
    const [fleet, faults, prng] = [this.#fleet, this.#faults, this.#prng];
    await this.#runMemberReturnScenario();
    const previous = prng.shuffle([...fleet.machines]);
    const returning = prng.chance(0.5) ? prng.pick(previous) : null;
    if (this.#plan.surge !== null) await this.#startAllNewHosts(previous);
    faults.mayCorrupt = true;
    for (const old of previous) {
      if (prng.chance(0.3)) {
        faults.corrupt(prng.pick(fleet.machines));
        if (prng.chance(0.3)) faults.crash(prng.pick(fleet.machines), "kill");
      }
      await this.#replaceHost(old);
      if (old !== returning) continue;
      faults.countFault("old_machine_returns");
      if (fleet.machines.some(({ host }) => host === old.host)) old.host = fleet.newHostName();
      fleet.register(old);
      faults.supervise(old);
    }
    await this.#endFaults();
    const calmAtMs = fleet.nowMs;
    clients.stopping = true;
    clients.probe(() => {
      const timeouts = (fleet.nowMs - calmAtMs) / TIMING.electionTimeoutMs;
      this.#electionTimeoutsToServe = Math.round(timeouts * 10) / 10;
    });
    await fleet.waitUntil(() => clients.idle && this.#electionTimeoutsToServe !== null, "a write");
    clients.readAll();
    await fleet.waitUntil(
      () => clients.idle && fleet.isHealthy(this.#plan.voters),
      "the cluster is healthy",
    );
    const logs = fleet.machines.map((one) => [one.identity!.nodeId, one.watch!.log] as const);
    fleet.checkers.checkAtRest(new Map(logs));
  }

  /** Runs one scenario in which a member returns. Each needs a cluster without other faults. */
  async #runMemberReturnScenario(): Promise<void> {
    const [fleet, faults] = [this.#fleet, this.#faults];
    const { voters, machineCount } = this.#plan;
    const prng = fleet.world.prng.fork("comebacks");
    const { name, run } = prng.pick(
      COMEBACKS.filter((one) => !one.needsSpare || machineCount > voters),
    );
    await this.#endFaults();
    await this.#awaitFullMembership("the cluster is complete");
    faults.countFault(name);
    await run({ fleet, faults, prng });
    await this.#awaitFullMembership("the cluster is complete again");
    faults.isCalm = false;
  }

  /** The new host starts either before or after the old host is removed. */
  async #replaceHost(old: FleetMachine): Promise<void> {
    const [fleet, faults, prng] = [this.#fleet, this.#faults, this.#prng];
    const order = this.#plan.surge ? "come" : prng.pick(["same_address", "old_first", "new_first"]);
    if (order === "new_first") faults.supervise(fleet.add());
    await this.#awaitFullMembership(`${old.name} is safe to remove`);
    faults.countFault(order === "come" ? "replaced_new_first" : `replaced_${order}`);
    fleet.retire(old);
    // With five voters, also pause a node. A quorum remains, so the leader has two unreachable
    // voters that it could replace.
    if (this.#plan.voters > 3 && prng.chance(0.3)) {
      faults.pause(prng.pick(fleet.machines), 2 * this.#plan.replaceAfterMs);
    }
    if (order === "same_address" || order === "old_first") {
      await fleet.runFor(prng.range(0, prng.chance(0.7) ? 500 : this.#plan.lastsMsMax));
      faults.supervise(fleet.add(order === "same_address" ? { host: old.host } : {}));
    }
    await this.#awaitFullMembership(`${old.name} is replaced`);
  }

  /** Starts all new hosts at the same time. At first they can reach or resolve only each other. */
  async #startAllNewHosts(previous: readonly FleetMachine[]): Promise<void> {
    const [fleet, faults] = [this.#fleet, this.#faults];
    // Stop the faults first. A new node can detect the existing cluster only if it resolves a
    // member's address or a member connects to it.
    await this.#endFaults();
    await this.#awaitFullMembership("the old machines are running");
    const added = previous.map(() => fleet.add());
    if (this.#plan.surge === "partition") faults.partition(added, PARTITION_MS);
    else {
      faults.countFault("name_in_part");
      for (const one of added) {
        for (const old of previous) {
          one.resolver.hiddenAddresses.add(old.address);
          old.resolver.hiddenAddresses.add(one.address);
        }
      }
      await fleet.runFor(NAME_LATE_MS_MAX);
    }
    for (const machine of added) faults.supervise(machine);
    // Let only one member resolve the new hosts, and as late as the DNS delay allows.
    await fleet.runFor(NAME_LATE_MS_MAX);
    previous[0]!.resolver.hiddenAddresses.clear();
    // A node does not join a cluster that only connects to it, but the node must not bootstrap
    // another cluster either.
    if (this.#plan.surge === "name") await fleet.runFor(BOOTSTRAP_MS);
    for (const { resolver } of fleet.machines) resolver.hiddenAddresses.clear();
    await this.#awaitFullMembership("the new machines have joined");
    faults.isCalm = false;
  }

  async #replaceHostsHastily(clients: SimulatedClients): Promise<void> {
    const [fleet, faults, prng] = [this.#fleet, this.#faults, this.#prng];
    const previous = new Set(fleet.machines);
    const replace = (old: FleetMachine): void => {
      faults.countFault("replaced_hastily");
      fleet.retire(old);
      faults.supervise(fleet.add(prng.chance(0.5) ? { host: old.host } : {}));
    };
    const voting = () => fleet.configuration!.voters.flatMap((one) => fleet.machineOf(one) ?? []);
    const isLost = () => 2 * voting().length <= fleet.configuration!.voters.length;
    const gapMsMax = prng.pick([0, 300, 1_500]);
    while (!isLost()) {
      replace(prng.pick(voting()));
      // A voter change may be committed although no node has reported it yet.
      await fleet.runFor(isLost() ? TIMING.electionTimeoutMs : prng.range(0, gapMsMax));
    }
    fleet.timeline.add("a majority of the disks is destroyed");
    clients.stopping = true;
    await this.#endFaults();
    clients.probe(() =>
      fleet.onError(new PropertyViolation("Lost majority", "a write succeeded without a majority"))
    );
    const hasHint = ({ waitReason, logLines }: FleetMachine): boolean =>
      RECOVERY.test(waitReason ?? "") ||
      logLines.some(({ fields }) => RECOVERY.test(String(fields["fix"])));
    const awaitHints = () =>
      fleet.waitUntil(
        () => fleet.machines.every(hasHint),
        "all nodes report the recovery procedure",
      );
    await awaitHints();
    // Replace the remaining old hosts, so that only the new hosts have a record that the cluster
    // existed.
    for (const old of fleet.machines) if (previous.has(old)) replace(old);
    await fleet.runFor(BOOTSTRAP_MS);
    await awaitHints();
  }

  #endFaults(): Promise<void> {
    this.#faults.isCalm = true;
    for (const machine of this.#fleet.machines) machine.crashAtDiskCall = 0;
    return this.#fleet.waitUntil(() => this.#faults.areOver, "the faults are over");
  }
}
