/**
 * Polls the members of a cluster for the live page, but only while a viewer has the page open. All
 * viewers share the results, so additional viewers add no load to the cluster.
 *
 * Each member is polled independently, so a member that hangs does not delay the others. A member
 * counts as unreachable after its connection closes or its response is overdue. This includes a
 * paused process.
 *
 * Members also stream their events. Any event triggers an early poll of all members, so a leader
 * change is shown within milliseconds regardless of the poll interval.
 *
 * @module
 */
import { alarmMessages } from "../../../client/administration/cluster_alarms.ts";
import type { ProbeFailure } from "../../../client/pending/probe_failure.ts";
import { clusterStateOf, type MemberProbeResult } from "../../../client/health/cluster_state.ts";
import { assessWithoutRead } from "../../../client/health/verdict.ts";
import type { RaftClient } from "../../../client/raft_client.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import {
  type LiveMember,
  liveStatusOf,
  type LiveView,
  type PageCommand,
} from "../../../wire/pages/live_view.ts";
import {
  isFromWitness,
  knownMatchIndex,
  type NodeStatus,
  type StatusMember,
} from "../../../wire/messages/node_status.ts";
import { privateTexts, publicStatus } from "../../gateways/public_status.ts";
import { ChangeFeed } from "./change_feed.ts";
import { EventFeed } from "./event_feed.ts";
import { nonWitnessNotes, witnessViewFields } from "./live_witness.ts";

const POLL_MS = 250;

/** The poll interval under heavy write load, where each poll takes time away from the writes. */
const BUSY_POLL_MS = 500;

/** The load is heavy if at least this many entries are appended between two polls. */
const BUSY_ENTRIES_MIN = 250;

/** Polling continues for this long after the last request for a view. */
const WATCHED_MS = 5_000;

/** The minimum time between the previous poll and a poll that an event triggers. */
const EVENT_POLL_MS = 50;

/** A response is overdue after the poll interval, two round trips and this grace period. */
const LATE_MS = 250;

const TIMEOUT_MS = 2_000;

/** The failure of a node that is connected but whose response is overdue. */
const OVERDUE: ProbeFailure = { code: "no_response", detail: "request timed out" };

export interface ClusterWatcherOptions {
  readonly client: RaftClient;
  readonly clock: Clock;
  /** The node that serves the page, or null if a separate process serves it. */
  readonly servedBy: NodeId | null;
  readonly command?: PageCommand | undefined;
}

interface PolledMember {
  isPending: boolean;
  status: NodeStatus | null;
  receivedMs: number;
  /** The time at which the next response becomes overdue. */
  overdueAtMs: number;
}

export class ClusterWatcher {
  readonly #options: ClusterWatcherOptions;
  readonly #seeds: readonly Address[];
  readonly #targets = new Map<Address, PolledMember>();
  readonly #eventFeed: EventFeed;
  readonly #changeFeed: ChangeFeed;
  /** Null while there are no viewers. */
  #pollTimer: TimerHandle | null = null;
  #polledAtMs = 0;
  #intervalMs = POLL_MS;
  /** The last log index seen at the previous poll. */
  #lastIndex = Infinity;
  #lastRequestMs = 0;
  /** The time of the last request from a viewer that may see events and keys. */
  #lastTrustedRequestMs = -Infinity;
  /** The requests that are waiting for the next view. */
  #viewWaiters: (() => void)[] = [];
  #publishedAtMs = 0;
  #viewId = 0;
  /** The last view from before polling resumed. It must not be returned. */
  #staleViewId = 0;
  /** Built lazily on the first request. */
  #view: LiveView | null = null;

  constructor(options: ClusterWatcherOptions) {
    this.#options = options;
    this.#seeds = options.client.observations.map(({ address }) => address);
    this.#eventFeed = new EventFeed({ ...options, onEvents: () => this.#pollSoon() });
    this.#changeFeed = new ChangeFeed(options);
  }

