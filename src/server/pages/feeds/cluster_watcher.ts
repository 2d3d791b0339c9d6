/**
 * The watcher of a cluster: it asks while somebody looks at the page, and for nothing otherwise.
 * All who look share what is found, so many cost the cluster no more than one.
 *
 * Each member is asked by itself, again and again: one that hangs holds up nobody. It is silent
 * once its connection has ended, or from the moment on at which an answer is overdue, whether it
 * stands still or cannot be reached. Members also tell what happens to them as it happens, and all
 * are asked at once then: another leader is seen within milliseconds, however seldom they are asked
 * otherwise.
 *
 * @module
 */
import { alarmMessages } from "../../../client/administration/cluster_alarms.ts";
import type { ProbeFailure } from "../../../client/pending/probe_failure.ts";
import { type Probe, readSurvey } from "../../../client/health/survey.ts";
import { assessCluster } from "../../../client/health/verdict.ts";
import type { RaftClient } from "../../../client/raft_client.ts";
import type { Clock, TimerHandle } from "../../../base/runtime/runtime.ts";
import type { Address, NodeId } from "../../../base/types.ts";
import {
  type LiveMember,
  liveStatusOf,
  type LiveView,
} from "../../../core/wire/messages/live_view.ts";
import {
  isOfWitness,
  knownMatchIndex,
  type NodeStatus,
  type StatusMember,
} from "../../../core/wire/messages/node_status.ts";
import { ChangeFeed } from "./change_feed.ts";
import { EventFeed } from "./event_feed.ts";
import { liveWitnessOf, notesBesideWitness } from "./live_witness.ts";

/** How often each member is asked, in milliseconds. */
const LOOK_MS = 250;

/** The same while more is written than eyes can follow, and each look takes time from that. */
const BUSY_LOOK_MS = 500;

/** How many entries from one look to the next are more than that. */
const BUSY_ENTRIES_MIN = 250;

/** For how long members are asked after somebody has asked for the view, in milliseconds. */
const WATCHED_MS = 5_000;

/** How soon they are asked again where something happens, in milliseconds. */
const NEWS_MS = 50;

/** How long an answer may take, beyond two journeys there and back, in milliseconds. */
const LATE_MS = 250;

/** When a question is given up, in milliseconds. */
const ANSWER_MS = 2_000;

/** The failure of a node whose connection is open, but whose status is overdue. */
const OVERDUE: ProbeFailure = { code: "no_response", detail: "request timed out" };

/** What it is made of. */
export interface ClusterWatcherOptions {
  readonly client: RaftClient;
  readonly clock: Clock;
  /** The node that the page is of; null where it is of none. */
  readonly servedBy: NodeId | null;
}

/** What is known from one address. */
interface Answerer {
  isAsked: boolean;
  /** The last answer; null before the first. */
  status: NodeStatus | null;
  answeredMs: number;
  /** When the next answer is overdue. */
  dueMs: number;
}

export class ClusterWatcher {
  readonly #options: ClusterWatcherOptions;
  readonly #seeds: readonly Address[];
  readonly #answerers = new Map<Address, Answerer>();
  readonly #events: EventFeed;
  readonly #changes: ChangeFeed;
  /** Runs while somebody looks. */
  #timer: TimerHandle | null = null;
  #lookedMs = 0;
  /** From one look to the next now. */
  #pauseMs = LOOK_MS;
  /** How far the log went at the last look. */
  #lastIndex = Infinity;
  #wantedMs = 0;
  /** When somebody looked last who may see everything. */
  #trustedMs = -Infinity;
  /** Those who wait for the next view. */
  #waiting: (() => void)[] = [];
  #toldMs = 0;
  /** How many views there were. */
  #look = 0;
  /** The last one before somebody looked again, which is too old for them. */
  #formerLook = 0;
  /** Drawn for the first who wants it. */
  #view: LiveView | null = null;

  /** Asks nobody before somebody looks. */
  constructor(options: ClusterWatcherOptions) {
    this.#options = options;
    this.#seeds = options.client.observations.map(({ address }) => address);
    this.#events = new EventFeed({ ...options, heard: () => this.#lookSoon() });
    this.#changes = new ChangeFeed(options);
  }

