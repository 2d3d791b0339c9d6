/**
 * A node's contact with its leader: who it is, when it was heard, and how old the state here is.
 *
 * # How old a state is
 *
 * That is the time since a moment at which it held everything that was committed. A node cannot
 * know that of the present; it knows it of a moment of its own clock for which a leader proved a
 * commit index (consensus/confirmation.ts), once that is applied here together with an entry of
 * that leader's own term: then nothing of an earlier term is missing either. So a node that starts
 * and applies its log again has no age that is good enough for anybody before it has caught up, and
 * neither a message that waited nor a leader that is cut off makes a state look younger than it is.
 *
 * Only a number for that moment travels to the leader and back: the moment itself never leaves the
 * node, so that no other clock and no journey counts. A process starts at a random number, so that
 * what an earlier one of this node gave out means nothing to it.
 *
 * A clock may stand still, with its whole virtual machine for example, while the time of day goes
 * on: the age is what has passed by whichever clock says more.
 *
 * @module
 */
import type { SoftState } from "../../consensus/effects.ts";
import type { Input } from "../../consensus/input.ts";
import { hasQuorum, memberOf } from "../../consensus/quorum.ts";
import { NotLeaderError } from "../../../base/errors.ts";
import { AGE_TOKEN_MS, AGE_TOKENS_KEPT } from "../../../base/limits.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { Index, Term } from "../../../base/types.ts";
import type { DriverOptions } from "../driver_options.ts";
import type { Facts } from "../inbox.ts";
import type { LeaderHint } from "./requests.ts";

type LeaderContactOptions = Pick<DriverOptions, "clock" | "consensus" | "random" | "logger">;

/** One node's contact with its leader, or as leader with a quorum. */
export class LeaderContact {
  readonly #options: LeaderContactOptions;
  readonly #driver: Facts;
  readonly #tokens: AgeTokens;
  readonly #freshness: Freshness;
  #heardAtMs = -Infinity;
  /** The token that the core puts into answers, and the latest one that was proven. */
  #token = 0;
  #provenToken = 0;
  #knewLeader = false;
  #lastTerm: Term = 0;
  #changesCount = 0;

  /** Nobody was heard yet. */
  constructor(options: LeaderContactOptions, driver: Facts) {
    this.#options = options;
    this.#driver = driver;
    this.#tokens = new AgeTokens(options.clock, options.random.uint32());
    this.#freshness = new Freshness(options.clock);
  }

  /** Milliseconds since a leader was heard; 0 at a leader. */
  get ageMs(): number {
    if (this.#options.consensus.isLeader) return 0;
    return this.#options.clock.nowMs() - this.#heardAtMs;
  }

  /**
   * Milliseconds since the state here is known to have held everything that was committed; infinite
   * where that is not known since the start.
   */
  get stateAgeMs(): number {
    const { clock, consensus } = this.#options;
    if (consensus.isLeader && this.#isAlone) {
      const now = { atMs: clock.nowMs(), wallMs: clock.wallMs() };
      this.#freshness.proven(now, consensus.term, consensus.commitIndex);
    }
    this.#noteApplied();
    return this.#freshness.ageMs;
  }

  /** Who leads, as this node knows it; the address is empty where only the id is known. */
  get leader(): LeaderHint | null {
    const { leaderId, configuration } = this.#options.consensus;
    if (leaderId === null) return null;
    return { id: leaderId, address: memberOf(configuration, leaderId)?.address ?? "" };
  }

  /** The error for what only a leader takes, with the one to go to. */
  notLeader(): NotLeaderError {
    const { witness } = this.#options.consensus.configuration;
    // A witness leads for a moment, and serves nobody.
    const leader = this.leader?.id === witness ? null : this.leader;
    return new NotLeaderError(leader?.id ?? null, leader?.address || null);
  }

  /** How often somebody else led, or led again, than before. */
  get changesCount(): number {
    return this.#changesCount;
  }

  /** Role, term or leader changed: tells people who leads, by a log line. */
  roleChanged({ role, term, leaderId: leader }: SoftState): void {
    const { logger } = this.#options;
    // There is one leader a term (§5.2).
    if (leader !== null && term !== this.#lastTerm) {
      this.#lastTerm = term;
      this.#changesCount += 1;
    }
    // Who leads is worth a line; who tries to, again and again while a quorum is away, is not.
    if (role === "leader") logger.info("Became leader", { event: "leader", term });
    else if (leader !== null) logger.info("Following a leader", { event: "leader", term, leader });
    else if (this.#knewLeader) logger.warn("No leader is known", { event: "no_leader", term });
    else logger.debug("No leader is known", { role, term });
    this.#knewLeader = leader !== null;
  }

  /** Has the core take an input. */
  step(input: Input): void {
    const { consensus, clock } = this.#options;
    const ledTerm = consensus.isLeader ? consensus.term : null;
    const isRequest = input.type === "message" && input.message.type === "appendEntriesRequest";
    // The moment comes before anything that the step makes known.
    if (isRequest || (input.type === "timer" && input.timer === "heartbeat")) {
      this.#tellToken(clock.nowMs());
    }
    consensus.step(input);
    if (consensus.isLeader) {
      this.#proven(consensus.provenToken, consensus.term, consensus.commitIndex);
    }
    if (ledTerm !== null && (!consensus.isLeader || consensus.term !== ledTerm)) {
      this.#heardAtMs = clock.nowMs();
    }
    if (input.type !== "message" || input.message.term !== consensus.term) return;
    const { message } = input;
    if (message.type === "appendEntriesRequest") {
      this.#heardAtMs = clock.nowMs();
      this.#proven(message.provenToken, message.term, message.leaderCommit);
    } else if (message.type === "installSnapshotRequest") this.#heardAtMs = clock.nowMs();
  }

  /** A single voter is its own quorum: nobody commits anything without it, at any moment. */
  get #isAlone(): boolean {
    const { configuration, nodeId } = this.#options.consensus;
    return hasQuorum(configuration, (id) => id === nodeId);
  }

  #tellToken(nowMs: number): void {
    const token = this.#tokens.at(nowMs);
    if (token === this.#token) return;
    this.#token = token;
    this.#options.consensus.step({ type: "ageToken", token });
  }

  /** The first message that tells a token says all: the next ones know of later commits, too. */
  #proven(token: number, term: Term, commitIndex: Index): void {
    if (token === this.#provenToken) return;
    this.#provenToken = token;
    const moment = this.#tokens.momentOf(token);
    if (moment === null) return;
    this.#noteApplied();
    this.#freshness.proven(moment, term, commitIndex);
  }

  #noteApplied(): void {
    if (this.#driver.isRestoring) return;
    this.#freshness.applied(this.#driver.appliedIndex, this.#driver.appliedTerm);
  }
}

/** A moment, by both clocks of this machine. */
interface Moment {
  readonly atMs: number;
  readonly wallMs: number;
}

/** The moments of one process. */
export class AgeTokens {
  readonly #clock: Clock;
  /** By number, wrapped around. */
  readonly #atMs = new Float64Array(AGE_TOKENS_KEPT);
  readonly #wallMs = new Float64Array(AGE_TOKENS_KEPT);
  #latest: number;
  #latestAtMs = -Infinity;
  #count = 0;

