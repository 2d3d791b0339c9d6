/**
 * The story of an incident as plain data: what a page draws, and what people are told. All times
 * are milliseconds since the incident began. It holds numbers and this program's own words; of the
 * file's texts only the names of nodes, and single words such as the code of an error.
 *
 * @module
 */
import type { Role } from "../../consensus/effects.ts";
import type { Index, NodeId, Term, TermRun } from "../../types.ts";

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
  | "replaced"
  | "snapshot"
  | "members"
  | "alarm"
  | "broke"
  | "event";

/** How much a moment matters. */
export const WEIGHTS = { detail: 0, notable: 1, trouble: 2, fault: 3 } as const;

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
}

/** Moments that belong together. */
export interface Episode {
  readonly span: Span;
  /** That of its heaviest moment. */
  readonly weight: number;
  /** Cause before effect. */
  readonly sentences: readonly string[];
  /** The first of them that is of its heaviest moments. */
  readonly gist: string;
}

/** All that is told of an incident. Whatever has a time is in the order of time. */
export interface Story {
  /** The time of day at 0 ms, in milliseconds since 1970. */
  readonly startsAtMs: number;
  readonly durationMs: number;
  /** When any node has recorded. */
  readonly recorded: readonly Span[];
  /** All of it in a sentence or two. */
  readonly verdict: string;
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
