/**
 * A node's recent Raft activity, for display to users. A node collects this data only while a
 * client requests it.
 *
 * @module
 */
import type { Index, NodeId, TermRun } from "../../base/types.ts";

/**
 * The category of a message between nodes.
 *
 * - `heartbeat`: An AppendEntries request without entries.
 * - `entries`: An AppendEntries request with entries.
 * - `answer`: The response to an AppendEntries request.
 * - `vote`: A vote request or its response.
 * - `snapshot`: A snapshot chunk or its response.
 */
export type ShownMessageKind = "heartbeat" | "entries" | "vote" | "answer" | "snapshot" | "other";

/** A summary of one message that a node sent to a peer. */
export interface ShownMessage {
  /**
   * Sequence number among the messages sent while activity was being collected. Gaps are messages
   * that were not sampled.
   */
  readonly number: number;
  /** The category of the message. */
  readonly kind: ShownMessageKind;
  /** The id of the receiving node. */
  readonly to: NodeId;
  /** The number of log entries in the message. */
  readonly entries: number;
  /** The index of the first entry in the message, or 0 if it has no entries. */
  readonly firstIndex: Index;
  /** For a response: true if the vote was granted or the data was accepted. Otherwise null. */
  readonly agrees: boolean | null;
  /** Milliseconds since the message was sent. */
  readonly ageMs: number;
}

// The live page receives this whole object. To add a field:
//
// 1. Make it optional, because nodes of the previous release do not send it.
// 2. Add it to `Activity` in schema/client.capnp and to `ACTIVITY` in status_tables.ts.
// 3. Set it in `ActivityRecorder` in driver/activity.ts.
// 4. Display it in live/panels/node_details.tsx.

/** A node's election state and recent Raft traffic. */
export interface NodeActivity {
  /** The candidate for which the node voted in its current term, or 0 if it has not voted. */
  readonly votedFor: NodeId;
  /**
   * The remaining time and the full duration of the election timer. Null if no timer is running, as
   * on a leader or a learner.
   */
  readonly electionTimer: { readonly leftMs: number; readonly durationMs: number } | null;
  /** The last runs of consecutive log entries with the same term, oldest first. */
  readonly termRuns: readonly TermRun[];
  /**
   * The messages that the node sent to its peers in the last second, oldest first. Frequent
   * messages are sampled, but all vote messages are included.
   */
  readonly messages: readonly ShownMessage[];
  /** The total number of messages that the node sent while activity was being collected. */
  readonly messageCount: number;
  /**
   * A sample of the times from appending an entry to committing it, in milliseconds. It covers the
   * last second, newest last. Empty unless the node is the leader.
   */
  readonly commitMs: readonly number[];
  /**
   * Reported only over a client connection. Omitted if access rules may apply to
   * the client.
   *
   * @ignore
   */
  readonly usage?: NodeUsage | undefined;
}

/**
 * The storage that a node uses, and its commit latency since it started.
 *
 * @ignore
 */
export interface NodeUsage {
  /** The size of the log and of the newest snapshot. */
  readonly dataBytes: number;
  /** The free space on the disk of the data directory. Null if it is unknown. */
  readonly freeBytes: number | null;
  /** The number of entries that the node has timed as leader, from appending to applying. */
  readonly timedCommits: number;
  /** The sum of those times. */
  readonly timedCommitsMs: number;
  /** Null on a witness and for a custom state machine. `quotaBytes` is 0 if no quota is set. */
  readonly store: Readonly<Record<"usedBytes" | "quotaBytes" | "keys", number>> | null;
  readonly databaseBytes?: number | undefined;
}
