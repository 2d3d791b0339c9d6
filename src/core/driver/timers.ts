/**
 * Implements the consensus core's timers on the runtime's clock. Timers are re-armed often: every
 * message from the leader re-arms two. A runtime timer that would fire too early is therefore not
 * cancelled. It is set again when it fires.
 *
 * # Elections after the leader's process has exited
 *
 * All voters detect this at about the same time, because their connections to the leader close and
 * reconnecting is refused. If they all campaigned at once, they would split the vote. They
 * therefore campaign in turns, ordered by node id. Each voter waits long enough for the voters
 * before it to be elected.
 *
 * The length of a turn is an estimate of how long an election takes. If it is too short, an
 * additional candidate campaigns. That is safe but may split the vote, so the turns repeat with
 * exponential backoff. In the worst case the normal election timeout applies.
 *
 * # Elections after the leader's host has failed
 *
 * A dead host does not refuse connections, so only a timeout can detect the failure. No voter
 * campaigns before a full election timeout has passed, because each voter has promised that to the
 * leader. After that, each voter gets one turn, ordered by node id. The randomized election timer
 * expires after the last turn. Even the first voter waits for one turn, because the others may have
 * received the leader's last message slightly later.
 *
 * The random part of the election timeout also gives a slow leader time to recover, and turns
 * shorten that time. A node therefore skips its turn if the leader's messages were recently late,
 * or if the node itself was paused. To compensate, it picks its timeout from the upper half of the
 * random range.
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

/** The maximum delay before an otherwise idle leader sends a new commit index. */
const COMMIT_NOTICE_MS_MAX = 10;

/** A timer that fires this early because of rounding counts as expired, to avoid a busy loop. */
const EARLY_MS_MAX = 1;

/**
 * Below this election timeout, voters do not campaign in turns after the leader times out. Turns
 * would gain little, and a slow network or a busy host can cause such a gap without warning.
 */
const TURNS_TIMEOUT_MS_MIN = 500;

/** A gap of this many heartbeats marks the leader as unsteady for `LATE_ELECTION_TIMEOUTS`. */
const LATE_HEARTBEATS = 2.5;

const LATE_ELECTION_TIMEOUTS = 30;

const TWO_POW_32 = 4294967296;

type SuccessionOptions = Pick<DriverOptions, "random" | "heartbeatMs"> & {
  readonly consensus: Pick<Consensus, "nodeId" | "leaderId" | "configuration">;
};

type TimerOptions =
  & SuccessionOptions
  & Pick<DriverOptions, "clock" | "electionTimeoutMs" | "startupPromiseMs">
  & { readonly consensus: Pick<Consensus, "term"> };

interface ArmedTimer {
  /** Monotonic time, or `Infinity` if the timer is not armed. */
  deadlineMs: number;
  durationMs: number;
  /** The underlying runtime timer, which may fire before the deadline. */
  handle: TimerHandle | null;
  firesAtMs: number;
}

export class Timers {
  readonly #options: TimerOptions;
  readonly #driver: Pick<Inbox, "push">;
  readonly #succession: SuccessionTurns;
  readonly #startupPromiseEndMs: number;
  readonly #timers = new Map<Timer, ArmedTimer>();
  /** Timers that have expired, but whose expiry the core has not processed yet. */
  readonly #expiredTimers = new Set<Timer>();
  /** Timers that were re-armed or cancelled before the core processed their expiry. */
  readonly #obsoleteExpiries = new Set<Timer>();
  /** The time and term of the last message from a leader. */
  #leaderContactAtMs = 0;
  #leaderContactTerm: Term = 0;
  /** The last time that a message from the leader arrived late. */
  #lateContactAtMs = -Infinity;
  /** The timer for this node's turn to campaign after the leader has timed out. */
  #campaignTimer: TimerHandle | null = null;

