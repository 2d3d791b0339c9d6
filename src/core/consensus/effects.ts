/**
 * The output of the consensus core. An `Effects` record describes work for the driver, like `Ready`
 * in etcd.
 *
 * The driver performs one record before it takes the next, in this order:
 *
 * 1. Make `format` and `hardState` durable BEFORE doing anything else in the record.
 * 2. Write `logChanges` to the log in order, without syncing the appends.
 * 3. Record the start time of `roundStarted`, then send `messagesNow`. Step 1 has made the term in
 *    these messages durable. The entries need not be durable yet: a leader may replicate before its
 *    own sync (dissertation §10.2.1), because it counts itself towards the quorum only after that
 *    sync. Send the messages before starting the sync.
 * 4. If there were appends, start a log sync. When it completes, step the `durable` input with
 *    `sequence`. That step produces the output that depends on the sync, such as acknowledgements.
 * 5. Apply the entries up to `appliableIndex`. They are committed, and durable on this node.
 * 6. Store `snapshotChunks` asynchronously.
 * 7. Handle `roundPromised`, `reads`, `refusals`, `changes`, `transfers` and `timers` in any order.
 *    Then report `softState`.
 *
 * A vote or vote request is in the same record as its hard state, so step 1 makes the vote durable
 * before step 3 sends the message.
 *
 * @module
 */
import type { EntryKind, Format, Index, NodeId, Term } from "../../base/types.ts";
import type { ChangeRefusal } from "./change_refusal.ts";
import type { SnapshotSummary, Timer } from "./input.ts";
import type { AppendEntriesRequest, InstallSnapshotRequest, Message } from "./messages.ts";

/**
 * Entries to append. They come from a proposal, from the leader's message, or from the core itself.
 */
export interface Append {
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /**
   * The term of the entries if this node creates them, or 0 if it received them from the leader.
   */
  readonly term: Term;
  /**
   * The kind of the entries if this node creates them, or null if it received them from the leader.
   */
  readonly kind: EntryKind | null;
  /**
   * The `source` of the proposal or message. For a configuration entry that this node creates, the
   * Configuration. For a no-op, null.
   */
  readonly source: unknown;
}

/**
 * An AppendEntries request for which the driver must read the entries. The driver adds as many
 * entries as fit into one message (at least one), from `prevLogIndex + 1` up to at most
 * `lastIndex`.
 *
 * The driver must then step the `sent` input, even if the peer is unreachable. Until then, the core
 * sends no more entries to this peer.
 *
 * If the driver reads the entries asynchronously and the term changes in the meantime, it must not
 * send the message. Another leader may have replaced the entries, so they may no longer follow
 * `prevLogTerm`.
 */
export interface SendEntries {
  readonly to: NodeId;
  readonly message: AppendEntriesRequest;
  readonly lastIndex: Index;
}

/**
 * Instructs the driver to send the newest snapshot in the background, as a series of
 * InstallSnapshot messages with this term and session.
 *
 * The driver steps `snapshotEnded` when the transfer ends, for any reason. Until then, the core
 * requests no other snapshot for this member, unless the member gets a new session. A new session
 * implicitly cancels the old transfer.
 */
export interface SendSnapshot {
  readonly to: NodeId;
  readonly term: Term;
  readonly session: number;
}

/**
 * Instructs the driver to send a base (a snapshot header without data) to a witness, in one
 * InstallSnapshot message. The driver adds a log time that is not earlier than that of the base
 * entry.
 *
 * The driver does not report completion. If the message is lost, the core sends it again with the
 * next heartbeat.
 */
export interface SendBase extends SendSnapshot {
  readonly base: Omit<SnapshotSummary, "snapshotId">;
}

/**
 * A received snapshot chunk. The driver stores it and responds with the number of bytes stored so
 * far.
 */
export interface SnapshotChunk {
  readonly from: NodeId;
  readonly request: InstallSnapshotRequest;
}

/**
 * A change to the log. Changes must be performed in order.
 *
 * `installSnapshot` removes all entries and restarts the log after the snapshot. The snapshot is
 * already durable, and replaces the state of the state machine. `source` comes from the
 * `snapshotReceived` input.
 */
export type LogChange =
  | { readonly type: "append"; readonly append: Append }
  | { readonly type: "truncateSuffix"; readonly lastIndexKept: Index }
  | {
    readonly type: "installSnapshot";
    readonly snapshot: SnapshotSummary;
    readonly source: unknown;
  };

/** An outgoing message. Except for type `message`, the driver must fill in the content. */
export type Send =
  | { readonly type: "message"; readonly to: NodeId; readonly message: Message }
  | ({ readonly type: "entries" } & SendEntries)
  | ({ readonly type: "snapshot" } & SendSnapshot)
  | ({ readonly type: "base" } & SendBase);

