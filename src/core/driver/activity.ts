/**
 * Samples a node's messages and commit latencies for the live view in the browser.
 *
 * A recorder exists only while a client polls it. It sets no timers and changes no state, so
 * observing a cluster does not change its behavior.
 *
 * A busy node sends far more messages than the page can show. The recorder therefore keeps one
 * message per kind, peer and sampling interval. It measures the commit latency of one entry at a
 * time.
 *
 * @module
 */
import type { Consensus } from "../consensus/consensus.ts";
import { isVoter } from "../consensus/quorum.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { SendWatcher, Transport } from "../transport/transport.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type {
  NodeActivity,
  ShownMessage,
  ShownMessageKind,
} from "../../wire/messages/node_activity.ts";
import type { PeerPayload } from "../transport/peer_codec.ts";
import type { Timers } from "./timers.ts";

/** A recorder stops if it has not been read for this long. */
const IDLE_MS = 5_000;
/** Events older than this are not reported. */
const RECENT_MS = 1_000;
/** At most one message of each kind is recorded per peer in this interval. */
const SAMPLE_MS = 250;
/** Limits for one report. */
const MESSAGES_MAX = 64;
const COMMITS_MAX = 32;
const TERM_RUNS_MAX = 32;

const KINDS: Readonly<Record<PeerPayload["type"], ShownMessageKind>> = {
  appendEntriesRequest: "entries",
  appendEntriesResponse: "answer",
  requestVoteRequest: "vote",
  requestVoteResponse: "vote",
  installSnapshotRequest: "snapshot",
  installSnapshotResponse: "snapshot",
  readIndexRequest: "other",
  readIndexResponse: "other",
  timeoutNow: "other",
  stateHash: "other",
  stuck: "other",
  rulesNotice: "other",
  wallClock: "other",
};

/** The activity that an uninitialized node reports. */
export const NO_ACTIVITY: NodeActivity = {
  votedFor: 0,
  electionTimer: null,
  termRuns: [],
  messages: [],
  messageCount: 0,
  commitMs: [],
};

interface ActivitySources {
  readonly clock: Clock;
  readonly consensus: Consensus;
  readonly transport: Transport;
  readonly timers: Timers;
}

type Timed<Value> = Value & { readonly atMs: number };

/** Recording starts in the constructor. */
export class ActivityRecorder implements SendWatcher {
  readonly #sources: ActivitySources;
  #lastReadAtMs = 0;
  #messageCount = 0;
  readonly #messages: Timed<Omit<ShownMessage, "ageMs">>[] = [];
  /** For each peer, the time at which each kind of message was last recorded. */
  readonly #sampledAtMs = new Map<NodeId, Partial<Record<ShownMessageKind, number>>>();
  readonly #commitLatencies: Timed<{ readonly tookMs: number }>[] = [];
  /** The entry whose commit latency is being measured. */
  #timedEntry: Timed<{ readonly index: Index }> | null = null;
  #lastIndex: Index;

  constructor(sources: ActivitySources) {
    this.#sources = sources;
    this.#lastIndex = sources.consensus.lastIndex;
    sources.transport.watcher = this;
  }

  recordSent(to: NodeId, message: PeerPayload): void {
    this.#messageCount += 1;
    const carried = message.type === "appendEntriesRequest" ? message.entries : null;
    const entries = carried === null ? 0 : carried.lastIndex - carried.firstIndex + 1;
    const isHeartbeat = message.type === "appendEntriesRequest" && entries === 0;
    const kind = isHeartbeat ? "heartbeat" : KINDS[message.type];
    const atMs = this.#sources.clock.nowMs();
    let sampled = this.#sampledAtMs.get(to);
    if (sampled === undefined) this.#sampledAtMs.set(to, sampled = {});
    // Record every vote message. An election has only a few messages, and each one matters.
    if (kind !== "vote" && atMs - (sampled[kind] ?? -Infinity) < SAMPLE_MS) return;
    sampled[kind] = atMs;
    const agrees = isPositiveResponse(message);
    const number = this.#messageCount;
    const firstIndex = carried?.firstIndex ?? 0;
    this.#messages.push({ number, kind, to, entries, firstIndex, agrees, atMs });
    if (this.#messages.length > MESSAGES_MAX) this.#messages.shift();
  }

  /**
   * Called after each driver loop iteration. Returns false if no client reads the recorder any
   * more.
   */
  afterTurn(): boolean {
    const { clock, transport, consensus: { isLeader, lastIndex, commitIndex } } = this.#sources;
    const atMs = clock.nowMs();
    if (atMs - this.#lastReadAtMs > IDLE_MS) {
      transport.watcher = null;
      return false;
    }
    const awaited = this.#timedEntry;
    if (!isLeader) this.#timedEntry = null;
    else if (awaited !== null && commitIndex >= awaited.index) {
      this.#commitLatencies.push({ tookMs: atMs - awaited.atMs, atMs });
      if (this.#commitLatencies.length > COMMITS_MAX) this.#commitLatencies.shift();
      this.#timedEntry = null;
    }
    if (isLeader && this.#timedEntry === null && lastIndex > this.#lastIndex) {
      this.#timedEntry = { index: lastIndex, atMs };
    }
    this.#lastIndex = lastIndex;
    return true;
  }

  /** Returns the recent activity, and keeps the recorder running. */
  read(): NodeActivity {
    const { clock, consensus, timers } = this.#sources;
    const nowMs = clock.nowMs();
    this.#lastReadAtMs = nowMs;
    const isRecent = ({ atMs }: Timed<unknown>): boolean => nowMs - atMs <= RECENT_MS;
    return {
      votedFor: consensus.status().votedFor,
      electionTimer: isVoter(consensus.configuration, consensus.nodeId) ? timers.election : null,
      termRuns: consensus.lastTermRuns(TERM_RUNS_MAX),
      messages: this.#messages.filter(isRecent).map(({ atMs, ...message }) => {
        return { ...message, ageMs: nowMs - atMs };
      }),
      messageCount: this.#messageCount,
      commitMs: this.#commitLatencies.filter(isRecent).map(({ tookMs }) => tookMs),
    };
  }
}

function isPositiveResponse(message: PeerPayload): boolean | null {
  if (message.type === "requestVoteResponse") return message.voteGranted;
  if (message.type === "appendEntriesResponse") return message.accepted;
  return message.type === "installSnapshotResponse" ? message.status !== "refused" : null;
}
