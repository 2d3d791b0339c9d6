/**
 * Extends a random run (core_run.ts) with a witness. Time passes occasionally, so that the witness
 * can become idle or full, and faults are aimed at its state transitions. At the end, one or two
 * voters are destroyed with their disks, and writes must continue.
 */
import { assert } from "../../src/base/assert.ts";
import { allMembers, isVoter } from "../../src/core/consensus/quorum.ts";
import { votingServers } from "../../src/core/consensus/witness_quorum.ts";
import type { CoreClusterOptions } from "../../src/tools/simulator/cores/cluster.ts";
import type { ManualCluster } from "./core_manual_cluster.ts";
import { configurationOf } from "../../src/tools/simulator/cores/log.ts";
import { configurationWithWitness } from "./core_fixtures.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";
import { type Configuration, WITNESS_FORMAT } from "../../src/base/types.ts";
import { CoreClock, ELECTION_TIMEOUT_TICKS } from "./core_clock.ts";
import { WitnessOperator } from "./core_witness_operator.ts";

/** Time limit for each recovery step. A node may have many entries to catch up on. */
const PROGRESS_TICKS_MAX = 30 * ELECTION_TIMEOUT_TICKS;

/** Ticks between proposals while time passes. */
const PROPOSAL_TICKS = 5;

/** A state transition of the witness, or the election of a server that has committed nothing. */
type Transition = "called" | "rested" | "promoted" | "full" | "led" | "elected";

/** How often each transition occurred during the fault phase, and other counters. */
export interface WitnessReport extends Record<Transition, number> {
  replacements: number;
  /** Nodes destroyed at the end of the run, before or after the others recovered. */
  destroyedAtOnce: number;
  destroyedLater: number;
}

interface WitnessPlan {
  /** The number of initial voting servers. */
  readonly nodes: number;
  readonly members?: boolean;
  readonly replacements?: boolean;
}

/** The plan, and callbacks into the main run. */
interface WitnessRunOptions extends WitnessPlan {
  readonly prng: Prng;
  readonly crash: (node: CoreNode) => void;
  readonly restart: (node: CoreNode) => void;
  readonly heal: () => void;
  /** Performs pending effects. */
  readonly perform: () => void;
}

/**
 * The servers, the witness and maybe an extra node. With three servers the witness may join later.
 */
export function witnessMembers({ nodes, members }: WitnessPlan, prng: Prng): CoreClusterOptions {
  const servers = Array.from({ length: nodes }, (_, position) => position + 1);
  const witness = nodes + 1;
  const configuration = nodes % 2 === 1 && prng.chance(0.3)
    ? { ...configurationOf(servers), format: WITNESS_FORMAT }
    : configurationWithWitness(servers, witness);
  return { nodes: witness + (members === true ? 1 : 0), configuration, witness };
}