  constructor(options: TimerOptions, driver: Pick<Inbox, "push">) {
    this.#options = options;
    this.#driver = driver;
    this.#succession = new SuccessionTurns(options);
    this.#startupPromiseEndMs = options.clock.nowMs() + (options.startupPromiseMs ?? 0);
  }

  applyChange(change: TimerChange): void {
    const timer = this.#getOrCreateTimer(change.timer);
    if (this.#expiredTimers.delete(change.timer)) this.#obsoleteExpiries.add(change.timer);
    if (!change.armed) {
      timer.deadlineMs = Infinity;
      return;
    }
    timer.durationMs = this.#delayMs(change.timer);
    const nowMs = this.#options.clock.nowMs();
    timer.deadlineMs = nowMs + timer.durationMs;
    if (change.timer === "leaderContact") this.#onLeaderContact(nowMs);
    // A new, shorter promise not to vote must not cut short a promise made before the restart.
    if (change.timer === "promise" && timer.deadlineMs < this.#startupPromiseEndMs) {
      timer.deadlineMs = this.#startupPromiseEndMs;
    }
    if (timer.handle !== null && timer.firesAtMs <= timer.deadlineMs) return;
    this.#setRuntimeTimer(change.timer, timer);
  }

  /** True if a queued expiry is obsolete, because a message has re-armed the timer meanwhile. */
  takeObsoleteExpiry(timer: Timer): boolean {
    if (this.#obsoleteExpiries.delete(timer)) return true;
    this.#expiredTimers.delete(timer);
    return false;
  }

  /** The remaining and total time of the election timer, for display. Null if it is not armed. */
  get election(): { readonly leftMs: number; readonly durationMs: number } | null {
    const { deadlineMs, durationMs } = this.#getOrCreateTimer("election");
    if (deadlineMs === Infinity) return null;
    return { leftMs: Math.max(0, deadlineMs - this.#options.clock.nowMs()), durationMs };
  }

  close(): void {
    for (const timer of this.#timers.values()) {
      timer.deadlineMs = Infinity;
      if (timer.handle !== null) this.#options.clock.clearTimer(timer.handle);
      timer.handle = null;
    }
    this.#cancelCampaignTurn();
  }

  #getOrCreateTimer(name: Timer): ArmedTimer {
    let timer = this.#timers.get(name);
    if (timer === undefined) {
      timer = { deadlineMs: Infinity, durationMs: 0, handle: null, firesAtMs: Infinity };
      this.#timers.set(name, timer);
    }
    return timer;
  }

  #setRuntimeTimer(name: Timer, timer: ArmedTimer): void {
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
      this.#setRuntimeTimer(name, timer);
      return;
    }
    if (name === "election" && lateMs > this.#options.electionTimeoutMs) {
      // This process was paused, so the leader's messages may be waiting unread. Campaigning now
      // could depose a healthy leader.
      this.applyChange({ timer: name, armed: true });
      return;
    }
    timer.deadlineMs = Infinity;
    if (name === "succession") this.#succession.backOff();
    if (name === "leaderContact") this.#scheduleCampaignTurn(lateMs);
    this.#expiredTimers.add(name);
    this.#driver.push({ type: "timer", timer: name });
  }

  #onLeaderContact(nowMs: number): void {
    const { heartbeatMs, consensus: { term } } = this.#options;
    const isLate = nowMs - this.#leaderContactAtMs > LATE_HEARTBEATS * heartbeatMs;
    if (isLate && term === this.#leaderContactTerm) this.#lateContactAtMs = nowMs;
    this.#leaderContactAtMs = nowMs;
    this.#leaderContactTerm = term;
    this.#cancelCampaignTurn();
  }

  /** Called after no message has arrived from the leader for an election timeout plus `lateMs`. */
  #scheduleCampaignTurn(lateMs: number): void {
    const { clock, random, heartbeatMs, electionTimeoutMs, consensus } = this.#options;
    const { nodeId, leaderId, configuration } = consensus;
    const election = this.#getOrCreateTimer("election");
    if (leaderId === null || configuration.witness === nodeId) return;
    if (election.deadlineMs === Infinity) return;
    const turnMs = campaignTurnMs(heartbeatMs);
    const turnsMs = turnMs * votingServers(configuration).length;
    if (electionTimeoutMs < TURNS_TIMEOUT_MS_MIN || turnsMs >= electionTimeoutMs) return;
    const nowMs = clock.nowMs();
    const isSteady = lateMs <= heartbeatMs &&
      nowMs - this.#lateContactAtMs >= LATE_ELECTION_TIMEOUTS * electionTimeoutMs;
    const leastMs = isSteady ? turnsMs : electionTimeoutMs / 2;
    const leftMs = leastMs + (electionTimeoutMs - leastMs) * random.uint32() / TWO_POW_32;
    election.deadlineMs = nowMs + leftMs;
    election.durationMs = election.deadlineMs - this.#leaderContactAtMs;
    this.#setRuntimeTimer("election", election);
    if (!isSteady) return;
    const dueMs = nowMs - lateMs + turnMs * (1 + campaignRank(consensus));
    this.#campaignTimer = clock.setTimer(() => {
      this.#campaignTimer = null;
      if (clock.nowMs() - dueMs <= heartbeatMs) this.#driver.push({ type: "leaderSilent" });
    }, Math.max(0, dueMs - nowMs));
  }

  #cancelCampaignTurn(): void {
    if (this.#campaignTimer === null) return;
    this.#options.clock.clearTimer(this.#campaignTimer);
    this.#campaignTimer = null;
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
        // "Election timeouts are chosen randomly from a fixed interval (§5.2)": here, one to two
        // times `electionTimeoutMs`. A witness waits two to three times, so that every server
        // campaigns first.
        const first = consensus.configuration.witness === consensus.nodeId ? 2 : 1;
        return electionTimeoutMs * (first + random.uint32() / TWO_POW_32);
      }
    }
  }
}

