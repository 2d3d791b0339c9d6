/**
 * Finds the leader. All requests of a client share one search.
 *
 * While requests are waiting, the finder probes every endpoint in rounds, with jittered exponential
 * backoff. It accepts a node as the leader if the node reports that role itself, or if another node
 * names it when rejecting a request. The leader id in a follower's *status* only adds an address to
 * probe, because it is often stale after a failure.
 *
 * A leader on a dead host just stops responding, so the other nodes are also probed while the
 * leader is overdue (see client_connection.ts).
 *
 * The client may be unable to reach a running leader, for example behind a load balancer. It then
 * sends requests to a follower, which forwards them, and periodically tries the leader again.
 *
 * @module
 */
import { ELECTION_TIMEOUT_MS_DEFAULT } from "../../base/limits.ts";
import type { Clock, DialingRuntime, Random } from "../../base/runtime/runtime.ts";
import { Backoff } from "../../wire/connection/backoff.ts";
import type { Address, NodeId, Term } from "../../base/types.ts";
import type { ClientResponse, StatusResponse } from "../../wire/messages/client_messages.ts";
import { EarliestTimer } from "../pending/earliest_timer.ts";
import { CONNECT_TIMEOUT_MS_MAX } from "./client_connection.ts";
import type { Endpoint, EndpointDirectory } from "./endpoint.ts";

/** A hung node is detected sooner than this, because its unresponsive connection is closed. */
const PROBE_TIMEOUT_MS: number = CONNECT_TIMEOUT_MS_MAX;

/** How often a busy client refreshes the member list, which it needs to find the next leader. */
const MEMBERS_REFRESH_MS = 1_000;

/**
 * A dial to the leader that takes longer is assumed to be blocked, because dropped packets cause no
 * error. A wrong guess is cheap: the client only forwards through a follower for a moment.
 */
const DIAL_WAIT_MS = 200;

/** How often to retry an unreachable leader while requests are forwarded. */
const RETRY_DIRECT_MS = 10_000;

/** The maximum delay before the second round of probes. The first round starts immediately. */
const BACKOFF_FIRST_MS = 20;

/** This delay adds to the failover time, so it is well below the election timeout. */
const BACKOFF_MAX_MS = 400;

/**
 * The maximum delay between rounds right after the default election timeout has expired. Later the
 * limit grows to a quarter of the time since that expiry.
 */
const ELECTION_PAUSE_MS = 50;

/**
 * The other nodes are probed within this time after the last data from an overdue leader. It is
 * below the default election timeout, to leave time for connecting.
 */
const SUSPECT_MS_MAX = 800;

/** How long after a leader change requests may still be pending on the previous leader. */
const FORMER_MS = 2_000;

const TWO_POW_32 = 4294967296;

export interface LeaderFinderOwner {
  readonly directory: EndpointDirectory;
  /** True while any request is waiting. The search stops when this becomes false. */
  readonly hasWaitingRequests: boolean;
  /** Called when waiting requests should be retried. */
  retryWaiting(): void;
  /** Called if at least one endpoint rejects this client and the rest are unreachable. */
  onDenied(reason: string): void;
  onStatus(status: StatusResponse): void;
}

export class LeaderFinder {
  readonly #clock: Clock;
  readonly #directory: EndpointDirectory;
  readonly #owner: LeaderFinderOwner;
  readonly #random: Random;
  #backoff: Backoff | null = null;
  readonly #probeRoundTimer: EarliestTimer;
  #leader: Endpoint | null = null;
  /** The term that the leader reported. 0 if the leader is known only from another node's hint. */
  #leaderTerm: Term = 0;
  /** The previous leader and the time of the change, unless that leader was already overdue. */
  #previousLeader: { readonly endpoint: Endpoint; readonly atMs: number } | null = null;
  #probeRound = 0;
  #lastRoundMs = -Infinity;
  /** The time at which the member list was last requested, or received from a leader. */
  #membersRefreshedAtMs = -Infinity;
  #lastDirectProbeAtMs = -Infinity;
  #isRoundScheduled = false;
  #isClosed = false;

  constructor({ clock, random }: DialingRuntime, owner: LeaderFinderOwner) {
    this.#clock = clock;
    this.#directory = owner.directory;
    this.#owner = owner;
    this.#random = random;
    this.#probeRoundTimer = new EarliestTimer(clock, () => this.#startProbeRound());
  }

  get leader(): Endpoint | null {
    return this.#leader;
  }

  /** The number of probe rounds so far. A request that is rejected waits for the next round. */
  get probeRound(): number {
    return this.#probeRound;
  }

