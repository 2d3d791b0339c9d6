/**
 * Runs seeded random steps on a cluster of cores and checks every safety property after each step.
 * Then the faults stop, and the cluster must recover.
 */
import { assert } from "../../src/base/assert.ts";
import type { Timer } from "../../src/core/consensus/input.ts";
import { allMembers } from "../../src/core/consensus/quorum.ts";
import { Prng } from "../../src/tools/simulator/prng.ts";
import {
  type MemberAction,
  type MemberChange,
  type NodeId,
  SPARE_FORMAT,
} from "../../src/base/types.ts";
import { CoreClock, ELECTION_TIMEOUT_TICKS } from "./core_clock.ts";
import { type InFlight, memberChange } from "../../src/tools/simulator/cores/cluster.ts";
import { ManualCluster } from "./core_manual_cluster.ts";
import { configurationOf } from "../../src/tools/simulator/cores/log.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import { witnessMembers, type WitnessReport, WitnessRun } from "./core_witness_run.ts";

/** Time limit for recovery. An election rarely needs more than two rounds. */
const RECOVERY_TICKS_MAX = 20 * ELECTION_TIMEOUT_TICKS;

type Weighted<Choice> = readonly (readonly [weight: number, choice: Choice])[];

export interface CoreRunOptions {
  readonly seed: number | string;
  readonly nodes: number;
  readonly steps: number;
  /**
   * `connections`: like TCP, messages stay in order and are lost only if the connection breaks.
   * `datagrams`: each message may be reordered, duplicated or lost.
   */
  readonly network: "connections" | "datagrams";
  /** Enables membership changes, with two extra nodes that can be added. */
  readonly members?: boolean;
  /** The membership changes also add spares and suspend voters. */
  readonly spares?: boolean;
  /** Removed nodes rejoin with empty data directories while old messages are still in flight. */
  readonly replacements?: boolean;
  /** Nodes take snapshots and compact their logs, so that followers need snapshots. */
  readonly snapshots?: boolean;
  /** Adds a witness, which `nodes` does not count. See core_witness_run.ts. */
  readonly witness?: boolean;
}

/** Counters that let a test check that the run exercised something. */
export interface CoreRunReport extends Partial<WitnessReport> {
  readonly terms: number;
  readonly committed: number;
  readonly crashes: number;
  /** Successful leadership transfers. */
  readonly transfers: number;
  readonly readsServed: number;
  /** How many times a snapshot replaced a log. */
  readonly installations: number;
  /** How many members rejoined with a new data directory. */
  readonly replacements: number;
  /** How many configurations were committed. */
  readonly configurations: number;
  readonly recoveryTicks: number;
}

/** Runs one seed. If a property is violated, the error message includes the trace. */
export function runCores(options: CoreRunOptions): CoreRunReport {
  const run = new CoreRun(options);
  try {
    return run.run();
  } catch (cause) {
    const { seed, nodes, steps, network } = options;
    const witness = options.witness === true ? " and a witness" : "";
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(
      `Seed ${seed}, ${nodes} nodes${witness}, ${steps} steps, ${network}: ${reason}\n` +
        `The last lines of the trace:\n${run.cluster.trace(60)}\n${reason}`,
      { cause },
    );
  }
}

const timerWeights: Record<Timer, number> = {
  heartbeat: 12,
  commitNotice: 6,
  leaderContact: 4,
  succession: 3,
  election: 3,
  quorum: 1,
  promise: 3,
  transfer: 1,
};

/** Extra nodes that membership changes can add. */
const SPARE_NODES = 2;

const memberActions: readonly MemberAction[] = [
  "add",
  "add",
  "addLearner",
  "promote",
  "demote",
  "remove",
];

const spareActions: readonly MemberAction[] = [...memberActions, "addSpare", "suspend"];