  /**
   * Returns the current view, or waits for the next one if the current one has the number `seen`.
   * If polling was stopped, waits until every member has responded or counts as unreachable. Key
   * changes are polled only for trusted viewers.
   */
  async view(isTrusted: boolean, seen = 0): Promise<LiveView> {
    const { clock } = this.#options;
    this.#lastRequestMs = clock.nowMs();
    if (isTrusted) this.#lastTrustedRequestMs = this.#lastRequestMs;
    if (this.#pollTimer === null) {
      this.#staleViewId = this.#viewId;
      this.#publishedAtMs = this.#lastRequestMs;
      this.#poll();
    }
    if (this.#viewId === seen || this.#viewId === this.#staleViewId) {
      await new Promise<void>((resolve) => this.#viewWaiters.push(resolve));
    }
    return this.#view ??= this.#buildView(clock.nowMs());
  }

  /** Stops polling. The next call to `view` starts it again. */
  close(): void {
    if (this.#pollTimer !== null) this.#options.clock.clearTimer(this.#pollTimer);
    this.#pollTimer = null;
    this.#targets.clear();
    this.#eventFeed.pause();
    this.#publishView();
  }

  #poll(): void {
    const { clock } = this.#options;
    if (clock.nowMs() - this.#lastRequestMs > WATCHED_MS) return this.close();
    this.#polledAtMs = clock.nowMs();
    const isLate = this.#polledAtMs - this.#publishedAtMs >= this.#intervalMs + LATE_MS;
    this.#intervalMs = this.#checkWriteLoad() ? BUSY_POLL_MS : POLL_MS;
    this.#schedulePoll(this.#intervalMs);
    this.#requestAllStatuses();
    this.#eventFeed.follow(
      [...this.#targets.keys()].filter((address) => this.#isReachable(address)),
    );
    const isTrusted = clock.nowMs() - this.#lastTrustedRequestMs <= WATCHED_MS;
    if (isTrusted && this.#hasKeyValueStore) void this.#changeFeed.poll();
    if (!this.#isAwaitingStatus || isLate) this.#publishView();
  }

  /** True if at least `BUSY_ENTRIES_MIN` entries were appended since the last call. */
  #checkWriteLoad(): boolean {
    const lastIndex = this.#newestServerStatus?.lastIndex ?? Infinity;
    const entries = lastIndex - this.#lastIndex;
    this.#lastIndex = lastIndex;
    return entries >= BUSY_ENTRIES_MIN;
  }

  #schedulePoll(durationMs: number): void {
    const { clock } = this.#options;
    this.#pollTimer = clock.setTimer(() => this.#poll(), durationMs);
    clock.unref?.(this.#pollTimer);
  }

  /** After an event from one member, the other members may have changed too. */
  #pollSoon(): void {
    const { clock } = this.#options;
    if (this.#pollTimer === null) return;
    clock.clearTimer(this.#pollTimer);
    this.#schedulePoll(Math.max(0, this.#polledAtMs + EVENT_POLL_MS - clock.nowMs()));
  }

  #requestAllStatuses(): void {
    const addresses = this.#addressesToPoll;
    for (const address of this.#targets.keys()) {
      if (!addresses.has(address)) this.#targets.delete(address);
    }
    for (const address of addresses) void this.#requestStatus(address);
  }

  async #requestStatus(endpoint: Address): Promise<void> {
    const { client, clock } = this.#options;
    const target = this.#targets.get(endpoint) ??
      { isPending: false, status: null, receivedMs: 0, overdueAtMs: 0 };
    this.#targets.set(endpoint, target);
    if (target.isPending) return;
    target.isPending = true;
    const sentMs = clock.nowMs();
    try {
      target.status = await client.status({
        endpoint,
        timeoutMs: TIMEOUT_MS,
        activity: true,
      });
      const receivedMs = clock.nowMs();
      target.receivedMs = receivedMs;
      target.overdueAtMs = receivedMs + this.#intervalMs + LATE_MS + 2 * (receivedMs - sentMs);
    } catch {
      // The client records the cause, and the member will be shown as unreachable.
    }
    target.isPending = false;
    if (this.#pollTimer === null) return;
    // The response may list new members, and the view should wait for them.
    for (const address of this.#addressesToPoll) {
      if (!this.#targets.has(address)) void this.#requestStatus(address);
    }
    if (!this.#isAwaitingStatus) this.#publishView();
  }

  #publishView(): void {
    this.#publishedAtMs = this.#options.clock.nowMs();
    this.#viewId += 1;
    this.#view = null;
    const waiting = this.#viewWaiters;
    this.#viewWaiters = [];
    for (const resolve of waiting) resolve();
  }

  /** True if a reachable member has yet to respond. The first view waits for every member. */
  get #isAwaitingStatus(): boolean {
    return [...this.#addressesToPoll].some((address) => {
      const target = this.#targets.get(address);
      if (!target?.status) return this.#viewId === this.#staleViewId;
      return target.isPending && this.#isReachable(address);
    });
  }

  /**
   * The members' addresses, plus each seed address that is not known to lead to a member that is
   * reachable at its registered address.
   */
  get #addressesToPoll(): ReadonlySet<Address> {
    const members = this.#newestStatus?.members ?? [];
    const addresses = new Set(members.map(({ address }) => address));
    for (const seed of this.#seeds) {
      const id = this.#targets.get(seed)?.status?.nodeId;
      const own = members.find((member) => member.id === id)?.address;
      if (own === undefined || !this.#isReachable(own)) addresses.add(seed);
    }
    return addresses;
  }

  #isReachable(address: Address): boolean {
    const { client, clock } = this.#options;
    const target = this.#targets.get(address);
    if (target === undefined || target.status === null) return false;
    const seen = client.observations.find((one) => one.address === address);
    if (seen?.reached === false) return false;
    return clock.nowMs() < target.overdueAtMs;
  }

  /** The received status with the newest configuration. The higher term breaks a tie. */
  get #newestStatus(): NodeStatus | null {
    return this.#newestStatusMatching(() => true);
  }