  /** Schedules a round of probes, unless one is already scheduled. */
  scheduleProbes(): void {
    if (this.#isRoundScheduled || this.#isClosed) return;
    this.#isRoundScheduled = true;
    // After an idle period, reset the backoff so that the new search starts immediately.
    if (this.#clock.nowMs() - this.#lastRoundMs > 2 * BACKOFF_MAX_MS) this.#backoff = null;
    this.#backoff ??= new Backoff(this.#random, {
      firstMs: BACKOFF_FIRST_MS,
      maxMs: BACKOFF_MAX_MS,
      isFirstImmediate: true,
    });
    const delayMs = this.#backoff.nextMs();
    if (delayMs === 0) this.#clock.defer(() => this.#startProbeRound());
    else this.#probeRoundTimer.arm(this.#clock.nowMs() + delayMs);
  }

  /**
   * An overdue endpoint may be a dead leader that another node has replaced. `receivedMs` is the
   * monotonic time at which data last arrived from it.
   */
  onOverdue(endpoint: Endpoint, receivedMs: number): void {
    const nowMs = this.#clock.nowMs();
    if (endpoint === this.#leader) {
      // Limit the rate of rounds, because the leader may only be slow.
      if (nowMs - this.#lastRoundMs < BACKOFF_MAX_MS) return;
      // Add jitter, because all clients of a slow leader get here at the same time.
      this.#probeRoundTimer.arm(
        nowMs + this.#jitteredDelayMs(Math.max(0, receivedMs + SUSPECT_MS_MAX - nowMs)),
      );
    } else if (endpoint === this.#previousLeader?.endpoint) {
      // Long after the leader change, the node is a follower on which a slow query is legitimate.
      const isRecent = nowMs - this.#previousLeader.atMs < FORMER_MS;
      this.#previousLeader = null;
      if (isRecent) endpoint.failOver();
    }
  }