/** The outcome of a `readIndex` input. */
export type ReadOutcome =
  /** Serve the read after this node has applied `readIndex`. */
  | { readonly readId: number; readonly readIndex: Index }
  /** The read failed because leadership could not be confirmed. */
  | { readonly readId: number; readonly readIndex: null; readonly reason: "no_leader" | "lost" };

/** A rejected proposal. None of its entries were appended. */
export interface Refusal {
  readonly source: unknown;
  readonly reason: "not_leader" | "overloaded" | "transferring" | "no_room";
}

/**
 * The reason why a leadership transfer failed. leader_requests.ts has the error message for each.
 */
export type TransferFailure =
  | "not_leader"
  | "not_a_voter"
  | "is_witness"
  | "no_other_voter"
  /** The target is disconnected, or has not responded for an election timeout. */
  | "target_down"
  /** The target's state machine did not catch up within an election timeout. */
  | "target_behind"
  /** A newer transfer replaced this transfer. */
  | "replaced"
  /** The target is no longer a voter. */
  | "target_gone"
  | "timed_out"
  /** This node stepped down, and no new leader contacted it before the timeout. */
  | "leader_unknown"
  /** This node stepped down and was then elected again. */
  | "elected_again";

/** The outcome of a `transferLeadership` input. */
export type TransferOutcome =
  /** `leaderId` is now the leader. It may differ from the requested target. */
  | {
    readonly source: unknown;
    readonly failure: null;
    readonly leaderId: NodeId;
    readonly term: Term;
  }
  | { readonly source: unknown; readonly failure: TransferFailure };

/** A leadership confirmation round that starts with the messages of the same `Effects` record. */
export interface RoundStarted {
  readonly term: Term;
  readonly readSequence: number;
}

/**
 * A round that a quorum has acknowledged. Each follower in the quorum has promised not to vote for
 * at least `promiseMs` after it received the round.
 */
export interface RoundPromised extends RoundStarted {
  readonly promiseMs: number;
}

/** The outcome of a `changeMembership` input. */
export type ChangeOutcome =
  /**
   * The whole change is committed. `configurationIndex` is the index of the resulting
   * configuration.
   */
  | { readonly source: unknown; readonly type: "done"; readonly configurationIndex: Index }
  /** The change was refused, and nothing was appended. */
  | { readonly source: unknown; readonly type: "refused"; readonly refusal: ChangeRefusal }
  /**
   * The leader stepped down after appending the change. The next leader may commit or discard it.
   */
  | { readonly source: unknown; readonly type: "lost" };

/** Arms or cancels a timer. Arming a running timer restarts it. */
export interface TimerChange {
  readonly timer: Timer;
  readonly armed: boolean;
}

/**
 * The role of a node. A `preCandidate` checks whether it could win an election before it increments
 * its term (pre-vote, dissertation §9.6).
 */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** This node's role, its term and the leader that it knows. */
export interface SoftState {
  readonly role: Role;
  readonly term: Term;
  readonly leaderId: NodeId | null;
}

/** The work that results from all inputs since the previous `takeEffects` call. */
export interface Effects {
  /**
   * Increases by one with each record. The `durable` input uses it to identify the synced appends.
   */
  readonly sequence: number;
  readonly hardState: { readonly currentTerm: Term; readonly votedFor: NodeId } | null;
  /**
   * The new data format if it increased, otherwise null. The driver must store it in the data
   * directory before it appends entries in this format, so that an older binary can detect that it
   * cannot read the log.
   */
  readonly format: Format | null;
  readonly logChanges: readonly LogChange[];
  readonly messagesNow: readonly Send[];
  /** Received snapshot chunks, in order of arrival. */
  readonly snapshotChunks: readonly SnapshotChunk[];
  /**
   * The minimum of the commit index and this node's durable index, or null if it did not increase.
   */
  readonly appliableIndex: Index | null;
  readonly reads: readonly ReadOutcome[];
  readonly refusals: readonly Refusal[];
  readonly changes: readonly ChangeOutcome[];
  readonly transfers: readonly TransferOutcome[];
  /** The latest confirmation round that this record starts. Only set if lease reads are enabled. */
  readonly roundStarted: RoundStarted | null;
  /**
   * The latest round for which a quorum has promised not to vote. Only set if lease reads are
   * enabled.
   */
  readonly roundPromised: RoundPromised | null;
  readonly timers: readonly TimerChange[];
  /** Null if role, term and leader are all unchanged. */
  readonly softState: SoftState | null;
}
