/**
 * The timers that the core arms, on the clock of the runtime. Arming is frequent (each message of a
 * leader arms two), so a timer of the runtime that would fire too early is kept and set again when
 * it fires, instead of being cancelled each time.
 *
 * # Who succeeds a leader whose process is gone
 *
 * The voters notice that at about the same time: each connection with it ends, and its address
 * refuses a new one. If all of them stood at once, votes would be split; so each gives those before
 * it, by id, the time to be elected.
 *
 * A turn is a guess of how long an election takes. If it is wrong, a candidate more stands, which
 * is as safe as any election, and votes may be split; so turns come again, later each time, and at
 * worst the election timeout decides as it does without this.
 *
 * # Who succeeds a leader whose machine is dead
 *
 * That refuses nothing, so only its silence tells, and nobody stands before an election timeout of
 * it has passed: so long lasts the promise that each has given. Then each voter has one turn, by
 * id, and the random part of its election timer comes behind the last one. The first waits for a
 * turn as well, as the others may have heard the leader a little later.
 *
 * That random part is also patience with a leader that is only slow, and turns depose one a little
 * sooner that stops without warning. So where its leader has faltered of late, or it has stood
 * still itself, a node takes no turn, and makes up for that: it draws from the later half.
 *
 * @module
 */
import type { Consensus } from "../consensus/consensus.ts";
import type { TimerChange } from "../consensus/effects.ts";
import type { Timer } from "../consensus/input.ts";
import { votingServers } from "../consensus/witness_quorum.ts";
import type { TimerHandle } from "../../base/runtime/runtime.ts";
import type { Term } from "../../base/types.ts";
import type { DriverOptions } from "./driver_options.ts";
import type { Inbox } from "./inbox.ts";

/** How long a follower may not know of a commitment when nothing else is sent, at most. */
const COMMIT_NOTICE_MS_MAX = 10;

/**
 * A timer of the runtime may fire so much early by its own rounding; setting it again would spin.
 */
const EARLY_MS_MAX = 1;

/**
 * With a shorter election timeout there are no turns after a silence, in milliseconds: they would
 * gain little, and a slow line or a busy machine is silent for so long without any warning.
 */
const TURNS_TIMEOUT_MS_MIN = 500;

/** A leader that is heard again after more than so many heartbeats has faltered. */
const FALTER_HEARTBEATS = 2.5;

/** For how many election timeouts that is remembered. */
const FALTER_ELECTION_TIMEOUTS = 30;

const TWO_POW_32 = 4294967296;

/** On what the turns of a succession depend. */
type SuccessionOptions = Pick<DriverOptions, "random" | "heartbeatMs"> & {
  readonly consensus: Pick<Consensus, "nodeId" | "leaderId" | "configuration">;
};

type TimerOptions =
  & SuccessionOptions
  & Pick<DriverOptions, "clock" | "electionTimeoutMs" | "owedMs">
  & { readonly consensus: Pick<Consensus, "term"> };

interface ArmedTimer {
  /** When it expires, or infinity where it is not armed. */
  deadlineMs: number;
  /** How long that was when it was armed last. */
  durationMs: number;
  /** The timer of the runtime, and when it fires. */
  handle: TimerHandle | null;
  firesAtMs: number;
}

/** The timers of one node. */
export class Timers {
  readonly #options: TimerOptions;
  readonly #driver: Pick<Inbox, "push">;
  readonly #succession: SuccessionTurns;
  readonly #owedUntilMs: number;
  readonly #timers = new Map<Timer, ArmedTimer>();
  /** Timers whose expiry the core has not been told. */
  readonly #due = new Set<Timer>();
  /** Timers that were armed anew or canceled before the core was told of their expiry. */
  readonly #overtaken = new Set<Timer>();
  /** When a leader was last heard, and of which term. */
  #heardMs = 0;
  #heardTerm: Term = 0;
  /** When one was last heard again that had faltered. */
  #falteredMs = -Infinity;
  /** The timer of this node's turn to succeed a silent leader. */
  #turn: TimerHandle | null = null;

