/**
 * The story of an incident as plain data: what a page draws, and what people are told. All times
 * are milliseconds since the incident began. It holds numbers and this program's own words; of the
 * file's texts only the names of nodes, and single words such as the code of an error.
 *
 * @module
 */
import type { Role } from "../../../core/consensus/effects.ts";
import type { Index, NodeId, Term, TermRun } from "../../../base/types.ts";

/** A stretch of time. */
export type Span = readonly [fromMs: number, untilMs: number];

/** How a node stands from a time on. */
export interface NodeState {
  readonly atMs: number;
  /** `down`: its process has ended; `silent`: it is asked, and nobody hears it. */
  readonly role: Role | "down" | "silent" | "unknown";
  readonly term: Term;
  /** 0 for nobody. */
  readonly votedFor: NodeId;
  readonly termRuns: readonly TermRun[];
}

/** How far a log is from a time on. */
export type LogState = readonly [atMs: number, base: Index, last: Index, commit: Index];

/** A node. Outside of its `runs` its states are what the others have heard of it. */
export interface StoryNode {
  readonly id: NodeId;
  /** Its address; empty unless the file was saved with names. */
  readonly name: string;
  /** When it has recorded. */
  readonly runs: readonly Span[];
  readonly states: readonly NodeState[];
  readonly logs: readonly LogState[];
}

/** The members from a time on. */
export interface Members {
  readonly atMs: number;
  readonly voters: readonly NodeId[];
  /** A quorum needs a majority of each set. A joint configuration has two. */
  readonly voterSets: readonly (readonly NodeId[])[];
  readonly learners: readonly NodeId[];
  /** 0 for none. */
  readonly witness: NodeId;
}

/** What a message says. */
export type MessageKind = "heartbeat" | "entries" | "vote" | "answer" | "snapshot" | "other";

/** A message. It took so many milliseconds, was `lost`, or went where nothing was recorded. */
export type StoryMessage = readonly [
  sentMs: number,
  from: NodeId,
  to: NodeId,
  kind: MessageKind,
  fate: number | "lost" | "unknown",
];

/** A time in which nothing got from one node to another. */
export interface Cut {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly span: Span;
}

/** What a moment is about. */
export type MomentKind =
  | "started"
  | "stopped"
  | "failed"
  | "ended"
  | "silent"
  | "stood_still"
  | "slow_sync"
  | "disk_stalled"
  | "disk_full"
  | "refused"
  | "clock_jump"
  | "clock_off"
  | "cut_off"
  | "one_way"
  | "held_up"
  | "lost"
  | "recovered"
  | "pre_vote"
  | "term"
  | "elected"
  | "handover"
  | "stepped_down"
  | "no_commit"
  | "undated_outage"
  | "replaced"
  | "snapshot"
  | "members"
  | "alarm"
  | "broke"
  | "event";

/** How much a moment matters. */
export const WEIGHTS = { detail: 0, notable: 1, trouble: 2, fault: 3 } as const;

/** Why a node cannot count towards a quorum. */
export type Condition =
  | "down"
  | "stopped"
  | "unreachable"
  | "paused"
  | "disk_stalled"
  | "disk_slow"
  | "disk_full"
  | "no_space"
  | "directory_gone";

/** Something that matters. */
export interface Moment {
  readonly kind: MomentKind;
  readonly atMs: number;
  /** Of what lasts. */
  readonly untilMs?: number;
  /** Those that it is about. */
  readonly nodes: readonly NodeId[];
  /** One of {@linkcode WEIGHTS}. */
  readonly weight: number;
  readonly text: string;
  /** The condition of the node during a fault of one node. */
  readonly condition?: Condition;
  /** Set if `atMs` is only the earliest possible start. The condition is proven from this time. */
  readonly provenFromMs?: number;
  /** Describes a network fault or a leadership transfer as the cause of an outage. */
  readonly clause?: string;
  /** Whether the node rejected writes of clients. */
  readonly rejectsWrites?: boolean;
}

/** Why writes were unavailable. */
export type OutageCause = "quorum_lost" | "leader_lost" | "leadership_transfer" | "unknown";

/** A period in which no write could commit. */
export interface Outage {
  readonly span: Span;
  readonly durationMs: number;
  /**
   * How the true duration relates to `durationMs`. `unconfirmed` means that nodes without a
   * recording may have accepted writes.
   */
  readonly certainty: "exact" | "at_least" | "at_most" | "estimated" | "unconfirmed";
  /** Whether it lasted until the recording ended. */
  readonly isOngoing: boolean;
  /** Whether it began at an unknown time before a restart. `span` then begins at the restart. */
  readonly isUndated: boolean;
  readonly cause: OutageCause;
  /** The nodes that the cause names. */
  readonly nodes: readonly NodeId[];
  /** The leader whose election ended it, if there was one. */
  readonly newLeaderId: NodeId | null;
  /** The impact and its cause. */
  readonly headline: string;
  /** What the recording cannot show about it. */
  readonly caveats: readonly string[];
}

/** Moments that belong together. */
export interface Episode {
  readonly span: Span;
  /** That of its heaviest moment. */
  readonly weight: number;
  /** The impact and its cause, then the timeline. */
  readonly sentences: readonly string[];
  /** The most important of the sentences. */
  readonly gist: string;
  /** Whether the headline of the report is about this episode. */
  readonly isMain: boolean;
}

/** All that is told of an incident. Whatever has a time is in the order of time. */
export interface Story {
  /** The time of day at 0 ms, in milliseconds since 1970. */
  readonly startsAtMs: number;
  readonly durationMs: number;
  /** When any node has recorded. */
  readonly recorded: readonly Span[];
  /** The impact on writes, and its cause. */
  readonly headline: string;
  /** The whole incident in a few sentences. It begins with the headline. */
  readonly verdict: string;
  readonly outages: readonly Outage[];
  readonly episodes: readonly Episode[];
  /** What this recording lacks, a sentence each. */
  readonly limits: readonly string[];
  readonly moments: readonly Moment[];
  readonly nodes: readonly StoryNode[];
  readonly members: readonly Members[];
  readonly cuts: readonly Cut[];
  readonly messages: readonly StoryMessage[];
  /** How many there were before calm traffic was thinned. */
  readonly messagesCount: number;
}
