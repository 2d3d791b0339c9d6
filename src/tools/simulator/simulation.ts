/**
 * Runs one simulated cluster from one seed. Nodes and clients first run under faults. Then the
 * faults stop, and the cluster must settle. The run checks the safety properties in Figure 3 of the
 * Raft paper, the durability of acknowledged writes, and linearizability.
 */
import { checkEnum, checkNumber } from "../../base/checks.ts";
import { counted } from "../../base/text/counted.ts";
import { errorMessage, InvalidRequestError } from "../../base/errors.ts";
import { MEMBERS_MAX } from "../../base/limits.ts";
import { preloadApiPort, preloadEtcdPort } from "../../server/library/gateways.ts";
import { PropertyViolation } from "./checkers/raft_properties.ts";
import { checkTwoCopies } from "./checkers/two_copies_rule.ts";
import { mixedWorkload } from "./clients/mixed_workload.ts";
import { SimulatedClients } from "./clients/simulated_clients.ts";
import type { SimulationSubject, SubjectContext, Workload } from "./clients/workload.ts";
import {
  isDownFromCorruption,
  SimulatedCluster,
  type SimulatedNode,
} from "./cluster/simulated_cluster.ts";
import { Timeline } from "./cluster/timeline.ts";
import { allFaultKinds } from "./faults/fault_table.ts";
import { SimulatedMemory } from "./faults/memory.ts";
import { SimulatedFaults } from "./faults/simulated_faults.ts";
import { drawVictims } from "./faults/witness.ts";
import { drawPlan, type SimulationPlan } from "./simulation_plan.ts";
import {
  SimulationFailure,
  type SimulationHooks,
  type SimulationOptions,
  type SimulationReport,
  SimulationStopped,
} from "./simulation_report.ts";
import { SimulatedCrashError } from "./world/simulated_process.ts";
import { SimulatedWorld } from "./world/simulated_runtime.ts";

const SLICE_MS = 2_000;

/** After the faults end, a write must succeed within this limit plus `RECONNECT_MS_MAX`. */
const SERVE_ELECTION_TIMEOUTS_MAX = 20;
/** Reconnects and TCP retransmissions do not scale with the election timeout. */
const RECONNECT_MS_MAX = 4_000;
const SETTLE_MS_MAX = 60_000;
/** The time limit for completing a rollout. Each failed snapshot delays it by one minute. */
const FINISH_MS_MAX = 300_000;

/**
 * Simulates a cluster with clients and faults for one seed, and returns a report of the run.
 *
 * @throws {InvalidRequestError} If an option is invalid.
 * @example
 * ```ts
 * import { simulate } from "raft/testing";
 *
 * const { operationCount, faults } = await simulate({ seed: 7, durationMs: 5_000 });
 * console.log(`${operationCount} operations stayed linearizable through ${faults.length} faults`);
 * ```
 */
export async function simulate(
  options: SimulationOptions,
  hooks: SimulationHooks = {},
): Promise<SimulationReport> {
  checkSimulationOptions(options);
  await Promise.all([preloadApiPort(), preloadEtcdPort()]);
  const plan = drawPlan(options.seed, options);
  let simulation: Simulation;
  const subject = hooks.subject?.((error) => simulation.onError(error)) ?? builtInSubject(plan);
  let report: SimulationReport;
  try {
    simulation = new Simulation(options, hooks, { plan, subject });
    if (subject?.prepare !== undefined) await subject.prepare();
    report = await simulation.run();
  } catch (error) {
    await subject?.close?.().catch(() => {});
    throw error;
  }
  await subject?.close?.();
  return report;
}

/** Returns the mixed workload on keys, or undefined if the plan has only the plain clients. */
function builtInSubject(plan: SimulationPlan): SimulationSubject | undefined {
  const clocksAgree = plan.leaseReads || !plan.faults.kinds.includes("clock_drift");
  return plan.parties === null ? undefined : mixedWorkload({ ...plan.parties, clocksAgree });
}