  /** Creates timers that tell `driver` when they expire. */
  constructor(options: TimerOptions, driver: Pick<Inbox, "push">) {
    this.#options = options;
    this.#driver = driver;
    this.#succession = new SuccessionTurns(options);
    this.#owedUntilMs = options.clock.nowMs() + (options.owedMs ?? 0);
  }

  /** Arms or cancels as the core wants. */
  change(change: TimerChange): void {
    const timer = this.#timer(change.timer);
    if (this.#due.delete(change.timer)) this.#overtaken.add(change.timer);
    if (!change.armed) {
      timer.deadlineMs = Infinity;
      return;
    }
    timer.durationMs = this.#delayMs(change.timer);
    const nowMs = this.#options.clock.nowMs();
    timer.deadlineMs = nowMs + timer.durationMs;
    if (change.timer === "leaderContact") this.#leaderHeard(nowMs);
    // A promise that is shorter does not end one of an earlier life.
    if (change.timer === "promise" && timer.deadlineMs < this.#owedUntilMs) {
      timer.deadlineMs = this.#owedUntilMs;
    }
    if (timer.handle !== null && timer.firesAtMs <= timer.deadlineMs) return;
    this.#set(change.timer, timer);
  }

  /**
   * Whether an expiry that the core is about to be told is void. It waits for a turn, or
   * for a hard state that is being written, and meanwhile a message may have armed the timer anew.
   */
  takeOvertaken(timer: Timer): boolean {
    if (this.#overtaken.delete(timer)) return true;
    this.#due.delete(timer);
    return false;
  }

  /** The election timer, for people; null where it is not armed. */
  get election(): { readonly leftMs: number; readonly durationMs: number } | null {
    const { deadlineMs, durationMs } = this.#timer("election");
    if (deadlineMs === Infinity) return null;
    return { leftMs: Math.max(0, deadlineMs - this.#options.clock.nowMs()), durationMs };
  }

  /** Cancels all. */
  close(): void {
    for (const timer of this.#timers.values()) {
      timer.deadlineMs = Infinity;
      if (timer.handle !== null) this.#options.clock.clearTimer(timer.handle);
      timer.handle = null;
    }
    this.#cancelTurn();
  }

  #timer(name: Timer): ArmedTimer {
    let timer = this.#timers.get(name);
    if (timer === undefined) {
      timer = { deadlineMs: Infinity, durationMs: 0, handle: null, firesAtMs: Infinity };
      this.#timers.set(name, timer);
    }
    return timer;
  }

  #set(name: Timer, timer: ArmedTimer): void {
    if (timer.handle !== null) this.#options.clock.clearTimer(timer.handle);
    timer.firesAtMs = timer.deadlineMs;
    const delayMs = Math.max(0, timer.deadlineMs - this.#options.clock.nowMs());
    timer.handle = this.#options.clock.setTimer(() => this.#fire(name, timer), delayMs);
  }

  #fire(name: Timer, timer: ArmedTimer): void {
    timer.handle = null;
    if (timer.deadlineMs === Infinity) return;
    const lateMs = this.#options.clock.nowMs() - timer.deadlineMs;
    if (lateMs < -EARLY_MS_MAX) {
      this.#set(name, timer);
      return;
    }
    if (name === "election" && lateMs > this.#options.electionTimeoutMs) {
      // This process stood still: the leader's messages of that time wait to be read. Campaigning
      // now would depose a leader that never failed.
      this.change({ timer: name, armed: true });
      return;
    }
    timer.deadlineMs = Infinity;
    if (name === "succession") this.#succession.come();
    if (name === "leaderContact") this.#awaitTurn(lateMs);
    this.#due.add(name);
    this.#driver.push({ type: "timer", timer: name });
  }

  #leaderHeard(nowMs: number): void {
    const { heartbeatMs, consensus: { term } } = this.#options;
    const isLate = nowMs - this.#heardMs > FALTER_HEARTBEATS * heartbeatMs;
    if (isLate && term === this.#heardTerm) this.#falteredMs = nowMs;
    this.#heardMs = nowMs;
    this.#heardTerm = term;
    this.#cancelTurn();
  }

  /** The leader has been silent for an election timeout, and for `lateMs` more. */
  #awaitTurn(lateMs: number): void {
    const { clock, random, heartbeatMs, electionTimeoutMs, consensus } = this.#options;
    const { nodeId, leaderId, configuration } = consensus;
    const election = this.#timer("election");
    if (leaderId === null || configuration.witness === nodeId) return;
    if (election.deadlineMs === Infinity) return;
    const turnMs = turnMsOf(heartbeatMs);
    const turnsMs = turnMs * votingServers(configuration).length;
    if (electionTimeoutMs < TURNS_TIMEOUT_MS_MIN || turnsMs >= electionTimeoutMs) return;
    const nowMs = clock.nowMs();
    const isCalm = lateMs <= heartbeatMs &&
      nowMs - this.#falteredMs >= FALTER_ELECTION_TIMEOUTS * electionTimeoutMs;
    const leastMs = isCalm ? turnsMs : electionTimeoutMs / 2;
    const leftMs = leastMs + (electionTimeoutMs - leastMs) * random.uint32() / TWO_POW_32;
    election.deadlineMs = nowMs + leftMs;
    election.durationMs = election.deadlineMs - this.#heardMs;
    this.#set("election", election);
    if (!isCalm) return;
    const dueMs = nowMs - lateMs + turnMs * (1 + rankOf(consensus));
    this.#turn = clock.setTimer(() => {
      this.#turn = null;
      if (clock.nowMs() - dueMs <= heartbeatMs) this.#driver.push({ type: "leaderSilent" });
    }, Math.max(0, dueMs - nowMs));
  }

  #cancelTurn(): void {
    if (this.#turn === null) return;
    this.#options.clock.clearTimer(this.#turn);
    this.#turn = null;
  }

  #delayMs(timer: Timer): number {
    const { heartbeatMs, electionTimeoutMs, random, consensus } = this.#options;
    switch (timer) {
      case "heartbeat":
        return heartbeatMs;
      case "succession":
        return this.#succession.delayMs();
      case "commitNotice":
        return Math.min(COMMIT_NOTICE_MS_MAX, heartbeatMs / 2);
      case "leaderContact":
      case "quorum":
      case "promise":
      case "transfer":
        return electionTimeoutMs;
      case "election": {
        // "Election timeouts are chosen randomly from a fixed interval (§5.2)": one to two of them.
        // A witness stands when every server has had its turn.
        const first = consensus.configuration.witness === consensus.nodeId ? 2 : 1;
        return electionTimeoutMs * (first + random.uint32() / TWO_POW_32);
      }
    }
  }
}