export class WitnessRun {
  /** Random actions in addition to those of the main run. */
  readonly actions: readonly (readonly [weight: number, action: () => void])[];
  readonly #cluster: ManualCluster;
  readonly #options: WitnessRunOptions;
  readonly #prng: Prng;
  readonly #clock: CoreClock;
  readonly #operator: WitnessOperator;
  readonly #witness: CoreNode;
  /** How many entries the witness can store. */
  readonly #capacity: number;
  /** The probability of a fault at each transition. */
  readonly #faultChance: number;
  /**
   * Change the membership only while the leader's commit index is 0. This tests that a leader
   * starts no change until it knows that the previous change in its log is committed.
   */
  readonly #changesLate: boolean;
  readonly #counts = {
    called: 0,
    rested: 0,
    promoted: 0,
    full: 0,
    led: 0,
    elected: 0,
    destroyedAtOnce: 0,
    destroyedLater: 0,
  };
  /** The leader's status at the last check. */
  #seen = { term: 0, isCalled: false, isFull: false, hasVote: true };
  /** The witness core that was last notified that its storage is full. */
  #notifiedFull: unknown = null;

  /** The cluster must have been created from {@linkcode witnessMembers}. */
  constructor(cluster: ManualCluster, options: WitnessRunOptions) {
    const { prng } = options;
    this.#cluster = cluster;
    this.#options = options;
    this.#prng = prng;
    this.#clock = new CoreClock(cluster, prng.fork("clock"));
    this.#operator = new WitnessOperator(cluster, prng);
    this.#witness = cluster.node(options.nodes + 1);
    this.#capacity = prng.pick([4, 10, Infinity, Infinity]);
    this.#faultChance = prng.pick([0.2, 0.5, 0.8]);
    this.#changesLate = prng.chance(0.3);
    const performed = (action: () => unknown) => () => {
      options.perform();
      action();
    };
    const replacements = options.replacements === true ? 1 : 0;
    this.actions = [
      [2.5, performed(() => this.#passTime())],
      [0.5, () => this.#failNode(this.#anyServer())],
      [0.5, () => this.#restoreAll()],
      [0.5, performed(() => this.#depose())],
      [this.#changesLate ? 0.6 : 0.1, () => this.#cutPower()],
      [options.members === true ? 3 : 0, performed(() => this.#changeMembers())],
      [
        0.5 * replacements,
        performed(() => this.#operator.isReplacing || this.#operator.destroy("any")),
      ],
      [4 * replacements, performed(() => this.#operator.replace())],
    ];
  }

  get report(): WitnessReport {
    return { ...this.#counts, replacements: this.#operator.replacements };
  }

  /** Runs after each step. Returns true if it injected a fault at a transition. */
  watch(): boolean {
    this.#reportSpace();
    this.#provokeLeader();
    const moment = this.#transition();
    if (moment === null) return false;
    this.#counts[moment] += 1;
    if (!this.#prng.chance(this.#faultChance)) return false;
    this.#cluster.addTraceLine(() => `a fault is aimed at: ${moment}`);
    this.#options.perform();
    this.#injectFault(moment);
    return true;
  }

  /** Stops the faults, destroys voters and checks that writes continue. Returns the ticks taken. */
  finish(): number {
    this.#options.perform();
    if (this.#prng.chance(0.3)) this.#isolateHalf();
    const start = this.#clock.now;
    this.#cluster.addTraceLine(() => "the faults stop");
    // Destroy before lagging nodes catch up, if pending membership changes allow it.
    if (this.#prng.chance(0.7)) this.#counts.destroyedAtOnce = this.#destroy();
    this.#restoreAll();
    if (this.#counts.destroyedAtOnce === 0) {
      this.#recover();
      this.#counts.destroyedLater = this.#destroy();
      assert(this.#counts.destroyedLater > 0, "progress: no voter can be destroyed");
    }
    this.#write();
    // Write again later, to catch a leader that activates the witness only when it is elected.
    this.#runUntil("an election timeout passes", (ticks) => ticks > ELECTION_TIMEOUT_TICKS);
    this.#write();
    return this.#clock.now - start;
  }

  /** Isolates up to half of the servers, one at a time, while writes continue. */
  #isolateHalf(): void {
    this.#restoreAll();
    for (let left = Math.floor(this.#options.nodes / 2); left > 0; left -= 1) {
      const { leader } = this.#cluster;
      const server = this.#anyServer();
      if (server !== leader) this.#cluster.isolate(server.id);
      this.#runUntil("time passes", (ticks) => ticks > ELECTION_TIMEOUT_TICKS);
    }
  }

  #destroy(): number {
    const which = this.#prng.pick(["any", "furthest"] as const);
    if (!this.#operator.destroy(which)) return 0;
    return this.#prng.chance(0.7) && this.#operator.destroy(which) ? 2 : 1;
  }

  #transition(): Transition | null {
    const { leader } = this.#cluster;
    if (leader === null) return null;
    const before = this.#seen;
    const { term, configuration, witness } = leader.core.status();
    const { isCalled = false, isFull = false } = witness ?? {};
    const hasVote = isVoter(configuration, this.#witness.id);
    this.#seen = { term, isCalled, isFull, hasVote };
    if (term !== before.term) return leader.isWitness ? "led" : "elected";
    if (hasVote && !before.hasVote) return "promoted";
    if (isFull && !before.isFull) return "full";
    if (isCalled === before.isCalled) return null;
    return isCalled ? "called" : "rested";
  }

  /**
   * Sends requests that a witness leader, or a leader with a stale commit index, must not serve.
   */
  #provokeLeader(): void {
    const cluster = this.#cluster;
    const { leader } = cluster;
    if (leader === null) return;
    const isUnaware = this.#options.members === true &&
      leader.core.commitIndex < cluster.checker.committed.length;
    if (!(leader.isWitness || isUnaware) || !this.#prng.chance(this.#faultChance)) return;
    this.#options.perform();
    if (isUnaware) this.#changeMembers();
    if (!leader.isWitness) return;
    // Simulate a transfer target that cannot campaign.
    cluster.drop(({ from, message }) => from === leader.id && message.type === "timeoutNow");
    const server = this.#anyServer();
    if (server.isUp) cluster.read(server.id);
  }

  #injectFault(moment: Transition): void {
    const { leader } = this.#cluster;
    if (leader === null) return;
    // The new leader does not know the witness's log yet, and activates it with a base.
    if (moment === "elected" && this.#prng.chance(0.7)) return this.#pause(leader, 1);
    // Restore the others as one node fails, so that the quorum depends on a lagging node.
    if (this.#prng.chance(0.5)) this.#restoreAll();
    const other = this.#prng.pick([leader, this.#witness, this.#anyServer(), this.#anyServer()]);
    this.#failNode(other);
  }

  /** Pauses the leader for some election timeouts and disconnects it from the servers. */
  #pause(leader: CoreNode, timeouts: number): void {
    for (let passed = 0; passed < timeouts; passed += 1) leader.fire("quorum");
    for (const { id, isWitness } of this.#cluster.nodes.values()) {
      if (id !== leader.id && !isWitness) this.#cluster.disconnect(leader.id, id);
    }
  }

  /** Deposes the leader while the witness is active. A restart may reset its commit index too. */
  #depose(): void {
    const { leader } = this.#cluster;
    if (leader?.core.status().witness?.isCalled !== true) return;
    this.#pause(leader, 2);
    if (!this.#witness.isUp || this.#prng.chance(0.5)) return;
    this.#options.crash(this.#witness);
    this.#options.restart(this.#witness);
  }

  /** Restarts all running nodes, which resets their commit indexes. */
  #cutPower(): void {
    const nodes = this.#cluster.nodesUp;
    for (const node of nodes) this.#options.crash(node);
    for (const node of nodes) this.#options.restart(node);
  }

  #changeMembers(): void {
    const { leader, checker } = this.#cluster;
    if (leader === null) return;
    if (this.#changesLate && (leader.core.commitIndex > 0 || checker.committed.length === 0)) {
      return;
    }
    if (this.#prng.chance(0.4) && !this.#operator.isReplacing) this.#operator.makeEven(leader);
    else this.#operator.change(leader);
  }

  #anyServer(): CoreNode {
    return this.#prng.pick([...this.#cluster.nodes.values()].filter((node) => !node.isWitness));
  }

  /** Crashes or restarts the node, or cuts it off from the servers or from all nodes. */
  #failNode(node: CoreNode): void {
    if (!node.isUp) return;
    const cluster = this.#cluster;
    const how = this.#prng.pick(["crash", "crash", "restart", "servers", "all"] as const);
    if (how === "all") return cluster.isolate(node.id);
    if (how === "servers") {
      const others = [...cluster.nodes.values()].filter((one) => one !== node && !one.isWitness);
      for (const { id } of others) cluster.cut(node.id, id);
      return;
    }
    this.#options.crash(node);
    if (how === "restart") this.#options.restart(node);
  }

  #restoreAll(): void {
    this.#options.heal();
    for (const node of this.#cluster.nodes.values()) {
      if (!node.isUp && !node.isDestroyed) this.#options.restart(node);
    }
  }

  /** Runs the clock without healing anything. Stops early if a fault is injected. */
  #passTime(): void {
    for (let ticks = this.#prng.range(1, 2 * ELECTION_TIMEOUT_TICKS); ticks > 0; ticks -= 1) {
      this.#propose();
      this.#clock.tick();
      if (this.watch()) return;
    }
  }

  #propose(): void {
    const { leader } = this.#cluster;
    if (leader === null || this.#clock.now % PROPOSAL_TICKS !== 0) return;
    this.#cluster.stepProposal(leader.id);
    leader.flushEffects();
  }

  #reportSpace(): void {
    const witness = this.#witness;
    if (!witness.isUp) return;
    const isFull = witness.log.length - witness.baseIndex >= this.#capacity;
    if (isFull === (this.#notifiedFull === witness.core)) return;
    this.#notifiedFull = isFull ? witness.core : null;
    witness.run({ type: "storageRoom", isFull });
  }

  /** Runs the clock while proposing commands. */
  #runUntil(what: string, condition: (ticks: number) => boolean): void {
    const start = this.#clock.now;
    this.#clock.runUntil(() => {
      this.#reportSpace();
      this.#propose();
      return condition(this.#clock.now - start);
    }, { ticksMax: PROGRESS_TICKS_MAX, what });
  }

  /** Runs until destroyed nodes are replaced, promotions are done and the witness is a voter. */
  #recover(): void {
    const { checker } = this.#cluster;
    const hasVote = (one: Configuration): boolean =>
      one.voters.some(({ id }) => id === one.witness);
    const isEven = (one: Configuration): boolean => votingServers(one).length % 2 === 0;
    this.#runUntil("the witness has a vote, rests, and stores nothing", () => {
      this.#operator.replace();
      if (!this.#isSettled()) return false;
      if (hasVote(checker.configuration!)) return true;
      // The witness's last response may predate a fault, so wait for a new one.
      this.#runUntil("it is heard", (ticks) => ticks > ELECTION_TIMEOUT_TICKS && this.#isSettled());
      const before = checker.configuration!;
      const index = checker.committed.length;
      this.#operator.makeEven(this.#cluster.leader!);
      this.#runUntil("the change of the members ends", () => this.#isSettled());
      // The witness knows that it is a member, so it must vote exactly if the server count is even.
      const made = checker.committed.slice(index).flatMap((entry) => entry.configuration ?? []);
      assert(
        before.witness === undefined || made.every((one) => hasVote(one) === isEven(one)),
        "witness vote: an idle witness must get a vote when the servers become even",
      );
      return false;
    });
  }

  #isSettled(): boolean {
    const { leader } = this.#cluster;
    if (leader === null || leader.isWitness || this.#operator.isReplacing) return false;
    const { latest, committed } = leader.core.membership;
    const { votersOld, promotions, witness } = latest.configuration;
    if (committed !== latest || votersOld.length + promotions.length > 0) return false;
    if (latest.index > 0 && latest.configuration !== this.#cluster.checker.configuration) {
      return false;
    }
    if (witness === undefined) return true;
    const { log, baseIndex } = this.#witness;
    if (log.length > baseIndex || log.at(-1)?.term !== leader.core.term) return false;
    const status = leader.core.status();
    return status.witness?.isCalled === false &&
      status.followers.some(({ id, matchIndex }) => id === witness && matchIndex === baseIndex);
  }

  /** A new command is committed, and applied by every server that is left. */
  #write(): void {
    const { checker, nodes } = this.#cluster;
    const index = Math.max(...[...nodes.values()].map(({ log }) => log.length));
    const isCommand = ({ payload }: { payload: string }): boolean => payload.startsWith("command");
    this.#runUntil("writes go on", () => {
      this.#operator.demoteIfAwaited();
      return checker.committed.slice(index).some(isCommand);
    });
    const { length: lastIndex } = checker.committed;
    this.#runUntil(
      `every server that is left applies ${lastIndex}`,
      () =>
        allMembers(checker.configuration!).map(({ id }) => nodes.get(id)!).every((node) =>
          node.isWitness || node.isDestroyed || node.appliedIndex >= lastIndex
        ),
    );
  }
}