  /**
   * The cluster now. Who looks first waits until all members have answered, or are silent.
   *
   * @param isTrusted Whether somebody looks who may see events and keys; nobody else sees them.
   * @param seen The last look that whoever asks has seen: they wait for the next one, which is a
   * moment away.
   */
  async view(isTrusted: boolean, seen = 0): Promise<LiveView> {
    const { clock } = this.#options;
    this.#wantedMs = clock.nowMs();
    if (isTrusted) this.#trustedMs = this.#wantedMs;
    if (this.#timer === null) {
      this.#formerLook = this.#look;
      this.#toldMs = this.#wantedMs;
      this.#lookAgain();
    }
    if (this.#look === seen || this.#look === this.#formerLook) {
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
    return this.#view ??= this.#draw(clock.nowMs());
  }

  /** Asks nobody any more, until somebody looks again. */
  close(): void {
    if (this.#timer !== null) this.#options.clock.clearTimer(this.#timer);
    this.#timer = null;
    this.#answerers.clear();
    this.#events.rest();
    this.#tell();
  }

  #lookAgain(): void {
    const { clock } = this.#options;
    if (clock.nowMs() - this.#wantedMs > WATCHED_MS) return this.close();
    this.#lookedMs = clock.nowMs();
    const isLate = this.#lookedMs - this.#toldMs >= this.#pauseMs + LATE_MS;
    this.#pauseMs = this.#isBusy() ? BUSY_LOOK_MS : LOOK_MS;
    this.#lookIn(this.#pauseMs);
    this.#askAll();
    this.#events.follow([...this.#answerers.keys()].filter((address) => this.#isThere(address)));
    const isTrusted = clock.nowMs() - this.#trustedMs <= WATCHED_MS;
    if (isTrusted && this.#hasStore) void this.#changes.look();
    if (!this.#isAwaited || isLate) this.#tell();
  }

  /** Whether so much was written since the last look. */
  #isBusy(): boolean {
    const lastIndex = this.#newestServer?.lastIndex ?? Infinity;
    const entries = lastIndex - this.#lastIndex;
    this.#lastIndex = lastIndex;
    return entries >= BUSY_ENTRIES_MIN;
  }

  #lookIn(durationMs: number): void {
    const { clock } = this.#options;
    this.#timer = clock.setTimer(() => this.#lookAgain(), durationMs);
    clock.unref?.(this.#timer);
  }

  /** Something has happened to a member: this may be seen at the others, too. */
  #lookSoon(): void {
    const { clock } = this.#options;
    if (this.#timer === null) return;
    clock.clearTimer(this.#timer);
    this.#lookIn(Math.max(0, this.#lookedMs + NEWS_MS - clock.nowMs()));
  }

  /** Asks everybody who is not being asked. */
  #askAll(): void {
    const addresses = this.#addresses;
    for (const address of this.#answerers.keys()) {
      if (!addresses.has(address)) this.#answerers.delete(address);
    }
    for (const address of addresses) void this.#ask(address);
  }

  async #ask(endpoint: Address): Promise<void> {
    const { client, clock } = this.#options;
    const answerer = this.#answerers.get(endpoint) ??
      { isAsked: false, status: null, answeredMs: 0, dueMs: 0 };
    this.#answerers.set(endpoint, answerer);
    if (answerer.isAsked) return;
    answerer.isAsked = true;
    const askedMs = clock.nowMs();
    try {
      answerer.status = await client.status({
        endpoint,
        timeoutMs: ANSWER_MS,
        activity: true,
      });
      const answeredMs = clock.nowMs();
      answerer.answeredMs = answeredMs;
      answerer.dueMs = answeredMs + this.#pauseMs + LATE_MS + 2 * (answeredMs - askedMs);
    } catch {
      // Its silence says it, and the client knows why.
    }
    answerer.isAsked = false;
    if (this.#timer === null) return;
    // It may have named others, whose answers are waited for too.
    for (const address of this.#addresses) {
      if (!this.#answerers.has(address)) void this.#ask(address);
    }
    if (!this.#isAwaited) this.#tell();
  }

  /** There is a new view. */
  #tell(): void {
    this.#toldMs = this.#options.clock.nowMs();
    this.#look += 1;
    this.#view = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }

  /** Whether a member has yet to answer that is there, or may be. */
  get #isAwaited(): boolean {
    return [...this.#addresses].some((address) => {
      const answerer = this.#answerers.get(address);
      if (!answerer?.status) return this.#look === this.#formerLook;
      return answerer.isAsked && this.#isThere(address);
    });
  }

  /**
   * Whom to ask: the members, and what the client was given where it leads to none of them, or to
   * one that cannot be reached at its own address.
   */
  get #addresses(): ReadonlySet<Address> {
    const members = this.#newest?.members ?? [];
    const addresses = new Set(members.map(({ address }) => address));
    for (const seed of this.#seeds) {
      const id = this.#answerers.get(seed)?.status?.nodeId;
      const own = members.find((member) => member.id === id)?.address;
      if (own === undefined || !this.#isThere(own)) addresses.add(seed);
    }
    return addresses;
  }

  /** Whether it is connected, and the last answer from there no older than it should be. */
  #isThere(address: Address): boolean {
    const { client, clock } = this.#options;
    const answerer = this.#answerers.get(address);
    if (answerer === undefined || answerer.status === null) return false;
    const seen = client.observations.find((one) => one.address === address);
    if (seen?.reached === false) return false;
    return clock.nowMs() < answerer.dueMs;
  }

  /** Of what nodes have said that with the newest configuration. */
  get #newest(): NodeStatus | null {
    return this.#newestOf(() => true);
  }

  /** The same without a witness, whose log and program say nothing of those of the servers. */
  get #newestServer(): NodeStatus | null {
    return this.#newestOf((status) => !isOfWitness(status));
  }

