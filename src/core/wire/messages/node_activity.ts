/**
 * The activity of a node at a moment, for people who look at the cluster. It is gathered while
 * somebody asks for it, and costs nothing where nobody does.
 *
 * @module
 */
import type { Index, NodeId, TermRun } from "../../../base/types.ts";

/**
 * What a message between nodes is about. `heartbeat`: of a leader, without entries. `answer`: to a
 * heartbeat or to entries. `vote`: asks for one, or gives or refuses it.
 */
export type ShownMessageKind = "heartbeat" | "entries" | "vote" | "answer" | "snapshot" | "other";

/** A message that a node sent to another one. */
export interface ShownMessage {
  /** Counts all that the node sent while it was asked: gaps are messages that are not told. */
  readonly number: number;
  /** What it is about. */
  readonly kind: ShownMessageKind;
  /** The node that it was sent to. */
  readonly to: NodeId;
  /** How many entries it carried. */
  readonly entries: number;
  /** The first of them; 0 for none. */
  readonly firstIndex: Index;
  /**
   * Of a response: whether the vote is granted, the entries follow those of the log, the snapshot
   * is taken. Null for whatever is none.
   */
  readonly agrees: boolean | null;
  /** How long ago it was sent, in milliseconds. */
  readonly ageMs: number;
}

// The live page gets this whole. A new field is optional, as older nodes do not tell it; it has a
// place in `Activity` of schema/client.capnp and in `ACTIVITY` of client_tables.ts, gets its value
// in `activity` of node/raft_node.ts, and is shown by browser/live/node_details.tsx.

/** What a node is doing. */
export interface NodeActivity {
  /** Whom it voted for in its term; 0 for nobody. */
  readonly votedFor: NodeId;
  /**
   * How long until it stands for election unless it hears of a leader, and how long that was when
   * the timer was set; null where none runs, as at a leader or a learner.
   */
  readonly electionTimer: { readonly leftMs: number; readonly durationMs: number } | null;
  /** The last stretches of one term in its log, oldest first; empty where the log is. */
  readonly termRuns: readonly TermRun[];
  /**
   * What it sent to other nodes in the last second, oldest first. Where there are many alike, some
   * of them; votes are all here.
   */
  readonly messages: readonly ShownMessage[];
  /** How many it sent while it was asked. */
  readonly messageCount: number;
  /**
   * At a leader: how long entries took from its log until they were committed, in milliseconds.
   * Some of those of the last second, newest last; empty elsewhere.
   */
  readonly commitMs: readonly number[];
}