  /** Called after a node has served a request. */
  onRequestServed(nowMs: number): void {
    this.#backoff = null;
    if (this.#leader !== null) this.refreshMembers(nowMs, this.#leader);
  }

  /** Requests the member list, unless that was done recently. */
  refreshMembers(nowMs: number, server: Endpoint): void {
    if (nowMs - this.#membersRefreshedAtMs < MEMBERS_REFRESH_MS) return;
    this.#membersRefreshedAtMs = nowMs;
    this.#probe(this.#leader ?? server);
  }

  followHint(refuser: Endpoint, hint: { leaderId: NodeId; leaderAddress: Address | "" }): void {
    this.forgetIfLeader(refuser);
    if (this.#leader !== null) return;
    const named = this.#directory.forLeaderHint(hint.leaderId, hint.leaderAddress);
    if (named === null || named === refuser || named.isDown) return;
    // Probe the hinted node instead of queueing requests on it, because it may be unreachable. This
    // adds no delay, because the status arrives with the handshake.
    if (!named.isOpen) return this.#probe(named);
    this.#leader = named;
    this.#leaderTerm = 0;
  }

  forgetIfLeader(endpoint: Endpoint): void {
    if (this.#leader !== endpoint) return;
    this.#leader = null;
    this.#leaderTerm = 0;
  }

  close(): void {
    this.#isClosed = true;
    this.#probeRoundTimer.clear();
  }

  #startProbeRound(): void {
    this.#isRoundScheduled = false;
    if (this.#isClosed) return;
    const isSuspect = this.#leader?.isOverdue === true;
    if (!isSuspect && !this.#owner.hasWaitingRequests) return;
    this.#probeRound++;
    this.#lastRoundMs = this.#clock.nowMs();
    for (const endpoint of [...this.#directory.values()]) {
      // Retry down endpoints, except those whose previous probe is still pending.
      if (!endpoint.isProbePending) endpoint.isDown = false;
    }
    if (this.#leader === null || isSuspect) {
      for (const endpoint of [...this.#directory.values()]) {
        if (endpoint !== this.#leader) this.#probe(endpoint);
      }
    }
    this.#owner.retryWaiting();
    if (this.#owner.hasWaitingRequests) this.scheduleProbes();
  }

  #probe(endpoint: Endpoint): void {
    if (endpoint.isProbePending) return;
    const deadlineMs = this.#clock.nowMs() + PROBE_TIMEOUT_MS;
    endpoint.isProbePending = endpoint.connect().send({
      message: { type: "status", correlationId: 0 },
      deadlineMs,
      connectByMs: deadlineMs,
      responded: (answer) => this.#onProbeResult(endpoint, answer),
      failed: () => this.#onProbeResult(endpoint, null),
    });
  }

  #onProbeResult(endpoint: Endpoint, answer: ClientResponse | null): void {
    endpoint.isProbePending = false;
    if (this.#isClosed) return;
    if (answer?.type !== "statusAnswer") {
      this.#failIfAllDeny();
      return;
    }
    this.learnStatus(endpoint, answer);
    this.#scheduleRoundAfterElection(answer);
    // Probe newly discovered members in the same round.
    if (this.#leader === null) {
      for (const other of [...this.#directory.values()]) {
        if (!other.isOpen && !other.isDown && other !== endpoint) this.#probe(other);
      }
    }
    this.#owner.retryWaiting();
  }

  /** Schedules the next round for shortly after the expected election. */
  #scheduleRoundAfterElection({ role, leaderContactAgeMs }: StatusResponse): void {
    const leader = this.#leader;
    if (
      role === "leader" || !(leader === null ? this.#owner.hasWaitingRequests : leader.isOverdue)
    ) return;
    const overMs = leaderContactAgeMs - ELECTION_TIMEOUT_MS_DEFAULT;
    // The election is so far away that a regular round will run before it.
    if (-overMs > 2 * BACKOFF_MAX_MS) return;
    const pauseMs = this.#jitteredDelayMs(Math.max(ELECTION_PAUSE_MS, overMs / 4));
    // The first candidate starts its election about `ELECTION_PAUSE_MS` after the timeout.
    const delayMs = Math.max(0, ELECTION_PAUSE_MS - overMs) + pauseMs;
    this.#probeRoundTimer.arm(this.#clock.nowMs() + delayMs);
  }

  /** Returns a random delay between half of `boundMs` and `boundMs`. */
  #jitteredDelayMs(boundMs: number): number {
    return boundMs * (1 - this.#random.uint32() / TWO_POW_32 / 2);
  }

  learnStatus(endpoint: Endpoint, status: StatusResponse): void {
    endpoint.observeStatus(status);
    this.#directory.updateMembers(status);
    this.#owner.onStatus(status);
    if (status.role === "leader") this.#membersRefreshedAtMs = this.#clock.nowMs();
    // Never use a witness. It leads only until it can transfer leadership, and cannot route reads.
    if (endpoint.isWitness) this.forgetIfLeader(endpoint);
    else if (status.role !== "leader") this.#onFollowerStatus(endpoint, status);
    else if (status.term > this.#leaderTerm) {
      const former = this.#leader;
      this.#leader = endpoint.directEndpoint ?? endpoint;
      this.#leaderTerm = status.term;
      // Compare the node ids too, because one node may be known at two addresses.
      if (former === null || former === this.#leader || former.nodeId === status.nodeId) return;
      if (former.isOverdue) former.failOver();
      else this.#previousLeader = { endpoint: former, atMs: this.#clock.nowMs() };
    }
  }

  #onFollowerStatus(endpoint: Endpoint, status: StatusResponse): void {
    const hasLeader = status.leaderId !== 0;
    if (this.#leader === endpoint) {
      if (endpoint.directEndpoint === null || !hasLeader) this.forgetIfLeader(endpoint);
      else this.#probeLeaderDirectly(status);
    } else if (this.#leader === null && hasLeader && this.#needsForwarding(endpoint, status)) {
      const { forwarder } = endpoint;
      if (forwarder === null) return;
      forwarder.isDown = false;
      this.#leader = forwarder;
      this.#lastDirectProbeAtMs = this.#clock.nowMs();
    }
  }

  /** True if a follower is in contact with its leader, but this client cannot reach that leader. */
  #needsForwarding(
    { dialDurationMs }: Endpoint,
    { leaderId, leaderAddress, leaderContactAgeMs }: StatusResponse,
  ): boolean {
    const target = this.#directory.forLeaderHint(leaderId, leaderAddress);
    if (target === null) return true;
    // A different node may respond at the leader's address.
    if (target.isOpen) return target.handshakeNodeId !== leaderId;
    const receivedMs = this.#clock.nowMs() - leaderContactAgeMs;
    const waitMs = Math.max(DIAL_WAIT_MS, 2 * dialDurationMs);
    const sinceMs = target.unreachableSinceMs ?? (target.dialStartMs ?? Infinity) + waitMs;
    return receivedMs > sinceMs;
  }

  /** Probes the leader directly while requests are being forwarded. */
  #probeLeaderDirectly({ leaderId, leaderAddress }: StatusResponse): void {
    const target = this.#directory.forLeaderHint(leaderId, leaderAddress);
    const nowMs = this.#clock.nowMs();
    if (target === null || (target.isOpen && target.handshakeNodeId !== leaderId)) return;
    if (target.unreachableSinceMs !== null && nowMs - this.#lastDirectProbeAtMs < RETRY_DIRECT_MS) {
      return;
    }
    this.#lastDirectProbeAtMs = nowMs;
    target.isDown = false;
    this.#probe(target);
  }

  /** Fails early if retrying cannot help, because every reachable endpoint rejects this client. */
  #failIfAllDeny(): void {
    let denial: string | null = null;
    for (const endpoint of this.#directory.values()) {
      if (endpoint.isOpen || (endpoint.isProbePending && !endpoint.isDown)) return;
      denial ??= endpoint.denialReason;
    }
    if (denial !== null) this.#owner.onDenied(denial);
  }
}
