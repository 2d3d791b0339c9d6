/**
 * A scripted mock cluster that produces the `/live` responses for tests of the live page.
 *
 * @module
 */
import {
  clusterStateOf,
  type MemberProbeResult,
} from "../../../../src/client/health/cluster_state.ts";
import { assessWithoutRead } from "../../../../src/client/health/verdict.ts";
import { UNKNOWN_WITNESS } from "../../../../src/server/node/status/witness_watch.ts";
import type {
  LiveEvent,
  LiveLoad,
  LiveMember,
  LiveView,
  LiveWitness,
} from "../../../../src/wire/pages/live_view.ts";
import type { ShownMessage } from "../../../../src/wire/messages/node_activity.ts";
import { memberOf, statusOf } from "../../../cli/fake_status.ts";

export interface MockOptions {
  readonly members?: number;
  readonly leader?: number;
  readonly entriesPerSecond?: number;
}

const REFUSED = "no connection: connection refused";
const HEARTBEAT_MS = 100;
const MIB = 2 ** 20;
const HOUR_MS = 3_600_000;

export class MockCluster {
  readonly #startMs = Date.now();
  readonly #entriesPerSecond: number;
  readonly #events: LiveEvent[] = [];
  #look = 0;
  #term = 7;
  #firstOfTerm = 1_000;
  #leader: number | null = null;
  readonly ids: number[];
  readonly #down = new Map<number, string>();
  #sides: readonly (readonly number[])[];
  #witness: LiveWitness | null = null;
  /** Fields that override those of later views. */
  extra: Partial<LiveView> = {};

