/**
 * What a witness adds to a random run of cores (core_run.ts). Time passes now and then, for only so
 * does a witness come to rest or fill up, and faults are aimed at the moments at which its part
 * changes. In the end a voter is destroyed with its disk, of five perhaps two, and writes must
 * go on.
 *
 * @module
 */
import { assert } from "../../src/base/assert.ts";
import { allMembers, isVoter } from "../../src/core/consensus/quorum.ts";
import { votingServers } from "../../src/core/consensus/witness_quorum.ts";
import type { CoreCluster, CoreClusterOptions } from "../../src/tools/simulator/cores/cluster.ts";
import { configurationOf, configurationWithWitness } from "../../src/tools/simulator/cores/log.ts";
import type { CoreNode } from "../../src/tools/simulator/cores/node.ts";
import type { Prng } from "../../src/tools/simulator/prng.ts";
import { type Configuration, WITNESS_FORMAT } from "../../src/base/types.ts";
import { CoreClock, ELECTION_TIMEOUT_TICKS } from "./core_clock.ts";
import { WitnessOperator } from "./core_witness_operator.ts";

/** How long a healed cluster may take for one thing; a disk may have a long way to catch up. */
const PROGRESS_TICKS_MAX = 30 * ELECTION_TIMEOUT_TICKS;

/** While time passes, a command is proposed every so many ticks. */
const PROPOSAL_TICKS = 5;

/** When the part of the witness changes, or a server is elected and has committed nothing yet. */
type Moment = "called" | "rested" | "promoted" | "full" | "led" | "elected";

/** How often a run met each moment while there were faults, and what else it did. */
export interface WitnessReport extends Record<Moment, number> {
  replacements: number;
  /** Nodes that were destroyed in the end, before the others had recovered or after. */
  destroyedAtOnce: number;
  destroyedLater: number;
}

/** What of a run decides its members. */
interface WitnessPlan {
  /** The servers that vote at first. */
  readonly nodes: number;
  readonly members?: boolean;
  readonly replacements?: boolean;
}

/** The plan, and the moves that every run has. */
interface WitnessRunOptions extends WitnessPlan {
  readonly prng: Prng;
  readonly crash: (node: CoreNode) => void;
  readonly restart: (node: CoreNode) => void;
  readonly heal: () => void;
  /** Performs the effects that wait. */
  readonly perform: () => void;
}

/** The servers, the witness, and a server to spare. Beside three it may have to join first. */
export function witnessMembers({ nodes, members }: WitnessPlan, prng: Prng): CoreClusterOptions {
  const servers = Array.from({ length: nodes }, (_, position) => position + 1);
  const witness = nodes + 1;
  const configuration = nodes % 2 === 1 && prng.chance(0.3)
    ? { ...configurationOf(servers), format: WITNESS_FORMAT }
    : configurationWithWitness(servers, witness);
  return { nodes: witness + (members === true ? 1 : 0), configuration, witness };
}

/** The witness's part of one run. */
export class WitnessRun {
  /** What is done at random, besides what every run does. */
  readonly actions: readonly (readonly [weight: number, action: () => void])[];
  readonly #cluster: CoreCluster;
  readonly #options: WitnessRunOptions;
  readonly #prng: Prng;
  readonly #clock: CoreClock;
  readonly #operator: WitnessOperator;
  readonly #witness: CoreNode;
  /** How many entries the witness has room for. */
  readonly #room: number;
  /** How likely a fault is at a moment. */
  readonly #aim: number;
  /**
   * The members are left alone unless a leader knows of no commit at all: one that has a change in
   * its log and does not know that it is committed begins no other, for that reason alone.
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
  /** What was seen last of the leader. */
  #seen = { term: 0, isCalled: false, isFull: false, hasVote: true };
  /** The core of the witness that was told last that it is full. */
  #toldFull: unknown = null;