/** Rejects options that would make a run test less than requested, or never end. */
function checkSimulationOptions(options: SimulationOptions): void {
  const { durationMs, nodeCount = 1, clientCount = 1, kinds = [] } = options;
  checkNumber("durationMs", durationMs, { min: 0 });
  checkNumber("nodeCount", nodeCount, { min: 1, max: MEMBERS_MAX, isInteger: true });
  checkNumber("clientCount", clientCount, { min: 1, isInteger: true });
  for (const kind of kinds) checkEnum("the kind of fault", kind, allFaultKinds);
  const isPaired = options.nodeCount === undefined || (nodeCount >= 3 && nodeCount % 2 === 1);
  if (options.witness !== true || isPaired) return;
  throw new InvalidRequestError(
    `Cannot simulate a witness with ${counted(nodeCount, "node")}: use 3, 5 or another odd ` +
      "number, because a witness votes only with an even number of servers",
  );
}

class Simulation {
  readonly #options: SimulationOptions;
  readonly #hooks: SimulationHooks;
  readonly #plan: SimulationPlan;
  readonly #world: SimulatedWorld;
  readonly #timeline: Timeline;
  readonly #cluster: SimulatedCluster;
  readonly #clients: Workload;
  readonly #faults: SimulatedFaults;
  readonly #describeUnfinishedWork: () => string | null;
  #servedAtMs: number | null = null;
  #destroyedNode: SimulatedNode | null = null;

