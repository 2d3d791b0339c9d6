/**
 * The search for the leader, shared by all requests of a client: however many wait, one search
 * runs.
 *
 * While somebody waits, every endpoint without an open question is asked for its status, again and
 * again with growing, jittered delays. A node is taken for the leader when it says so itself, or
 * when a node that refused a request names it; a hint that leads nowhere is dropped and not
 * believed again before the next answer. What a follower's *status* says of the leader only adds an
 * address to ask: after a failure such words are old.
 *
 * A leader whose machine is dead refuses nothing. So the others are asked as well while the leader
 * is overdue with an answer; when one of them leads, what waits is recalled and sent there. They
 * say for how long they have heard no leader, and so when it is worth asking again.
 *
 * Where a follower has heard of its leader since the client has failed to reach it, only the way
 * from here to there is closed, as it is behind a load balancer. Then the follower takes the place
 * of the leader, on a connection on which it hands requests on: the detour. Every now and then the
 * leader is tried again directly.
 *
 * @module
 */
import { ELECTION_TIMEOUT_MS_DEFAULT } from "../../base/limits.ts";
import type { Clock, DialingRuntime, Random } from "../../base/runtime/runtime.ts";
import { Backoff } from "../../core/transport/backoff.ts";
import type { Address, NodeId, Term } from "../../base/types.ts";
import type { ClientAnswer, StatusAnswer } from "../../core/wire/messages/client_messages.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { CONNECT_TIMEOUT_MS_MAX } from "./client_connection.ts";
import type { Endpoint, EndpointDirectory } from "./endpoint.ts";

/**
 * How long a node may take to say its status before it is asked again, in milliseconds. One that
 * hangs is noticed earlier: its connection is given up.
 */
const PROBE_TIMEOUT_MS: number = CONNECT_TIMEOUT_MS_MAX;

/**
 * While requests are answered, the leader is asked for its status so often, in milliseconds: the
 * members that it names are where to look when it is gone, be it that it was removed itself.
 */
const MEMBERS_REFRESH_MS = 1_000;

/**
 * Where the way to the leader swallows what is sent there, nobody says that it is closed. It is
 * taken to be so after this time, in milliseconds, or after twice what it took to get to the
 * follower, if that is more; who takes the detour in vain finds the leader directly a little later.
 */
const DIAL_PATIENCE_MS = 200;

/** During a detour, a leader that was out of reach is tried again so often, in milliseconds. */
const RETRY_DIRECT_MS = 10_000;

/** The first round of questions begins at once, the second after this time at most. */
const BACKOFF_FIRST_MS = 20;

/** No delay is longer than this, in milliseconds: well below an election, as it adds to one. */
const BACKOFF_MAX_MS = 400;

/**
 * Where the usual election timeout has just passed, the next round comes within so many
 * milliseconds; later within a quarter of the time since.
 */
const ELECTION_PAUSE_MS = 50;

/**
 * The others are asked within so many milliseconds after an overdue leader was last heard: with the
 * usual election timeout nobody has replaced it yet, and there is time left to dial.
 */
const DOUBT_MS_MAX = 800;

/** For how many milliseconds requests may still be under way to a leader that was replaced. */
const FORMER_MS = 2_000;

const TWO_POW_32 = 4294967296;

/** What waits for the finder. */
export interface LeaderFinderOwner {
  /** Where to look. */
  readonly directory: EndpointDirectory;
  /** Whether somebody still waits; if not, the search stops. */
  readonly isWaiting: boolean;
  /** Something changed for the better, or a delay is over: try again. */
  progressed(): void;
  /** Every endpoint refuses this client or is out of reach. */
  denied(reason: string): void;
  /** A node said how it is. */
  learned(status: StatusAnswer): void;
}

/** The search for the leader, and its last result. */
export class LeaderFinder {
  readonly #clock: Clock;
  readonly #directory: EndpointDirectory;
  readonly #owner: LeaderFinderOwner;
  readonly #random: Random;
  /** The pauses of the search that is under way; null where none is. */
  #backoff: Backoff | null = null;
  readonly #timer: EarliestTimer;
  #leader: Endpoint | null = null;
  /** The term in which the leader said that it leads; 0 where it was only named. */
  #leaderTerm: Term = 0;
  /** The one that it has replaced before that was overdue, and when; null for none. */
  #former: { readonly endpoint: Endpoint; readonly atMs: number } | null = null;
  #round = 0;
  #lastRoundMs = -Infinity;
  /** When a leader last said who the members are, or was asked. */
  #refreshedMs = -Infinity;
  /** When a leader was last tried directly during a detour. */
  #triedDirectMs = -Infinity;
  #isScheduled = false;
  #isClosed = false;

  /** Creates a finder that knows no leader. */
  constructor({ clock, random }: DialingRuntime, owner: LeaderFinderOwner) {
    this.#clock = clock;
    this.#directory = owner.directory;
    this.#owner = owner;
    this.#random = random;
    this.#timer = new EarliestTimer(clock, () => this.#startRound());
  }