class CoreRun {
  readonly cluster: ManualCluster;
  readonly #options: CoreRunOptions;
  readonly #prng: Prng;
  /** Nodes whose effects have not been performed yet. */
  readonly #pending = new Set<CoreNode>();
  readonly #actions: Weighted<() => void>;
  readonly #witness: WitnessRun | null;
  #crashes = 0;
  #replacements = 0;
  readonly #slowLinks = new Set<string>();
  /** Scales the fault weights. It differs between seeds. */
  readonly #faultRate: number;

  constructor(options: CoreRunOptions) {
    this.#options = options;
    this.#prng = new Prng(options.seed);
    this.#faultRate = this.#prng.pick([0.1, 0.4, 1, 2]);
    const voters = Array.from({ length: options.nodes }, (_, position) => position + 1);
    this.cluster = new ManualCluster({
      nodes: options.nodes + (options.members === true ? SPARE_NODES : 0),
      configuration: {
        ...configurationOf(voters),
        ...(options.spares && { format: SPARE_FORMAT }),
      },
      ...(options.witness === true && witnessMembers(options, this.#prng)),
      syncsAtOnce: false,
      fetchesAtOnce: false,
      entriesPerMessageMax: this.#prng.pick([1, 2, 5, Infinity]),
      promiseMs: this.#prng.pick([0, 1_000]),
      heartbeatsPerAnswer: 2,
    });
    const faults = this.#faultRate;
    const datagrams = options.network === "datagrams" ? faults : 0;
    this.#witness = options.witness !== true ? null : new WitnessRun(this.cluster, {
      ...options,
      prng: this.#prng,
      crash: (node) => this.#crash(node),
      heal: () => this.#heal(),
      restart: (node) => this.#restart(node),
      perform: () => this.#perform(),
    });
    // If there is a witness, `WitnessRun` makes the membership changes.
    const { members = false, replacements = false } = this.#witness === null ? options : {};
    this.#actions = [
      [60, () => this.#deliver()],
      [14, () => this.#fetch()],
      [14, () => this.#sync()],
      [10, () => this.#perform()],
      [8, () => this.#fire()],
      [6, () => this.#propose()],
      [3, () => this.#read()],
      [0.3, () => this.#transfer()],
      [0.3 * faults, () => this.#stall()],
      [3 * datagrams, () => this.#lose()],
      [2 * datagrams, () => this.#repeat()],
      [0.6 * faults, () => this.#disconnect()],
      [0.3 * faults, () => this.#cut()],
      [0.3 * faults, () => this.#heal()],
      [0.25 * faults, () => this.#crash()],
      [0.6 * faults, () => this.#restartAny()],
      [members ? 2 : 0, () => this.#changeMembers()],
      [options.spares === true ? 6 : 0, () => this.#suspend()],
      [replacements ? 1.5 : 0, () => this.#remove()],
      [replacements ? 3 : 0, () => this.#wipeNode()],
      [replacements ? 3 : 0, () => this.#addNode()],
      [options.replacements === true ? 1 : 0, () => this.#slowDown()],
      [options.snapshots === true ? 3 : 0, () => this.#compact()],
      [options.snapshots === true ? 10 : 0, () => this.#sendSnapshot()],
      [
        options.snapshots === true || options.witness === true ? 10 : 0,
        () => this.#receiveSnapshot(),
      ],
      ...this.#witness?.actions ?? [],
    ];
  }

  run(): CoreRunReport {
    const totalWeight = totalWeightOf(this.#actions);
    for (let step = 0; step < this.#options.steps; step += 1) {
      this.#choose(this.#actions, totalWeight)();
      this.#witness?.watch();
    }
    const recoveryTicks = this.#witness?.finish() ?? this.#recover();
    const nodes = this.cluster.nodesUp;
    return {
      terms: Math.max(...nodes.map((node) => node.core.term)),
      committed: this.cluster.checker.committed.length,
      crashes: this.#crashes,
      transfers: nodes.flatMap((node) => node.transfers).filter(({ failure }) => failure === null)
        .length,
      readsServed: nodes.flatMap((node) => node.reads).filter((read) => read.readIndex !== null)
        .length,
      installations: this.cluster.checker.snapshotInstallCount,
      replacements: this.#replacements,
      configurations: this.cluster.checker.committed
        .filter((entry) => entry.configuration !== undefined).length,
      recoveryTicks,
      ...this.#witness?.report,
    };
  }

  /** Stops all faults and checks that every member recovers. Returns the ticks that it took. */
  #recover(): number {
    const { cluster } = this;
    cluster.addTraceLine(() => "the faults stop");
    this.#heal();
    for (const node of cluster.nodes.values()) {
      if (!node.isUp) cluster.restart(node.id);
      else node.flushEffects();
    }
    this.#pending.clear();
    const clock = new CoreClock(cluster, this.#prng.fork("recovery"));
    const ticksMax = RECOVERY_TICKS_MAX;
    // Deliver the messages in flight first, because a TimeoutNow may be among them.
    clock.tick();
    clock.runUntil(() => cluster.leader !== null && this.#allFollow(cluster.leader), {
      ticksMax,
      what: "all nodes follow one leader",
    });
    const leader = cluster.leader!;
    const index = cluster.propose(leader.id, "the last command");
    const members = allMembers(leader.core.configuration).map(({ id }) => cluster.node(id));
    const reads = members.map(({ id }) => ({ id, readId: cluster.read(id) }));
    clock.runUntil(() => members.every((node) => node.appliedIndex >= index), {
      ticksMax,
      what: `every node applies ${index}`,
    });
    clock.runUntil(() => reads.every(({ id, readId }) => cluster.readOutcome(id, readId)), {
      ticksMax,
      what: "every read ends",
    });
    this.#awaitEarlierReads(clock, new Set(members));
    assert(cluster.leader === leader, () => `the leader changes from ${leader.id} without a fault`);
    return clock.now;
  }

  /** True if every member follows `leader`, and nothing in progress could depose it. */
  #allFollow(leader: CoreNode): boolean {
    // A leader rejects commands during a leadership transfer.
    if (leader.core.status().transferTarget !== null) return false;
    // A TimeoutNow from an aborted transfer may still be in flight.
    if (this.cluster.inFlight.some(({ message }) => message.type === "timeoutNow")) return false;
    const { latest, committed } = leader.core.membership;
    const { configuration } = latest;
    if (committed !== latest || configuration.votersOld.length > 0) return false;
    if (configuration.promotions.length > 0) return false;
    // The leader still notifies a removed member, whose newer term would depose it.
    const isAhead = ({ id }: { id: number }) => this.cluster.node(id).core.term > leader.core.term;
    if (leader.core.status().followers.some(isAhead)) return false;
    return allMembers(configuration).every(({ id }) => {
      const { core } = this.cluster.node(id);
      return core.term === leader.core.term && core.leaderId === leader.id;
    });
  }

  /**
   * An earlier read may still wait for a confirmation round that the last reads did not need.
   * Datagrams are exempt, because their loss is not reported.
   */
  #awaitEarlierReads(clock: CoreClock, members: ReadonlySet<CoreNode>): void {
    if (this.#options.network === "datagrams") return;
    // A non-member may wait forever for a leader that does not know it.
    const isOfMember = (name: string) => members.has(this.cluster.node(Number(name.split("/")[0])));
    clock.runUntil(() => !this.cluster.checker.readNames.some(isOfMember), {
      ticksMax: ELECTION_TIMEOUT_TICKS,
      what: "every earlier read ends",
    });
  }

  #choose<Choice>(choices: Weighted<Choice>, total: number = totalWeightOf(choices)): Choice {
    let drawn = this.#prng.fraction() * total;
    for (const choice of choices) {
      drawn -= choice[0];
      if (drawn < 0) return choice[1];
    }
    return choices[0]![1];
  }

  /** Sometimes defers the effects, so that those of several inputs are performed together. */
  #flushOrDefer(node: CoreNode): void {
    if (this.#prng.chance(0.8)) {
      this.#pending.delete(node);
      node.flushEffects();
    } else this.#pending.add(node);
  }

  #pickLive(which: (node: CoreNode) => boolean = () => true): CoreNode | null {
    const nodes = this.cluster.nodesUp.filter(which);
    return nodes.length === 0 ? null : this.#prng.pick(nodes);
  }

  #deliver(): void {
    const { cluster } = this;
    if (cluster.inFlight.length === 0) return;
    const picked = this.#prng.pick(cluster.inFlight);
    if (this.#slowLinks.has(`${picked.from}>${picked.to}`) && this.#prng.chance(0.95)) return;
    const message = this.#options.network === "datagrams"
      ? cluster.takeMessage((one) => one === picked)
      : cluster.takeMessage(samePair(picked));
    this.#receive(message!);
  }

  #receive({ from, to, message }: InFlight): void {
    const node = this.cluster.node(to);
    if (!node.isUp) return;
    node.step({ type: "message", from, message });
    this.#flushOrDefer(node);
  }

  #lose(): void {
    if (this.cluster.inFlight.length === 0) return;
    const picked = this.#prng.pick(this.cluster.inFlight);
    this.cluster.drop((one) => one === picked);
  }

  #repeat(): void {
    if (this.cluster.inFlight.length > 0) this.#receive(this.#prng.pick(this.cluster.inFlight));
  }

  #fetch(): void {
    const node = this.#pickLive((one) => one.fetches.length > 0);
    if (node === null) return;
    // An appended entry reaches the log only after the effects are performed.
    node.flushEffects();
    this.#pending.delete(node);
    if (node.fetches.length === 0) return;
    const isCut = this.cluster.cutLinks.has(`${node.id}>${node.fetches[0]!.to}`);
    node.stepFetch(isCut && this.#prng.chance(0.5));
    this.#flushOrDefer(node);
  }

  /** Takes a snapshot and compacts the log, up to the snapshot or to `compactableIndex`. */
  #compact(): void {
    const node = this.#pickLive((one) => one.appliedIndex > one.baseIndex);
    if (node === null) return;
    if (node.isWitness) {
      // A server's driver may compact beyond `compactableIndex`. A witness's driver never does.
      node.flushEffects();
      if (node.core.compactableIndex <= node.baseIndex) return;
    }
    const covered = node.storage.snapshot?.lastIncludedIndex ?? 0;
    if (node.appliedIndex > covered && this.#prng.chance(0.8)) node.takeSnapshot();
    const snapshotIndex = node.storage.snapshot?.lastIncludedIndex ?? 0;
    const bound = this.#prng.chance(0.5) ? snapshotIndex : node.core.compactableIndex;
    const indexMax = Math.min(node.appliedIndex, snapshotIndex, bound);
    if (indexMax <= node.baseIndex) return;
    node.stepCompaction(this.#prng.range(node.baseIndex + 1, indexMax));
    this.#flushOrDefer(node);
  }

  #sendSnapshot(): void {
    const node = this.#pickLive((one) => one.snapshotSends.length > 0);
    if (node === null) return;
    const isCut = this.cluster.cutLinks.has(`${node.id}>${node.snapshotSends[0]!.to}`);
    node.stepSnapshotSend(isCut && this.#prng.chance(0.5));
    this.#flushOrDefer(node);
  }

  #receiveSnapshot(): void {
    const node = this.#pickLive((one) => one.receptions.length > 0);
    if (node === null) return;
    node.stepSnapshotInstall();
    this.#flushOrDefer(node);
  }

  #sync(): void {
    const node = this.#pickLive((one) => one.unsyncedBatchCount > 0);
    if (node === null) return;
    node.stepSync(this.#prng.range(1, node.unsyncedBatchCount));
    this.#flushOrDefer(node);
  }

  #perform(): void {
    for (const node of [...this.#pending]) {
      this.#pending.delete(node);
      if (node.isUp) node.flushEffects();
    }
  }

  #fire(): void {
    const node = this.#pickLive();
    if (node === null || node.timers.size === 0) return;
    const timers = [...node.timers.keys()].map((timer) => [timerWeights[timer], timer] as const);
    node.step({ type: "timer", timer: this.#choose(timers) });
    this.#flushOrDefer(node);
  }

  #propose(): void {
    const node = this.#pickLive((one) => one.core.isLeader);
    if (node === null) return;
    this.cluster.stepProposal(node.id);
    this.#flushOrDefer(node);
  }

  #read(): void {
    const node = this.#pickLive();
    if (node === null) return;
    this.cluster.stepRead(node.id);
    this.#flushOrDefer(node);
  }

  /** Transfers leadership to a random node or, with null, to the most up-to-date one. */
  #transfer(): void {
    const node = this.#pickLive((one) => one.core.isLeader || this.#prng.chance(0.1));
    if (node === null) return;
    const target = this.#prng.pick([null, ...this.cluster.nodes.keys()]);
    node.step({ type: "transferLeadership", target, source: null });
    this.#flushOrDefer(node);
  }

  /** Simulates a sync that exceeds the driver's timeout. */
  #stall(): void {
    const node = this.#pickLive((one) => one.unsyncedBatchCount > 0);
    if (node === null) return;
    node.step({ type: "storageStalled" });
    this.#flushOrDefer(node);
  }

  /** Requests one to three random changes at once. The core rejects invalid ones. */
  #changeMembers(): void {
    const node = this.#pickLive((one) => one.core.isLeader);
    if (node === null) return;
    const ids = this.#prng.shuffle([...this.cluster.nodes.keys()]);
    const actions = this.#options.spares === true ? spareActions : memberActions;
    const changes = ids.slice(0, this.#prng.range(1, 3)).map((id) =>
      this.#changeOf(id, this.#prng.pick(actions))
    );
    const force = this.#prng.chance(0.3);
    node.step({ type: "changeMembership", changes, force, source: null });
    this.#flushOrDefer(node);
  }

  /** Suspends a voter that the leader considers unreachable. It may still be running. */
  #suspend(): void {
    const leader = this.#pickLive((one) => one.core.isLeader);
    const silent = leader?.core.configuration.voters.find(({ id }) => !leader.core.isUp(id));
    if (leader === null || silent === undefined) return;
    const changes = [this.#changeOf(silent.id, "suspend")];
    leader.step({ type: "changeMembership", changes, force: false, source: null });
    this.#flushOrDefer(leader);
  }

  /** Force-removes one or two members, even if that loses the quorum. */
  #remove(): void {
    const leader = this.#pickLive((one) => one.core.isLeader);
    if (leader === null) return;
    const members = allMembers(leader.core.configuration).map(({ id }) => id);
    const ids = this.#prng.shuffle(members.filter((id) => id !== leader.id));
    const gone = ids.slice(0, this.#prng.range(1, 2));
    const changes = gone.map((id) => this.#changeOf(id, "remove"));
    leader.step({ type: "changeMembership", changes, force: true, source: null });
    this.#flushOrDefer(leader);
  }

  /** Wipes a removed node. Its old messages may still be in flight. */
  #wipeNode(): void {
    // Perform pending effects first, because they may append a configuration that re-adds it.
    this.#perform();
    const gone = [...this.cluster.nodes.values()].filter((node) =>
      node.log.length > 0 && !this.cluster.isNeeded(node)
    );
    if (gone.length === 0) return;
    const node = this.#prng.pick(gone);
    this.#pending.delete(node);
    if (node.isUp) this.cluster.crash(node.id);
    // A crash can undo a truncation, and so restore an uncommitted configuration that lists the node.
    if (this.cluster.isNeeded(node)) return;
    this.cluster.startEmpty(node.id);
    this.#replacements += 1;
  }

  /** Adds a non-member with its current instance id. */
  #addNode(): void {
    const leader = this.#pickLive((one) => one.core.isLeader);
    if (leader === null) return;
    const members = allMembers(leader.core.configuration);
    const ids = [...this.cluster.nodes.keys()].filter((id) =>
      members.every((member) => member.id !== id)
    );
    if (ids.length === 0) return;
    const changes = [this.#changeOf(this.#prng.pick(ids), "add")];
    leader.step({ type: "changeMembership", changes, force: true, source: null });
    this.#flushOrDefer(leader);
  }

  #changeOf(id: NodeId, action: MemberAction): MemberChange {
    const change = memberChange({ id, action });
    const { instanceId } = this.cluster.node(id);
    return action.startsWith("add") || action === "suspend" ? { ...change, instanceId } : change;
  }

  #slowDown(): void {
    const [from, to] = this.#pair();
    if (this.#prng.chance(0.5)) this.#slowLinks.clear();
    this.#slowLinks.add(`${from}>${to}`);
  }

  #pair(): [NodeId, NodeId] {
    const [a, b] = this.#prng.shuffle([...this.cluster.nodes.keys()]);
    return [a!, b!];
  }

  #disconnect(): void {
    const [a, b] = this.#pair();
    this.cluster.disconnect(a, b);
    if (this.cluster.inFlight.length % 4 === 0) this.cluster.notifyPeerExited(a, [b]);
  }

  /** Cuts the link between two nodes. With datagrams, the cut may be one-way. */
  #cut(): void {
    const [a, b] = this.#pair();
    if (this.#options.network === "datagrams" && this.#prng.chance(0.5)) {
      this.cluster.cutLinks.add(`${a}>${b}`);
      return;
    }
    this.cluster.disconnect(a, b);
    this.cluster.cut(a, b);
  }

  /** With connections, both ends are notified that earlier messages may have been lost. */
  #heal(): void {
    const pairs = [...this.cluster.cutLinks].map((cut) => cut.split(">").map(Number));
    this.cluster.heal();
    if (this.#options.network === "datagrams") return;
    for (const [a, b] of pairs) if (a! < b!) this.cluster.disconnect(a!, b!);
  }

  #crash(node: CoreNode | null = this.#pickLive()): void {
    if (node === null) return;
    const point = this.#prng.pick([undefined, undefined, "hardState", "logChanges"] as const);
    if (point === undefined) node.flushEffects();
    this.#pending.delete(node);
    const changesKept = this.#prng.range(0, node.unsyncedChangeCount);
    this.cluster.crash(node.id, point === undefined ? { changesKept } : { changesKept, point });
    this.#crashes += 1;
    const peers = [...this.cluster.nodes.keys()].filter((id) => id !== node.id);
    for (const peer of peers) if (this.#prng.chance(0.8)) this.cluster.disconnect(node.id, peer);
    if (this.#crashes % 2 === 0) this.cluster.notifyPeerExited(node.id, peers);
  }

  #restartAny(): void {
    const down = [...this.cluster.nodes.values()].filter((node) => !node.isUp && !node.isDestroyed);
    if (down.length > 0) this.#restart(this.#prng.pick(down));
  }

  #restart(node: CoreNode): void {
    this.cluster.restart(node.id);
    // A restart breaks all connections of the node.
    for (const peer of this.cluster.nodes.keys()) {
      if (peer !== node.id) this.cluster.disconnect(node.id, peer);
    }
  }
}

function samePair(one: InFlight): (other: InFlight) => boolean {
  return (other) => other.from === one.from && other.to === one.to;
}

function totalWeightOf(choices: Weighted<unknown>): number {
  return choices.reduce((sum, [weight]) => sum + weight, 0);
}