  #newestOf(counts: (status: NodeStatus) => boolean): NodeStatus | null {
    let newest: NodeStatus | null = null;
    for (const { status } of this.#answerers.values()) {
      if (status === null || !counts(status)) continue;
      const difference = status.configurationIndex - (newest?.configurationIndex ?? -1);
      if (difference > 0 || (difference === 0 && status.term > newest!.term)) newest = status;
    }
    return newest;
  }

  /** Whether the nodes run the key-value store: the version names any other state machine. */
  get #hasStore(): boolean {
    return this.#newestServer?.version.includes("+") === false;
  }

  #draw(nowMs: number): LiveView {
    const { clock, servedBy } = this.#options;
    const newest = this.#newest;
    const members = newest?.members ?? [];
    const speaking = [...this.#answerers].flatMap(([address, { status }]) =>
      status !== null && this.#isThere(address) ? status : []
    );
    const told = new Map(speaking.map((status) => [status.nodeId, status])).values();
    const statuses = [...told].sort((a, b) => a.nodeId - b.nodeId);
    const leader =
      statuses.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term)[0];
    const { witness, alarms } = liveWitnessOf(statuses);
    const state = readSurvey(this.#probes);
    return {
      look: this.#look,
      atMs: clock.wallMs(),
      clusterName: newest?.cluster?.name ?? null,
      servedBy,
      endpoints: members.length === 0 ? this.#seeds : members.map(({ address }) => address),
      members: members.map((member) => ({
        ...this.#drawMember(member, nowMs),
        lag: leader === undefined ? null : lagOf(member.id, leader),
      })).sort((a, b) => a.id - b.id),
      ...(witness && { witness }),
      health: assessCluster(state),
      leaderId: state?.leaderId ?? null,
      alarms: [...alarmMessages(statuses), ...alarms],
      notes: statuses.flatMap((status) =>
        notesBesideWitness(status).map((note) => `node ${status.nodeId}: ${note}`)
      ),
      events: this.#events.events,
      changes: this.#hasStore ? this.#changes.changes : null,
      refusal: null,
      takesToken: false,
    };
  }

  /** One probe for each address that failed, and one for each node that responded. */
  get #probes(): Probe[] {
    const { observations } = this.#options.client;
    const probes = [...this.#answerers].map(([address, { status }]): Probe => {
      if (this.#isThere(address)) return { address, id: status!.nodeId, status, failure: null };
      const seen = observations.find((one) => one.address === address && !one.reached);
      return { address, id: null, status: null, failure: seen?.failure ?? OVERDUE };
    });
    return probes.filter(({ id }, at) =>
      id === null || probes.findIndex((other) => other.id === id) === at
    );
  }

  #drawMember(
    { id, address, voter: isVoter }: StatusMember,
    nowMs: number,
  ): Omit<LiveMember, "lag"> {
    // What its heir says at its address is not its word.
    const isHeir = (nodeId = id): boolean =>
      nodeId !== id &&
      this.#newest!.members.some((one) => one.id === nodeId && one.address === address);
    const ways = [...this.#answerers].filter(([at, { status }]) =>
      (at === address && !isHeir(status?.nodeId)) || status?.nodeId === id
    );
    const way = ways.find(([at]) => this.#isThere(at)) ?? ways[0];
    const status = way?.[1].status ?? null;
    const ageMs = status === null ? null : Math.round(nowMs - way![1].answeredMs);
    const isSpare = this.#newest!.spares?.includes(id);
    const known = { id, address, isVoter, ageMs, ...(isSpare && { isSpare }) };
    if (status !== null && this.#isThere(way![0])) {
      const { activity = null } = status;
      return { ...known, status: liveStatusOf(status), activity, problem: null };
    }
    const { observations } = this.#options.client;
    const seen = observations.find((one) => one.address === address && !one.reached);
    return { ...known, status: null, activity: null, problem: seen?.text ?? OVERDUE.detail };
  }
}

/** How many entries a member is behind, as its leader knows it; null for one it does not lead. */
function lagOf(id: NodeId, { nodeId, lastIndex, members, witness }: NodeStatus): number | null {
  if (id === nodeId) return 0;
  const member = members.find((member) => member.id === id);
  // A witness lacks nothing that it is not sent.
  if (id === witness?.id && !(witness.isCalled && member?.reachable)) return null;
  if (member === undefined || knownMatchIndex(member) === null) return null;
  return Math.max(0, lastIndex - member.matchIndex);
}