  /** The endpoint to send commands to, or null. */
  get leader(): Endpoint | null {
    return this.#leader;
  }

  /** How many rounds of questions were started: what was refused in one waits for the next. */
  get round(): number {
    return this.#round;
  }

  /** Somebody waits: makes sure that a round of questions is coming. */
  wake(): void {
    if (this.#isScheduled || this.#isClosed) return;
    this.#isScheduled = true;
    // A search that starts after a quiet time is a new one, and starts at once.
    if (this.#clock.nowMs() - this.#lastRoundMs > 2 * BACKOFF_MAX_MS) this.#backoff = null;
    this.#backoff ??= new Backoff(this.#random, {
      firstMs: BACKOFF_FIRST_MS,
      maxMs: BACKOFF_MAX_MS,
      isFirstAtOnce: true,
    });
    const delayMs = this.#backoff.nextMs();
    if (delayMs === 0) this.#clock.defer(() => this.#startRound());
    else this.#timer.arm(this.#clock.nowMs() + delayMs);
  }

  /**
   * `endpoint` is overdue with an answer: it may be dead, and another node lead.
   *
   * @param heardMs When it was last heard, by the clock.
   */
  doubt(endpoint: Endpoint, heardMs: number): void {
    const nowMs = this.#clock.nowMs();
    if (endpoint === this.#leader) {
      // It is said again and again, and the leader may only be slow.
      if (nowMs - this.#lastRoundMs < BACKOFF_MAX_MS) return;
      // Then all its clients doubt at once, and their handshakes would hold up the followers.
      this.#timer.arm(nowMs + this.#jittered(Math.max(0, heardMs + DOUBT_MS_MAX - nowMs)));
    } else if (endpoint === this.#former?.endpoint) {
      // Later it is a follower like others, where a query may take long.
      const isRecent = nowMs - this.#former.atMs < FORMER_MS;
      this.#former = null;
      if (isRecent) endpoint.recall();
    }
  }

  /**
   * A node served a request: the next search starts without delay, and will know the members of
   * late.
   *
   * @param nowMs The clock's milliseconds.
   */
  confirmed(nowMs: number): void {
    this.#backoff = null;
    if (this.#leader !== null) this.refreshMembers(nowMs, this.#leader);
  }

  /** Asks who the members are, unless that was done of late: the leader, or `server` instead. */
  refreshMembers(nowMs: number, server: Endpoint): void {
    if (nowMs - this.#refreshedMs < MEMBERS_REFRESH_MS) return;
    this.#refreshedMs = nowMs;
    this.#probe(this.#leader ?? server);
  }

  /** `refuser` said that it does not lead, and perhaps who does. */
  follow(refuser: Endpoint, hint: { leaderId: NodeId; leaderAddress: Address | "" }): void {
    this.dismiss(refuser);
    if (this.#leader !== null) return;
    const named = this.#directory.hinted(hint.leaderId, hint.leaderAddress);
    if (named === null || named === refuser || named.isDown) return;
    // There may be no way: its status comes as soon as a request could go, and holds up none.
    if (!named.isOpen) return this.#probe(named);
    this.#leader = named;
    this.#leaderTerm = 0;
  }

  /** `endpoint` does not lead, or cannot be reached. */
  dismiss(endpoint: Endpoint): void {
    if (this.#leader !== endpoint) return;
    this.#leader = null;
    this.#leaderTerm = 0;
  }

  /** Stops for good. */
  close(): void {
    this.#isClosed = true;
    this.#timer.clear();
  }

  #startRound(): void {
    this.#isScheduled = false;
    if (this.#isClosed) return;
    const isInDoubt = this.#leader?.isOverdue === true;
    if (!isInDoubt && !this.#owner.isWaiting) return;
    this.#round++;
    this.#lastRoundMs = this.#clock.nowMs();
    for (const endpoint of [...this.#directory.values()]) {
      // One that is still being dialed has not been looked at anew.
      if (!endpoint.isProbed) endpoint.isDown = false;
    }
    if (this.#leader === null || isInDoubt) {
      for (const endpoint of [...this.#directory.values()]) {
        if (endpoint !== this.#leader) this.#probe(endpoint);
      }
    }
    this.#owner.progressed();
    if (this.#owner.isWaiting) this.wake();
  }

  #probe(endpoint: Endpoint): void {
    if (endpoint.isProbed) return;
    const deadlineMs = this.#clock.nowMs() + PROBE_TIMEOUT_MS;
    endpoint.isProbed = endpoint.connect().send({
      message: { type: "status", requestId: 0 },
      deadlineMs,
      // While somebody looks for the leader, a node may be slow to connect.
      connectByMs: deadlineMs,
      answered: (answer) => this.#onProbed(endpoint, answer),
      failed: () => this.#onProbed(endpoint, null),
    });
  }

  #onProbed(endpoint: Endpoint, answer: ClientAnswer | null): void {
    endpoint.isProbed = false;
    if (this.#isClosed) return;
    if (answer?.type !== "statusAnswer") {
      this.#checkDenial();
      return;
    }
    this.learnStatus(endpoint, answer);
    this.#expectElection(answer);
    // Members that were not known before are asked in the same round.
    if (this.#leader === null) {
      for (const other of [...this.#directory.values()]) {
        if (!other.isOpen && !other.isDown && other !== endpoint) this.#probe(other);
      }
    }
    this.#owner.progressed();
  }

  /** Has the next round come soon after a node that hears no leader may have got a new one. */
  #expectElection({ role, leaderContactAgeMs }: StatusAnswer): void {
    const leader = this.#leader;
    if (role === "leader" || !(leader === null ? this.#owner.isWaiting : leader.isOverdue)) return;
    const overMs = leaderContactAgeMs - ELECTION_TIMEOUT_MS_DEFAULT;
    // Another round comes before that in any case.
    if (-overMs > 2 * BACKOFF_MAX_MS) return;
    const pauseMs = this.#jittered(Math.max(ELECTION_PAUSE_MS, overMs / 4));
    // The first in turn waits for about as long behind the timeout.
    const delayMs = Math.max(0, ELECTION_PAUSE_MS - overMs) + pauseMs;
    this.#timer.arm(this.#clock.nowMs() + delayMs);
  }

  /** Between half and all of a time. */
  #jittered(boundMs: number): number {
    return boundMs * (1 - this.#random.uint32() / TWO_POW_32 / 2);
  }

  /** Takes in what a node says of itself and of the others. */
  learnStatus(endpoint: Endpoint, status: StatusAnswer): void {
    endpoint.observeStatus(status);
    this.#directory.learn(status);
    this.#owner.learned(status);
    if (status.role === "leader") this.#refreshedMs = this.#clock.nowMs();
    // A witness leads only to hand over, and is no way to the leader for reads.
    if (endpoint.isWitness) this.dismiss(endpoint);
    else if (status.role !== "leader") this.#learnFollower(endpoint, status);
    else if (status.term > this.#leaderTerm) {
      const former = this.#leader;
      this.#leader = endpoint.direct ?? endpoint;
      this.#leaderTerm = status.term;
      // A node may be known at two addresses.
      if (former === null || former === this.#leader || former.nodeId === status.nodeId) return;
      if (former.isOverdue) former.recall();
      else this.#former = { endpoint: former, atMs: this.#clock.nowMs() };
    }
  }

  #learnFollower(endpoint: Endpoint, status: StatusAnswer): void {
    const isLed = status.leaderId !== 0;
    if (this.#leader === endpoint) {
      if (endpoint.direct === null || !isLed) this.dismiss(endpoint);
      else this.#tryDirect(status);
    } else if (this.#leader === null && isLed && this.#isOutOfReach(endpoint, status)) {
      const { detour } = endpoint;
      if (detour === null) return;
      detour.isDown = false;
      this.#leader = detour;
      this.#triedDirectMs = this.#clock.nowMs();
    }
  }

  /** Whether the leader that a node follows lives, and cannot be reached from here. */
  #isOutOfReach(
    { dialTookMs }: Endpoint,
    { leaderId, leaderAddress, leaderContactAgeMs }: StatusAnswer,
  ): boolean {
    const there = this.#directory.hinted(leaderId, leaderAddress);
    if (there === null) return true;
    // Where another node answers at its address, nobody will ever get to it there.
    if (there.isOpen) return there.metId !== leaderId;
    const heardMs = this.#clock.nowMs() - leaderContactAgeMs;
    const patienceMs = Math.max(DIAL_PATIENCE_MS, 2 * dialTookMs);
    const sinceMs = there.unreachedSinceMs ?? (there.dialedSinceMs ?? Infinity) + patienceMs;
    return heardMs > sinceMs;
  }

  /** Asks the leader itself, during a detour: at once where it is one that was not tried. */
  #tryDirect({ leaderId, leaderAddress }: StatusAnswer): void {
    const there = this.#directory.hinted(leaderId, leaderAddress);
    const nowMs = this.#clock.nowMs();
    if (there === null || (there.isOpen && there.metId !== leaderId)) return;
    if (there.unreachedSinceMs !== null && nowMs - this.#triedDirectMs < RETRY_DIRECT_MS) return;
    this.#triedDirectMs = nowMs;
    there.isDown = false;
    this.#probe(there);
  }

  /** Gives up early where waiting cannot help: everybody refuses this client. */
  #checkDenial(): void {
    let denial: string | null = null;
    for (const endpoint of this.#directory.values()) {
      if (endpoint.isOpen || (endpoint.isProbed && !endpoint.isDown)) return;
      denial ??= endpoint.denial;
    }
    if (denial !== null) this.#owner.denied(denial);
  }
}