/** The least and the most that each voter gives the one before it, in milliseconds. */
const TURN_MS_MIN = 10;
const TURN_MS_MAX = 50;

/** From here on the election timeout comes first, whatever it is. */
const TRIES_MAX = 24;

function turnMsOf(heartbeatMs: number): number {
  return Math.min(TURN_MS_MAX, Math.max(TURN_MS_MIN, heartbeatMs / 2));
}

/** How many have their turns before this node. */
function rankOf({ nodeId, leaderId, configuration }: SuccessionOptions["consensus"]): number {
  return votingServers(configuration).filter(({ id }) => id < nodeId && id !== leaderId).length;
}

/** The turns of one node. */
export class SuccessionTurns {
  readonly #options: SuccessionOptions;
  /** How many turns have come since somebody led. */
  #tries = 0;

  /** Nobody had a turn yet. */
  constructor(options: SuccessionOptions) {
    this.#options = options;
  }

  /**
   * How long this node leaves succession to those before it, in milliseconds. Where its last turn
   * came to nothing, the time to be elected was too short: everybody gets twice as much.
   */
  delayMs(): number {
    const { random, heartbeatMs, consensus } = this.#options;
    // It is the first turn after that leader.
    if (consensus.leaderId !== null) this.#tries = 0;
    const rank = rankOf(consensus);
    const turnMs = turnMsOf(heartbeatMs);
    const before = this.#tries === 0 ? rank : rank + 1;
    // A little by chance, for nodes that do not agree on who is before them.
    return turnMs * 2 ** this.#tries * (before + random.uint32() / TWO_POW_32 / 4);
  }

  /** A turn has come. */
  come(): void {
    this.#tries = Math.min(TRIES_MAX, this.#tries + 1);
  }
}