  constructor(
    options: SimulationOptions,
    hooks: SimulationHooks,
    { plan, subject }: { plan: SimulationPlan; subject: SimulationSubject | undefined },
  ) {
    this.#options = options;
    this.#hooks = hooks;
    this.#plan = plan;
    const world = new SimulatedWorld({
      seed: options.seed,
      onError: (error) => this.onError(error),
      drain: hooks.drain,
    });
    this.#world = world;
    this.#timeline = new Timeline(() => world.scheduler.nowMs);
    const timeline = this.#timeline;
    const { tracer } = hooks;
    const own = subject === undefined ? {} : { ...subject, mustAgree: true };
    // The additional clients need the key-value store.
    const parties = hooks.subject === undefined ? plan.parties : null;
    const answersApi = (parties?.gatewayWriterCount ?? 0) > 0;
    const cluster = new SimulatedCluster({
      ...plan,
      ...own,
      ...plan.faults.kinds.includes("memory_short") && { memoryOf: () => new SimulatedMemory() },
      answersApi: answersApi || subject?.answersApi === true,
      answersEtcd: answersApi || (parties?.etcdWatcherCount ?? 0) > 0,
      requestIdsMax: parties?.requestIdsMax,
      world,
      timeline,
      tracer,
      blackBoxBytes: hooks.blackBoxes?.bytes,
    });
    this.#cluster = cluster;
    if (cluster.witness !== null) cluster.taps.add({ appended: (node) => this.#checkCopies(node) });
    const selectedFaults = options.faults === undefined ? null : new Set(options.faults);
    this.#faults = new SimulatedFaults({
      ...plan.faults,
      world,
      cluster,
      timeline,
      selectedFaults,
    });
    this.#describeUnfinishedWork = subject?.unfinished ?? (() => null);
    subject?.begin?.(this.#context);
    cluster.startAll();
    const workload = {
      ...plan.workload,
      world,
      endpoints: cluster.addresses,
      observations: cluster.checkers,
      found: (error: unknown) => this.onError(error),
    };
    this.#clients = subject?.hire(workload) ?? new SimulatedClients(workload);
  }

  async run(): Promise<SimulationReport> {
    try {
      await this.#advanceTime({ untilMs: this.#options.durationMs, until: () => false });
      this.#faults.stop();
      if (this.#describeUnfinishedWork() !== null) await this.#awaitRemainingWork();
      this.#clients.stopping = true;
      const stoppedAtMs = this.#world.scheduler.nowMs;
      this.#servedAtMs = await this.#awaitWrite("the faults ended");
      await this.#awaitConvergence("the faults ended", stoppedAtMs);
      this.#checkFinalLogs();
      if (this.#cluster.witness !== null) await this.#destroyOneNode();
      this.#hooks.blackBoxes?.take(this.#context);
      return this.#buildReport(stoppedAtMs);
    } catch (error) {
      if (error instanceof SimulationStopped) throw error;
      const violation = errorMessage(error);
      throw new SimulationFailure({
        options: this.#options,
        plan: this.#plan,
        faults: this.#faults.events,
        timeline: this.#timeline.entries,
        atMs: this.#world.scheduler.nowMs,
        operations: this.#clients.lastOperations(violation),
        cause: error,
      });
    }
  }

  get #context(): SubjectContext {
    const isCalm = (): boolean => this.#faults.isStopped;
    return { world: this.#world, cluster: this.#cluster, timeline: this.#timeline, isCalm };
  }

  onError(error: unknown): void {
    if (!(error instanceof SimulatedCrashError)) this.#cluster.defects.push(error);
  }

  #checkCopies({ watch: { configuration } }: SimulatedNode): void {
    try {
      if (configuration !== null) checkTwoCopies(configuration);
    } catch (error) {
      this.onError(error);
    }
  }

  /** Advances virtual time. Throws the first defect that is detected. */
  async #advanceTime(
    end: { readonly untilMs: number; readonly until: () => boolean },
  ): Promise<void> {
    const { scheduler } = this.#world;
    const { defects } = this.#cluster;
    const until = () => defects.length > 0 || end.until();
    for (;;) {
      const sliceMs = Math.min(end.untilMs, scheduler.nowMs + SLICE_MS);
      const why = await scheduler.run({ untilMs: sliceMs, until });
      if (defects.length > 0) throw defects[0];
      if (why === "until" || scheduler.nowMs >= end.untilMs) return;
      if (await this.#hooks.breathe?.() === true) throw new SimulationStopped();
    }
  }

  /** Keeps the clients running until remaining work, such as a rollout, is complete. */
  async #awaitRemainingWork(): Promise<void> {
    const untilMs = this.#world.scheduler.nowMs + FINISH_MS_MAX;
    await this.#advanceTime({ untilMs, until: () => this.#describeUnfinishedWork() === null });
    if (this.#describeUnfinishedWork() === null) return;
    throw new PropertyViolation(
      "Liveness",
      `${FINISH_MS_MAX} ms after the faults ended ${this.#describeUnfinishedWork()}; ${this.#describeNodes()}`,
    );
  }

  /**
   * Destroys one node and its disk. The other nodes must stay available and keep every acknowledged
   * write, even if servers that have missed a write are just restarting.
   */
  async #destroyOneNode(): Promise<void> {
    const cluster = this.#cluster;
    const prng = this.#world.prng.fork("destruction");
    // A node with corrupt data can fail at any time, and the cluster cannot tolerate a second loss.
    // So destroy such a node, and take no other server offline.
    const corrupt = cluster.nodes.filter(({ corruption }) => corruption !== null);
    const mayMiss = corrupt.length === 0 && !cluster.mayBeIndispensable(cluster.servers[0]!);
    const missed = mayMiss && prng.chance(0.5) ? drawVictims(cluster, prng) : [];
    for (const node of missed) {
      this.#timeline.add(`node ${node.id} is taken offline`);
      node.inRepair = true;
      cluster.crash(node, "power_loss");
    }
    if (missed.length > 0) await this.#awaitWrite("servers were taken offline");
    const node = prng.pick(corrupt.length > 0 ? corrupt : cluster.nodes);
    const what = `node ${node.id} was destroyed`;
    this.#timeline.add(`node ${node.id} is destroyed with its disk`);
    this.#destroyedNode = node;
    for (const one of cluster.nodes) one.inRepair = one === node;
    cluster.crash(node, "power_loss");
    cluster.startAll();
    if (node !== cluster.witness) this.#demoteIfWitnessIsFull(node);
    await this.#awaitWrite(what);
    await this.#awaitConvergence(what, this.#world.scheduler.nowMs);
    this.#checkFinalLogs();
  }

  /** Acts as the operator, for whom writes wait if a server is lost and the witness is full. */
  #demoteIfWitnessIsFull(lost: SimulatedNode): void {
    const { leader, members } = this.#cluster;
    const witness = leader?.running?.status().witness;
    if (witness?.isFull === true && witness.standsInFor.includes(lost.id)) members.demote(lost.id);
    const { electionTimeoutMs } = this.#plan;
    this.#world.scheduler.schedule(() => this.#demoteIfWitnessIsFull(lost), electionTimeoutMs);
  }