  /** Creates numbers that follow `start`, of 32 bits. */
  constructor(clock: Clock, start: number) {
    this.#clock = clock;
    this.#latest = start >>> 0;
  }

  /** The number for `nowMs`, or for a moment shortly before; never 0. */
  at(nowMs: number): number {
    if (nowMs - this.#latestAtMs < AGE_TOKEN_MS) return this.#latest;
    // 0 says that there is none; the number that is left out was never given away.
    const step = this.#latest === 0xffffffff ? 2 : 1;
    this.#latest = (this.#latest + step) >>> 0;
    this.#count += step;
    const place = this.#latest % AGE_TOKENS_KEPT;
    this.#latestAtMs = nowMs;
    this.#atMs[place] = nowMs;
    this.#wallMs[place] = this.#clock.wallMs();
    return this.#latest;
  }

  /** The moment of a number; null where it is forgotten, or was never given out. */
  momentOf(token: number): Moment | null {
    const distance = (this.#latest - token) >>> 0;
    if (token === 0 || distance >= Math.min(this.#count, AGE_TOKENS_KEPT)) return null;
    const place = token % AGE_TOKENS_KEPT;
    return { atMs: this.#atMs[place]!, wallMs: this.#wallMs[place]! };
  }
}

/** Everything committed before a moment is at or below an index, or in an entry of a later term. */
interface Proof {
  readonly moment: Moment;
  readonly term: Term;
  readonly commitIndex: Index;
}

/** The age of one node's state. */
export class Freshness {
  readonly #clock: Clock;
  /** The latest moment of which the state is known to be complete. */
  #completeAt: Moment | null = null;
  /** The proof that waits for its entries to be applied, and the latest one. */
  #waiting: Proof | null = null;
  #latest: Proof | null = null;

  /** Creates the age of a state of which nothing is known. */
  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Milliseconds since the state is known to have been complete; infinite where it never was. */
  get ageMs(): number {
    const completeAt = this.#completeAt;
    if (completeAt === null) return Infinity;
    const { atMs, wallMs } = completeAt;
    return Math.max(this.#clock.nowMs() - atMs, this.#clock.wallMs() - wallMs);
  }

  /** The leader of `term` is proven to have known all that was committed before `moment`. */
  proven(moment: Moment, term: Term, commitIndex: Index): void {
    this.#latest = { moment, term, commitIndex };
    this.#waiting ??= this.#latest;
  }

  /** The state holds all entries up to `index`, which is of `term`. */
  applied(index: Index, term: Term): void {
    for (;;) {
      const waiting = this.#waiting;
      if (waiting === null || waiting.commitIndex > index || waiting.term > term) return;
      if (waiting.moment.atMs > (this.#completeAt?.atMs ?? -Infinity)) {
        this.#completeAt = waiting.moment;
      }
      this.#waiting = waiting === this.#latest ? null : this.#latest;
    }
  }
}