  /** Prepares the run of a cluster that was made of {@linkcode witnessMembers}. */
  constructor(cluster: CoreCluster, options: WitnessRunOptions) {
    const { prng } = options;
    this.#cluster = cluster;
    this.#options = options;
    this.#prng = prng;
    this.#clock = new CoreClock(cluster, prng.fork("clock"));
    this.#operator = new WitnessOperator(cluster, prng);
    this.#witness = cluster.node(options.nodes + 1);
    this.#room = prng.pick([4, 10, Infinity, Infinity]);
    this.#aim = prng.pick([0.2, 0.5, 0.8]);
    this.#changesLate = prng.chance(0.3);
    const performed = (action: () => unknown) => () => {
      options.perform();
      action();
    };
    const replacements = options.replacements === true ? 1 : 0;
    this.actions = [
      [2.5, performed(() => this.#passTime())],
      [0.5, () => this.#sendAway(this.#anyServer())],
      [0.5, () => this.#bringBack()],
      [0.5, performed(() => this.#depose())],
      [this.#changesLate ? 0.6 : 0.1, () => this.#cutPower()],
      [options.members === true ? 3 : 0, performed(() => this.#changeMembers())],
      [
        0.5 * replacements,
        performed(() => this.#operator.isMourning || this.#operator.destroy("any")),
      ],
      [4 * replacements, performed(() => this.#operator.replace())],
    ];
  }

  /** What the run has done. */
  get report(): WitnessReport {
    return { ...this.#counts, replacements: this.#operator.replacements };
  }

  /** After each step: tells the witness of its room, and may strike. Returns whether it did. */
  watch(): boolean {
    this.#tellRoom();
    this.#pester();
    const moment = this.#moment();
    if (moment === null) return false;
    this.#counts[moment] += 1;
    if (!this.#prng.chance(this.#aim)) return false;
    this.#cluster.note(() => `a fault is aimed at: ${moment}`);
    this.#options.perform();
    this.#strike(moment);
    return true;
  }

  /** No more faults but the loss of disks; returns how many ticks it took to get over it. */
  finish(): number {
    this.#options.perform();
    if (this.#prng.chance(0.3)) this.#leaveBehind();
    const start = this.#clock.now;
    this.#cluster.note(() => "the faults stop");
    // Before those who lag have caught up, where the changes under way allow it.
    if (this.#prng.chance(0.7)) this.#counts.destroyedAtOnce = this.#destroy();
    this.#bringBack();
    if (this.#counts.destroyedAtOnce === 0) {
      this.#recover();
      this.#counts.destroyedLater = this.#destroy();
      assert(this.#counts.destroyedLater > 0, "progress: the cluster can spare no voter");
    }
    this.#write();
    // A leader that calls the witness only when it is elected, or one that has to do without it.
    this.#runUntil("an election timeout passes", (ticks) => ticks > ELECTION_TIMEOUT_TICKS);
    this.#write();
    return this.#clock.now - start;
  }

  /** Half of the servers are cut off, one after the other, while writes go on. */
  #leaveBehind(): void {
    this.#bringBack();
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

  #moment(): Moment | null {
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

  /** Wants of a leader what it must not do: a witness, or one that knows too little yet. */
  #pester(): void {
    const cluster = this.#cluster;
    const { leader } = cluster;
    if (leader === null) return;
    const isUnaware = this.#options.members === true &&
      leader.core.commitIndex < cluster.checker.committed.length;
    if (!(leader.isWitness || isUnaware) || !this.#prng.chance(this.#aim)) return;
    this.#options.perform();
    if (isUnaware) this.#changeMembers();
    if (!leader.isWitness) return;
    // As if who is asked to stand were unfit to.
    cluster.drop(({ from, message }) => from === leader.id && message.type === "timeoutNow");
    const server = this.#anyServer();
    if (server.isUp) cluster.read(server.id);
  }

  #strike(moment: Moment): void {
    const { leader } = this.#cluster;
    if (leader === null) return;
    // It does not know yet what the witness has, and calls it with a base.
    if (moment === "elected" && this.#prng.chance(0.7)) return this.#standStill(leader, 1);
    // One leaves as another comes back: who comes has missed something.
    if (this.#prng.chance(0.5)) this.#bringBack();
    const other = this.#prng.pick([leader, this.#witness, this.#anyServer(), this.#anyServer()]);
    this.#sendAway(other);
  }

  /** A leader stands still for some election timeouts, and loses the servers meanwhile. */
  #standStill(leader: CoreNode, timeouts: number): void {
    for (let passed = 0; passed < timeouts; passed += 1) leader.fire("quorum");
    for (const { id, isWitness } of this.#cluster.nodes.values()) {
      if (id !== leader.id && !isWitness) this.#cluster.disconnect(leader.id, id);
    }
  }

  /** While the witness stands in, all forget who leads, and perhaps it what is committed. */
  #depose(): void {
    const { leader } = this.#cluster;
    if (leader?.core.status().witness?.isCalled !== true) return;
    this.#standStill(leader, 2);
    if (!this.#witness.isUp || this.#prng.chance(0.5)) return;
    this.#options.crash(this.#witness);
    this.#options.restart(this.#witness);
  }

  /** All that run start again, and know of no commit. */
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
    if (this.#prng.chance(0.4) && !this.#operator.isMourning) this.#operator.makeEven(leader);
    else this.#operator.change(leader);
  }

  #anyServer(): CoreNode {
    return this.#prng.pick([...this.#cluster.nodes.values()].filter((node) => !node.isWitness));
  }

  /** A node crashes, for a moment or for longer, or is cut off from the servers or from all. */
  #sendAway(node: CoreNode): void {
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

  #bringBack(): void {
    this.#options.heal();
    for (const node of this.#cluster.nodes.values()) {
      if (!node.isUp && !node.isDestroyed) this.#options.restart(node);
    }
  }

  /** Whatever is broken stays so; random steps go on where a fault has struck. */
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
    leader.perform();
  }

  #tellRoom(): void {
    const witness = this.#witness;
    if (!witness.isUp) return;
    const isFull = witness.log.length - witness.baseIndex >= this.#room;
    if (isFull === (this.#toldFull === witness.core)) return;
    this.#toldFull = isFull ? witness.core : null;
    witness.run({ type: "storageRoom", isFull });
  }

  /** Lets time pass under load. */
  #runUntil(what: string, condition: (ticks: number) => boolean): void {
    const start = this.#clock.now;
    this.#clock.runUntil(() => {
      this.#tellRoom();
      this.#propose();
      return condition(this.#clock.now - start);
    }, { ticksMax: PROGRESS_TICKS_MAX, what });
  }

  /** Everybody is back, has the vote that is due, and the witness has one. */
  #recover(): void {
    const { checker } = this.#cluster;
    const hasVote = (one: Configuration): boolean =>
      one.voters.some(({ id }) => id === one.witness);
    const isEven = (one: Configuration): boolean => votingServers(one).length % 2 === 0;
    this.#runUntil("the witness has a vote, rests, and stores nothing", () => {
      this.#operator.replace();
      if (!this.#isSettled()) return false;
      if (hasVote(checker.configuration!)) return true;
      // Its last answer may be from before a fault.
      this.#runUntil("it is heard", (ticks) => ticks > ELECTION_TIMEOUT_TICKS && this.#isSettled());
      const before = checker.configuration!;
      const index = checker.committed.length;
      this.#operator.makeEven(this.#cluster.leader!);
      this.#runUntil("the change of the members ends", () => this.#isSettled());
      // It has long known that it is a member: the servers are never even without it.
      const made = checker.committed.slice(index).flatMap((entry) => entry.configuration ?? []);
      assert(
        before.witness === undefined || made.every((one) => hasVote(one) === isEven(one)),
        "witness vote: at rest it gets none in the change that makes the servers even",
      );
      return false;
    });
  }

  #isSettled(): boolean {
    const { leader } = this.#cluster;
    if (leader === null || leader.isWitness || this.#operator.isMourning) return false;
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
    this.#runUntil("writes go on", () => checker.committed.slice(index).some(isCommand));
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
