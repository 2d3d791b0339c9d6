/**
 * The recorder of a node's activity, for people who look at the cluster. A recorder lives while
 * somebody asks; without one a node compares a field with null, a message and a turn. It sets no
 * timer and changes nothing, so a cluster does the same whether anybody looks or not.
 *
 * A busy node sends thousands of messages and commits a hundred thousand entries a second. Of those
 * as many are kept as people can see: of the messages of one kind to one peer the first in a while,
 * and of the entries one at a time, from its place in the log until it is committed.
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
} from "../wire/messages/node_activity.ts";
import type { PeerWord } from "../wire/messages/peer_codec.ts";
import type { Timers } from "./timers.ts";

/** A recorder that was not asked for so long ends, in milliseconds. */
const ASKED_MS = 5_000;
/** What is older is not told, in milliseconds. */
const TOLD_MS = 1_000;
/**
 * How long a message stands for those of its kind that follow it to the same peer: the page draws
 * no more.
 */
const ALIKE_MS = 250;
/** How many messages, commits and terms are told at most. */
const MESSAGES_MAX = 64;
const COMMITS_MAX = 32;
const TERM_RUNS_MAX = 32;

const KINDS: Readonly<Record<PeerWord["type"], ShownMessageKind>> = {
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
};

/** What a node does that is not born. */
export const NO_ACTIVITY: NodeActivity = {
  votedFor: 0,
  electionTimer: null,
  termRuns: [],
  messages: [],
  messageCount: 0,
  commitMs: [],
};

/** What a recorder looks at. */
interface Watched {
  readonly clock: Clock;
  readonly consensus: Consensus;
  readonly transport: Transport;
  readonly timers: Timers;
}

/** Something that was noted, and when. */
type Noted<Value> = Value & { readonly atMs: number };

/** Notes what one node does, from its creation on. */
export class ActivityRecorder implements SendWatcher {
  readonly #watched: Watched;
  #askedAtMs = 0;
  #messageCount = 0;
  readonly #messages: Noted<Omit<ShownMessage, "ageMs">>[] = [];
  /** When a message of each kind was noted last, by peer. */
  readonly #notedAtMs = new Map<NodeId, Partial<Record<ShownMessageKind, number>>>();
  readonly #commits: Noted<{ readonly tookMs: number }>[] = [];
  /** The entry that is looked at until it is committed. */
  #awaited: Noted<{ readonly index: Index }> | null = null;
  #lastIndex: Index;

  /** Begins to note. */
  constructor(watched: Watched) {
    this.#watched = watched;
    this.#lastIndex = watched.consensus.lastIndex;
    watched.transport.watcher = this;
  }

  /** A message goes to a peer. */
  sent(to: NodeId, message: PeerWord): void {
    this.#messageCount += 1;
    const carried = message.type === "appendEntriesRequest" ? message.entries : null;
    const entries = carried === null ? 0 : carried.lastIndex - carried.firstIndex + 1;
    const isHeartbeat = message.type === "appendEntriesRequest" && entries === 0;
    const kind = isHeartbeat ? "heartbeat" : KINDS[message.type];
    const atMs = this.#watched.clock.nowMs();
    let noted = this.#notedAtMs.get(to);
    if (noted === undefined) this.#notedAtMs.set(to, noted = {});
    // An election is over in a few messages, and each counts.
    if (kind !== "vote" && atMs - (noted[kind] ?? -Infinity) < ALIKE_MS) return;
    noted[kind] = atMs;
    const agrees = agreement(message);
    const number = this.#messageCount;
    const firstIndex = carried?.firstIndex ?? 0;
    this.#messages.push({ number, kind, to, entries, firstIndex, agrees, atMs });
    if (this.#messages.length > MESSAGES_MAX) this.#messages.shift();
  }

  /** The core has taken a turn. False where nobody asks any more: this recorder has ended. */
  turned(): boolean {
    const { clock, transport, consensus: { isLeader, lastIndex, commitIndex } } = this.#watched;
    const atMs = clock.nowMs();
    if (atMs - this.#askedAtMs > ASKED_MS) {
      transport.watcher = null;
      return false;
    }
    const awaited = this.#awaited;
    if (!isLeader) this.#awaited = null;
    else if (awaited !== null && commitIndex >= awaited.index) {
      this.#commits.push({ tookMs: atMs - awaited.atMs, atMs });
      if (this.#commits.length > COMMITS_MAX) this.#commits.shift();
      this.#awaited = null;
    }
    if (isLeader && this.#awaited === null && lastIndex > this.#lastIndex) {
      this.#awaited = { index: lastIndex, atMs };
    }
    this.#lastIndex = lastIndex;
    return true;
  }

  /** What is known now. */
  read(): NodeActivity {
    const { clock, consensus, timers } = this.#watched;
    const nowMs = clock.nowMs();
    this.#askedAtMs = nowMs;
    const isRecent = ({ atMs }: Noted<unknown>): boolean => nowMs - atMs <= TOLD_MS;
    return {
      votedFor: consensus.status().votedFor,
      electionTimer: isVoter(consensus.configuration, consensus.nodeId) ? timers.election : null,
      termRuns: consensus.lastTermRuns(TERM_RUNS_MAX),
      messages: this.#messages.filter(isRecent).map(({ atMs, ...message }) => {
        return { ...message, ageMs: nowMs - atMs };
      }),
      messageCount: this.#messageCount,
      commitMs: this.#commits.filter(isRecent).map(({ tookMs }) => tookMs),
    };
  }
}

/** Whether a message agrees to one before it; null where it is no answer to such. */
function agreement(message: PeerWord): boolean | null {
  if (message.type === "requestVoteResponse") return message.voteGranted;
  if (message.type === "appendEntriesResponse") return message.accepted;
  return message.type === "installSnapshotResponse" ? message.status !== "refused" : null;
}