  /** Ignores the witness, whose log and version do not represent the servers. */
  get #newestServerStatus(): NodeStatus | null {
    return this.#newestStatusMatching((status) => !isFromWitness(status));
  }

  #newestStatusMatching(counts: (status: NodeStatus) => boolean): NodeStatus | null {
    let newest: NodeStatus | null = null;
    for (const { status } of this.#targets.values()) {
      if (status === null || !counts(status)) continue;
      const difference = status.configurationIndex - (newest?.configurationIndex ?? -1);
      if (difference > 0 || (difference === 0 && status.term > newest!.term)) newest = status;
    }
    return newest;
  }

  /**
   * The CLI adds `+` and the name of a custom state machine to the version. An application's own
   * state machine is recognizable only by its usage.
   */
  get #hasKeyValueStore(): boolean {
    const server = this.#newestServerStatus;
    const isBuiltIn = server?.runsSql === true || server?.version.includes("+") === false;
    return isBuiltIn && server.activity?.usage?.store !== null;
  }

  #buildView(nowMs: number): LiveView {
    const { clock, servedBy, command } = this.#options;
    const newest = this.#newestStatus;
    const members = newest?.members ?? [];
    const responding = [...this.#targets].flatMap(([address, { status }]) =>
      status !== null && this.#isReachable(address) ? status : []
    );
    const unique = new Map(responding.map((status) => [status.nodeId, status])).values();
    const full = [...unique].sort((a, b) => a.nodeId - b.nodeId);
    const errorTexts = [...new Set(full.flatMap((status) => [...privateTexts(status).keys()]))];
    const statuses = full.map(publicStatus);
    const leader =
      statuses.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
    const { witness, alarms } = witnessViewFields(statuses);
    const state = clusterStateOf(this.#probes);
    const [backup] = statuses.flatMap(({ backup }) => backup ?? [])
      .sort((a, b) => (a.ageMs ?? Number.MAX_VALUE) - (b.ageMs ?? Number.MAX_VALUE));
    return {
      look: this.#viewId,
      atMs: clock.wallMs(),
      clusterName: newest?.cluster?.name ?? null,
      servedBy,
      ...(command && { command }),
      endpoints: members.length === 0 ? this.#seeds : members.map(({ address }) => address),
      members: members.map((member) => ({
        ...this.#buildMember(member, nowMs),
        lag: leader === undefined ? null : replicationLag(member.id, leader),
      })).sort((a, b) => a.id - b.id),
      ...(witness && { witness }),
      ...(backup && { backup }),
      health: assessWithoutRead(state),
      leaderId: state?.leaderId ?? null,
      alarms: [...alarmMessages(statuses), ...alarms],
      notes: statuses.flatMap((status) =>
        nonWitnessNotes(status).map((note) => `node ${status.nodeId}: ${note}`)
      ),
      ...(errorTexts.length > 0 && { errorTexts }),
      events: this.#eventFeed.events,
      changes: this.#hasKeyValueStore ? this.#changeFeed.changes : null,
      refusal: null,
      takesToken: false,
    };
  }

  /** One probe for each address that failed, and one for each node that responded. */
  get #probes(): MemberProbeResult[] {
    const { observations } = this.#options.client;
    const probes = [...this.#targets].map(([address, { status }]): MemberProbeResult => {
      if (this.#isReachable(address)) {
        return { address, id: status!.nodeId, status: publicStatus(status!), failure: null };
      }
      const seen = observations.find((one) => one.address === address && !one.reached);
      return { address, id: null, status: null, failure: seen?.failure ?? OVERDUE };
    });
    return probes.filter(({ id }, at) =>
      id === null || probes.findIndex((other) => other.id === id) === at
    );
  }

  #buildMember(
    { id, address, voter: isVoter }: StatusMember,
    nowMs: number,
  ): Omit<LiveMember, "lag"> {
    // Do not show the status of a replacement that has reused this member's address.
    const isSuccessor = (nodeId = id): boolean =>
      nodeId !== id &&
      this.#newestStatus!.members.some((one) => one.id === nodeId && one.address === address);
    const matches = [...this.#targets].filter(([at, { status }]) =>
      (at === address && !isSuccessor(status?.nodeId)) || status?.nodeId === id
    );
    const match = matches.find(([at]) => this.#isReachable(at)) ?? matches[0];
    const status = match?.[1].status ?? null;
    const ageMs = status === null ? null : Math.round(nowMs - match![1].receivedMs);
    const isSpare = this.#newestStatus!.spares?.includes(id);
    const known = { id, address, isVoter, ageMs, ...(isSpare && { isSpare }) };
    if (status !== null && this.#isReachable(match![0])) {
      const { activity = null } = status;
      return { ...known, status: liveStatusOf(status), activity, problem: null };
    }
    const { observations } = this.#options.client;
    const seen = observations.find((one) => one.address === address && !one.reached);
    return { ...known, status: null, activity: null, problem: seen?.text ?? OVERDUE.detail };
  }
}

/** Returns by how many entries a member is behind the leader, or null if that is unknown. */
function replicationLag(
  id: NodeId,
  { nodeId, lastIndex, members, witness }: NodeStatus,
): number | null {
  if (id === nodeId) return 0;
  const member = members.find((member) => member.id === id);
  // An idle or unreachable witness receives no entries, so it has no meaningful lag.
  if (id === witness?.id && !(witness.isCalled && member?.reachable)) return null;
  if (member === undefined || knownMatchIndex(member) === null) return null;
  return Math.max(0, lastIndex - member.matchIndex);
}