  constructor({ members = 3, leader = 2, entriesPerSecond = 12 }: MockOptions = {}) {
    this.ids = Array.from({ length: members }, (_, position) => position + 1);
    this.#sides = [this.ids];
    this.#entriesPerSecond = entriesPerSecond;
    this.#addEvent("started", [1], "node 1 started, version 0.1.0", HOUR_MS);
    this.#addEvent("members", [1], `the members are nodes ${this.ids.join(", ")}`, HOUR_MS - 400);
    this.#leader = leader;
    this.#addEvent(
      "leader",
      [leader],
      `node ${leader} became leader, term ${this.#term}`,
      HOUR_MS / 3,
    );
  }

  /** Starts a new term. Pass null for an election that has no winner yet. */
  elect(leader: number | null): void {
    this.#firstOfTerm = this.#lastIndex();
    this.#term += 1;
    this.#leader = leader;
    if (leader === null) this.#addEvent("no_leader", [1], "node 1 has no leader");
    else this.#addEvent("leader", [leader], `node ${leader} became leader, term ${this.#term}`);
  }

  /** Makes exactly these members unreachable. An empty list restores all members. */
  setDown(ids: readonly number[], problem = REFUSED): void {
    this.#down.clear();
    for (const id of ids) this.#down.set(id, problem);
    for (const id of ids) {
      this.#addEvent("disconnected", [1], `node 1 lost the connection to node ${id}`);
    }
  }

  /** Partitions the network into these sides. Pass a single side to heal it. */
  split(sides: readonly (readonly number[])[]): void {
    this.#sides = sides;
  }

  /** Makes the last member a witness, idle by default. An active one stores the last 3 entries. */
  witness(fields: Partial<LiveWitness> = {}): void {
    const idle = { isCalled: false, doing: "idle", risk: null, hasOneCopy: false };
    this.#witness = { id: this.ids.length, ...idle, ...fields };
  }

  view(): LiveView {
    this.#look += 1;
    const view = {
      look: this.#look,
      atMs: Date.now(),
      clusterName: "orders",
      servedBy: 1,
      endpoints: this.ids.slice(0, 3).map(addressOf),
      members: this.ids.map((id) => this.#asWitness(this.#member(id))),
      ...(this.#witness && { witness: this.#witness }),
      backup: { ageMs: HOUR_MS / 5, everyMs: HOUR_MS },
      alarms: [],
      notes: [],
      events: this.#events,
      changes: this.#changes(),
      refusal: null,
      takesToken: false,
      ...this.extra,
    };
    const state = clusterStateOf(view.members.map((member) => probeOf(member, view)));
    return { ...view, health: assessWithoutRead(state), leaderId: state?.leaderId ?? null };
  }

  /** A full hour, with an outage of two minutes in the middle. */
  load(): LiveLoad {
    const samples = Array.from({ length: 361 }, (_, at) => {
      const isOutage = at >= 180 && at < 192;
      return {
        ageMs: HOUR_MS - at * 10_000,
        entriesPerSecond: isOutage ? null : 600 + Math.round(200 * Math.sin(at / 30)),
        commitMs: isOutage ? null : 2 + at % 7 / 10,
      };
    });
    return { intervalMs: 10_000, samples };
  }

  /** Returns the JSON response for a path. */
  respond(path: string): LiveView | LiveLoad | undefined {
    return path === "/live" ? this.view() : path === "/live/load" ? this.load() : undefined;
  }

  #lastIndex(): number {
    return 1_200 + Math.floor((Date.now() - this.#startMs) * this.#entriesPerSecond / 1000);
  }

  #asWitness(member: LiveMember): LiveMember {
    const { id, status } = member;
    if (id !== this.#witness?.id || status === null) return member;
    return this.#witness.isCalled
      ? { ...member, status: { ...status, firstIndex: status.lastIndex - 2 } }
      : { ...member, lag: null, status: { ...status, firstIndex: 1_101, lastIndex: 1_100 } };
  }

  #member(id: number): LiveMember {
    const address = addressOf(id);
    const problem = this.#down.get(id);
    if (problem !== undefined) {
      const unknown = { status: null, activity: null, lag: null, ageMs: 4_200 };
      return { id, address, isVoter: true, problem, ...unknown };
    }
    const side = this.#sides.find((side) => side.includes(id)) ?? [id];
    const reaches = side.filter((other) => other !== id && !this.#down.has(other));
    const isLed = this.#leader !== null && side.includes(this.#leader) &&
      side.length > this.ids.length / 2;
    const isLeader = isLed && id === this.#leader;
    const lastIndex = isLed || this.#leader === null ? this.#lastIndex() : this.#firstOfTerm;
    const lag = isLeader ? 0 : Math.round((id % 3) * this.#entriesPerSecond / 400);
    const messages = this.#messages({ reaches, isLeader, isLed });
    return {
      id,
      address,
      isVoter: true,
      lag: this.#leader === null ? null : this.#lastIndex() - lastIndex + lag,
      ageMs: 40,
      problem: null,
      status: {
        role: isLeader ? "leader" : isLed ? "follower" : "candidate",
        term: this.#term,
        leaderId: isLed ? this.#leader! : 0,
        commitIndex: lastIndex - lag,
        appliedIndex: lastIndex - lag,
        firstIndex: 901,
        lastIndex: lastIndex - lag,
        snapshotIndex: 900,
        reaches,
        version: "0.1.0",
        uptimeMs: HOUR_MS + Date.now() - this.#startMs,
      },
      activity: {
        votedFor: this.#leader ?? id,
        electionTimer: isLeader ? null : { leftMs: 1_100 + id * 70, durationMs: 1_200 + id * 90 },
        termRuns: [
          { term: 6, firstIndex: 901 },
          { term: this.#term - 1, firstIndex: Math.min(1_000, this.#firstOfTerm) },
          ...(isLed ? [{ term: this.#term, firstIndex: this.#firstOfTerm }] : []),
        ].filter(({ term }, position, runs) => term !== runs[position + 1]?.term),
        messages,
        messageCount: messages.at(-1)?.number ?? 0,
        commitMs: isLeader ? [1.9, 2.2, 2.4 + (this.#look % 7) / 10, 2.1, 3.1] : [],
        usage: {
          dataBytes: 96 * MIB,
          freeBytes: (50 - id) * 1024 * MIB,
          timedCommits: 0,
          timedCommitsMs: 0,
          store: { usedBytes: 512 * MIB, quotaBytes: 2048 * MIB, keys: 100_000 },
        },
      },
    };
  }

  /** The messages of the last four heartbeat intervals, one per peer and interval. */
  #messages(
    { reaches, isLeader, isLed }: {
      readonly reaches: readonly number[];
      readonly isLeader: boolean;
      readonly isLed: boolean;
    },
  ): ShownMessage[] {
    const sinceMs = Date.now() - this.#startMs;
    const beat = Math.floor(sinceMs / HEARTBEAT_MS);
    const to = isLeader || !isLed ? reaches : [this.#leader!];
    const kind = !isLed
      ? "vote"
      : !isLeader
      ? "answer"
      : this.#entriesPerSecond > 0
      ? "entries"
      : "heartbeat";
    return [3, 2, 1, 0].filter((ago) => ago <= beat).flatMap((ago) =>
      to.map((peer, position): ShownMessage => ({
        number: (beat - ago) * to.length + position + 1,
        kind,
        to: peer,
        entries: kind === "entries" ? Math.ceil(this.#entriesPerSecond / 10) : 0,
        firstIndex: kind === "entries" ? this.#lastIndex() : 0,
        agrees: kind === "answer" ? true : null,
        ageMs: sinceMs - (beat - ago) * HEARTBEAT_MS,
      }))
    );
  }

  #changes(): LiveView["changes"] {
    const last = this.#lastIndex();
    const values = ["packed", "sent", "a".repeat(120), "paid", "open"];
    return Array.from({ length: 8 }, (_, position) => {
      const revision = last - 7 + position;
      const key = `orders/${4_000 + revision % 17}`;
      return revision % 5 === 0
        ? { revision, operation: "delete", key, value: null }
        : { revision, operation: "put", key, value: values[revision % values.length]! };
    });
  }

  #addEvent(name: string, nodes: readonly number[], message: string, agoMs = 0): void {
    const key = String(this.#events.length);
    const election = name === "leader" && { electedTerm: this.#term };
    this.#events.push({ key, atMs: Date.now() - agoMs, nodes, name, message, ...election });
  }
}

function addressOf(id: number): string {
  return `10.0.0.${id}:7238`;
}

/** Converts a member of the view to the probe that the health assessment expects. */
function probeOf(
  { id, address, status, problem }: LiveMember,
  { members, witness, alarms }: Omit<LiveView, "health" | "leaderId">,
): MemberProbeResult {
  if (status === null) {
    const code = problem === REFUSED ? "connection_refused" : "no_response";
    return { id, address, status: null, failure: { code, detail: problem ?? "" } };
  }
  const { role, term, leaderId, reaches } = status;
  const hasOneCopy = witness?.hasOneCopy === true;
  const reported = statusOf({
    nodeId: id,
    role,
    term,
    leaderId,
    members: members.map((one) =>
      memberOf(one.id, {
        address: one.address,
        voter: hasOneCopy ? one.id === leaderId : one.isVoter,
        reachable: one.id === id || reaches.includes(one.id),
      })
    ),
    alarms: alarms.map((message) => ({ nodeId: 0, index: 1, message })),
    ...(witness && {
      witness: {
        ...UNKNOWN_WITNESS,
        id: witness.id,
        isCalled: witness.isCalled,
        standsInFor: witness.isCalled ? [2] : [],
        oneCopySinceMs: Number(hasOneCopy),
      },
    }),
  });
  return { ...reported, address };
}
