/**
 * The Raft messages between peers, as a union that is discriminated by `type`. The field names
 * follow Figure 2 of the Raft paper. Pre-vote comes from dissertation §9.6.
 *
 * @module
 */
import type { Configuration, Index, SnapshotId, Term, TermRun } from "../../base/types.ts";

/** The metadata of a range of entries. The core never sees the payloads. */
export interface EntriesSlice {
  /** The index of the first entry. */
  readonly firstIndex: Index;
  /** At least `firstIndex`, so the range is never empty. */
  readonly lastIndex: Index;
  /**
   * The runs of entries with the same term, in ascending order. The first run starts at
   * `firstIndex`.
   */
  readonly termRuns: readonly TermRun[];
  /** The decoded configuration entries in the range, sorted by index. */
  readonly configurations: readonly {
    readonly index: Index;
    readonly configuration: Configuration;
  }[];
  /**
   * The driver's reference to the payloads. Opaque to the core, which returns it in the append
   * effect.
   */
  readonly source: unknown;
}

/** A candidate's request for a vote (§5.2) or a pre-vote (dissertation §9.6). */
export interface RequestVoteRequest {
  readonly type: "requestVoteRequest";
  /** The term of the election. For a pre-vote, the term that the election would have. */
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
  /** True for a pre-vote, which does not change the receiver's term or vote. */
  readonly preVote: boolean;
  /**
   * True if the leader requested this election with TimeoutNow. The receiver may then vote even
   * though it has a current leader.
   */
  readonly leadershipTransfer: boolean;
}

/** The response to a {@linkcode RequestVoteRequest}. */
export interface RequestVoteResponse {
  readonly type: "requestVoteResponse";
  /** The voter's current term. A granted pre-vote echoes the term of the request instead. */
  readonly term: Term;
  readonly voteGranted: boolean;
  readonly preVote: boolean;
}

/** Replicates entries to a follower (§5.3). A request without entries is a heartbeat. */
export interface AppendEntriesRequest {
  readonly type: "appendEntriesRequest";
  readonly term: Term;
  readonly prevLogIndex: Index;
  readonly prevLogTerm: Term;
  readonly leaderCommit: Index;
  /** The leadership confirmation round that a response acknowledges (dissertation §6.4). */
  readonly readSequence: number;
  /**
   * The follower's replication session, which changes if the follower is re-added or gets a new
   * data directory (see `Membership.sessionOf`). The response echoes it.
   */
  readonly session: number;
  /**
   * The follower's latest proven `ageToken`, or 0 if there is none. Every entry that was committed
   * before the token was created is at or below `leaderCommit`. See confirmation.ts.
   */
  readonly provenToken: number;
  /**
   * If true, the follower responds only if it rejects the request. Never set in a request with
   * entries.
   */
  readonly isNotice: boolean;
  /** The entries starting at `prevLogIndex + 1`, or null for a heartbeat. */
  readonly entries: EntriesSlice | null;
}

/** The response to an {@linkcode AppendEntriesRequest}. */
export type AppendEntriesResponse = AppendEntriesAccepted | AppendEntriesRejected;

/** Acknowledges that the follower's log matches the leader's and is durable up to `matchIndex`. */
export interface AppendEntriesAccepted {
  readonly type: "appendEntriesResponse";
  readonly accepted: true;
  readonly term: Term;
  /**
   * The highest durable index that this leader's requests have verified. The follower's log may
   * contain later entries.
   */
  readonly matchIndex: Index;
  /** The highest `readSequence` that the follower has received from this leader. */
  readonly readSequence: number;
  /** The replication session, copied from the request. */
  readonly session: number;
  /**
   * The follower promises not to vote for this many milliseconds after the request, except in a
   * leadership transfer. Range: 0 to 65,535. 0 means no promise.
   */
  readonly promiseMs: number;
  /** True if the follower's disk is full, so its log cannot grow beyond the preallocated space. */
  readonly storageFull: boolean;
  /**
   * Identifies a time on the follower's clock before this response was sent (confirmation.ts).
   * Range: 1 to 2^32 - 1, or 0 for no token.
   */
  readonly ageToken: number;
  /** True if the follower's state machine lags (apply_lag.ts). Omitted otherwise. */
  readonly isApplyBehind?: boolean | undefined;
}

/** Reports that the follower's log has no entry that matches `prevLogIndex` and `prevLogTerm`. */
export interface AppendEntriesRejected {
  readonly type: "appendEntriesResponse";
  readonly accepted: false;
  readonly term: Term;
  /** The `prevLogIndex` of the rejected request. The leader uses it to detect stale rejections. */
  readonly prevLogIndex: Index;
  /**
   * The highest index at which the logs may match. The follower's entries up to this index have a
   * term of at most `hintTerm`.
   */
  readonly hintIndex: Index;
  /** The follower's term at `hintIndex`. */
  readonly hintTerm: Term;
  readonly readSequence: number;
  readonly session: number;
  readonly promiseMs: number;
  readonly storageFull: boolean;
}

/** A follower's request for the index that it must apply before it serves a linearizable read. */
export interface ReadIndexRequest {
  readonly type: "readIndexRequest";
  readonly term: Term;
  /** Unique among the requests of this follower since it started. */
  readonly readId: number;
}

/** The response to a {@linkcode ReadIndexRequest}. */
export interface ReadIndexResponse {
  readonly type: "readIndexResponse";
  readonly term: Term;
  readonly readId: number;
  /**
   * The index to wait for. Null if the responder is not the leader or could not confirm its
   * leadership.
   */
  readonly readIndex: Index | null;
}

/** The leader's request that the receiver start an election immediately (dissertation §3.10). */
export interface TimeoutNow {
  readonly type: "timeoutNow";
  readonly term: Term;
}

/** A snapshot chunk, for a follower that needs entries that the leader has compacted (§7). */
export interface InstallSnapshotRequest {
  readonly type: "installSnapshotRequest";
  readonly term: Term;
  /** Identifies the snapshot file, so that chunks of different files are never combined. */
  readonly snapshotId: SnapshotId;
  /** The last entry that the snapshot covers. */
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  /** The size of the whole snapshot. */
  readonly totalBytes: number;
  /** The byte offset of the chunk in the snapshot. */
  readonly offset: number;
  /** CRC-32 of the chunk. */
  readonly dataChecksum: number;
  readonly session: number;
  /**
   * The chunk, which is opaque to the core. An empty chunk queries how many bytes the follower has
   * stored.
   */
  readonly data: Uint8Array;
}

/** The response to an {@linkcode InstallSnapshotRequest}. */
export interface InstallSnapshotResponse {
  readonly type: "installSnapshotResponse";
  readonly term: Term;
  /** `snapshotId` and `lastIncludedIndex` are copied from the request. */
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  /** The number of bytes that the follower has stored. The leader continues at this offset. */
  readonly storedBytes: number;
  readonly session: number;
  /**
   * The follower's state in the transfer:
   *
   * - `receiving`: it needs the bytes starting at `storedBytes`.
   * - `installed`: its log matches the leader's and is durable up to `lastIncludedIndex`.
   * - `refused`: it cannot use the snapshot now.
   */
  readonly status: SnapshotStatus;
}

/** A follower's state in a snapshot transfer. */
export type SnapshotStatus = "receiving" | "installed" | "refused";

/** Any Raft message between two nodes. */
export type Message =
  | RequestVoteRequest
  | RequestVoteResponse
  | AppendEntriesRequest
  | AppendEntriesResponse
  | ReadIndexRequest
  | ReadIndexResponse
  | TimeoutNow
  | InstallSnapshotRequest
  | InstallSnapshotResponse;