  /** Returns the virtual time of the first successful write. `what` names the preceding event. */
  async #awaitWrite(what: string): Promise<number> {
    const fromMs = this.#world.scheduler.nowMs;
    let servedAtMs: number | null = null;
    this.#clients.probe(() => {
      servedAtMs = this.#world.scheduler.nowMs;
    });
    const { electionTimeoutMs } = this.#plan;
    const boundMs = RECONNECT_MS_MAX + SERVE_ELECTION_TIMEOUTS_MAX * electionTimeoutMs;
    await this.#advanceTime({ untilMs: fromMs + boundMs, until: () => servedAtMs !== null });
    if (servedAtMs !== null) return servedAtMs;
    throw new PropertyViolation(
      "Liveness",
      `no write succeeded within ${SERVE_ELECTION_TIMEOUTS_MAX} election timeouts of ` +
        `${electionTimeoutMs} ms and ${RECONNECT_MS_MAX} ms after ${what}; ` +
        this.#describeNodes(),
    );
  }

  async #awaitConvergence(what: string, fromMs: number): Promise<void> {
    const isSettled = () =>
      this.#clients.idle && this.#cluster.leader !== null && isCaughtUp(this.#liveServers()) &&
      !this.#cluster.nodes.some(({ lost }) => lost) && this.#isWitnessIdle();
    await this.#advanceTime({ untilMs: fromMs + SETTLE_MS_MAX, until: isSettled });
    if (isSettled()) return;
    throw new PropertyViolation(
      "Liveness",
      `the cluster did not settle within ${SETTLE_MS_MAX} ms after ${what}; ` +
        (this.#clients.unfinished ?? "") + this.#describeNodes(),
    );
  }

  /** Also true if there is no witness, or if a node is permanently down. */
  #isWitnessIdle(): boolean {
    const { witness, nodes } = this.#cluster;
    if (witness === null || this.#destroyedNode !== null || nodes.some(isDownFromCorruption)) {
      return true;
    }
    return witness.watch.log.entries.length === 0 &&
      nodes.every(({ running, watch: { configuration } }) =>
        running !== null && configuration?.voters.length === nodes.length &&
        configuration.votersOld.length === 0
      );
  }

  #checkFinalLogs(): void {
    this.#cluster.checkers.checkAtRest(this.#cluster.logs(this.#liveServers()));
  }

  /** Excludes the destroyed server, and corrupt servers that are not being repaired. */
  #liveServers(): SimulatedNode[] {
    return this.#cluster.servers.filter((node) =>
      node !== this.#destroyedNode && (node.lost || !isDownFromCorruption(node))
    );
  }

  #describeNodes(): string {
    return this.#cluster.nodes.map(({ id, up, running, lastError, watch }) => {
      const status = running?.status();
      const role = status === undefined ? "starting" : `${status.role} of term ${status.term}`;
      const state = up ? role : `down${lastError === null ? "" : ` (${lastError.message})`}`;
      return `node ${id}: ${state}, applied ${watch.lastApplied} of ${watch.lastIndex}`;
    }).join("; ");
  }

  #buildReport(stoppedAtMs: number): SimulationReport {
    const undecidedKeys = this.#clients.check();
    const { lastIndex, log } = this.#liveServers()[0]!.watch;
    const servedMs = (this.#servedAtMs ?? stoppedAtMs) - stoppedAtMs;
    return {
      seed: this.#world.prng.seed,
      plan: this.#plan,
      traceHash: this.#world.trace.digest(),
      virtualMs: Math.round(this.#world.scheduler.nowMs),
      eventCount: this.#world.scheduler.eventCount,
      operationCount: this.#clients.calledCount,
      answeredCount: this.#clients.answeredCount,
      lastIndex,
      lastTerm: log.entries.at(-1)?.term ?? log.lastIncludedTerm,
      installations: this.#cluster.nodes.reduce((sum, { watch }) => sum + watch.installations, 0),
      faults: this.#faults.events,
      timeline: this.#timeline.entries,
      electionTimeoutsToServe: servedMs / this.#plan.electionTimeoutMs,
      refusingNodes: this.#cluster.nodes.filter(isDownFromCorruption).length,
      undecidedKeys,
    };
  }
}

function isCaughtUp(nodes: readonly SimulatedNode[]): boolean {
  const { lastIndex } = nodes[0]!.watch;
  return nodes.every(({ running, watch }) =>
    running !== null && watch.lastIndex === lastIndex && watch.lastApplied === lastIndex
  );
}