/** Bounds for the time that each voter gives the preceding voter to win an election. */
const TURN_MS_MIN = 10;
const TURN_MS_MAX = 50;

/** The cap on the backoff exponent. At this value the delay exceeds any election timeout. */
const TRIES_MAX = 24;

function campaignTurnMs(heartbeatMs: number): number {
  return Math.min(TURN_MS_MAX, Math.max(TURN_MS_MIN, heartbeatMs / 2));
}

/** Returns the number of voters that campaign before this node. */
function campaignRank({ nodeId, leaderId, configuration }: SuccessionOptions["consensus"]): number {
  return votingServers(configuration).filter(({ id }) => id < nodeId && id !== leaderId).length;
}

/** Computes when this node campaigns after the leader's process has exited. */
export class SuccessionTurns {
  readonly #options: SuccessionOptions;
  /** The number of turns that this node has had since it last knew a leader. */
  #turnsWithoutLeader = 0;

  constructor(options: SuccessionOptions) {
    this.#options = options;
  }

  /** The delay doubles after each turn that elected no leader. */
  delayMs(): number {
    const { random, heartbeatMs, consensus } = this.#options;
    // The failed leader is still recorded, so this is the first turn. Reset the backoff.
    if (consensus.leaderId !== null) this.#turnsWithoutLeader = 0;
    const rank = campaignRank(consensus);
    const turnMs = campaignTurnMs(heartbeatMs);
    const before = this.#turnsWithoutLeader === 0 ? rank : rank + 1;
    // Add jitter in case the nodes disagree about their order.
    return turnMs * 2 ** this.#turnsWithoutLeader * (before + random.uint32() / TWO_POW_32 / 4);
  }

  backOff(): void {
    this.#turnsWithoutLeader = Math.min(TRIES_MAX, this.#turnsWithoutLeader + 1);
  }
}
