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

export interface Append {
  readonly firstIndex: Index;
  readonly lastIndex: Index;
  /** 0 if the entries were received from the leader. */
  readonly term: Term;
  /** Null if the entries were received from the leader. */
  readonly kind: EntryKind | null;
  /**
   * The `source` of the proposal or message. For a configuration entry that this node creates, the
   * Configuration. For a no-op, null.
   */
  readonly source: unknown;
}

/**
 * The driver adds as many entries as fit into one message (at least one), from `prevLogIndex + 1`
 * up to at most `lastIndex`. It must then step the `sent` input, even if the peer is unreachable.
 * Until then, the core sends no more entries to this peer.
 *
 * If the term changes while the driver reads the entries, it must not send the message, because
 * another leader may have replaced them.
 */
export interface SendEntries {
  readonly to: NodeId;
  readonly message: AppendEntriesRequest;
  readonly lastIndex: Index;
}

/**
 * The driver sends the newest snapshot in the background, and steps `snapshotEnded` when the
 * transfer ends for any reason. Until then, the core requests no other snapshot for this member,
 * unless a new session cancels the transfer.
 */
export interface SendSnapshot {
  readonly to: NodeId;
  readonly term: Term;
  readonly session: number;
}

/**
 * The driver sends a base (a snapshot header without data) to a witness, with a log time that is
 * not earlier than that of the base entry. It does not report completion, because the core repeats
 * a lost message at the next heartbeat.
 */
export interface SendBase extends SendSnapshot {
  readonly base: Omit<SnapshotSummary, "snapshotId">;
}

/** The driver stores the chunk and responds with the number of bytes stored so far. */
export interface SnapshotChunk {
  readonly from: NodeId;
  readonly request: InstallSnapshotRequest;
}

/**
 * `installSnapshot` removes all entries and restarts the log after the snapshot, which is already
 * durable and replaces the state of the state machine. `source` comes from the `snapshotReceived`
 * input.
 */
export type LogChange =
  | { readonly type: "append"; readonly append: Append }
  | { readonly type: "truncateSuffix"; readonly lastIndexKept: Index }
  | {
    readonly type: "installSnapshot";
    readonly snapshot: SnapshotSummary;
    readonly source: unknown;
  };

/** Except for type `message`, the driver must fill in the content. */
export type Send =
  | { readonly type: "message"; readonly to: NodeId; readonly message: Message }
  | ({ readonly type: "entries" } & SendEntries)
  | ({ readonly type: "snapshot" } & SendSnapshot)
  | ({ readonly type: "base" } & SendBase);

export type ReadOutcome =
  /** Serve the read after this node has applied `readIndex`. */
  | { readonly readId: number; readonly readIndex: Index }
  | { readonly readId: number; readonly readIndex: null; readonly reason: "no_leader" | "lost" };

/** A rejected proposal. None of its entries were appended. */
export interface ProposalRefusal {
  readonly source: unknown;
  readonly reason: "not_leader" | "overloaded" | "transferring" | "no_room";
}

/** leader_requests.ts has the error message for each reason. */
export type TransferFailure =
  | "not_leader"
  | "not_a_voter"
  | "is_witness"
  | "no_other_voter"
  /** The target is disconnected, or has not responded for an election timeout. */
  | "target_down"
  /** The target's state machine did not catch up within an election timeout. */
  | "target_behind"
  | "replaced"
  /** The target is no longer a voter. */
  | "target_gone"
  | "timed_out"
  /** This node stepped down, and no new leader contacted it before the timeout. */
  | "leader_unknown"
  /** This node stepped down and was then elected again. */
  | "elected_again";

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

export type ChangeOutcome =
  /** The whole change is committed. */
  | { readonly source: unknown; readonly type: "done"; readonly configurationIndex: Index }
  /** The change was refused, and nothing was appended. */
  | { readonly source: unknown; readonly type: "refused"; readonly refusal: ChangeRefusal }
  /** The leader stepped down. The next leader may commit or discard the change. */
  | { readonly source: unknown; readonly type: "lost" };

/** Arming a running timer restarts it. */
export interface TimerChange {
  readonly timer: Timer;
  readonly armed: boolean;
}

/** A `preCandidate` runs a pre-vote (dissertation §9.6). */
export type Role = "follower" | "preCandidate" | "candidate" | "leader";

export interface SoftState {
  readonly role: Role;
  readonly term: Term;
  readonly leaderId: NodeId | null;
}

export interface Effects {
  /** Increases by one with each record. */
  readonly sequence: number;
  readonly hardState: { readonly currentTerm: Term; readonly votedFor: NodeId } | null;
  /**
   * Set if the data format increased. The driver must store it before it appends entries in this
   * format, so that an older binary can detect that it cannot read the log.
   */
  readonly format: Format | null;
  readonly logChanges: readonly LogChange[];
  readonly messagesNow: readonly Send[];
  readonly snapshotChunks: readonly SnapshotChunk[];
  /** The minimum of the commit index and the durable index, or null if it did not increase. */
  readonly appliableIndex: Index | null;
  readonly reads: readonly ReadOutcome[];
  readonly refusals: readonly ProposalRefusal[];
  readonly changes: readonly ChangeOutcome[];
  readonly transfers: readonly TransferOutcome[];
  /** This field and the next are only set if lease reads are enabled. */
  readonly roundStarted: RoundStarted | null;
  readonly roundPromised: RoundPromised | null;
  readonly timers: readonly TimerChange[];
  /** Null if role, term and leader are all unchanged. */
  readonly softState: SoftState | null;
}
