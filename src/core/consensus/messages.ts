/**
 * The Raft messages between peers. The field names follow Figure 2 of the Raft paper.
 *
 * @module
 */
import type { Configuration, Index, SnapshotId, Term, TermRun } from "../../base/types.ts";

/** The metadata of a range of entries. The core never sees the payloads. */
export interface EntriesSlice {
  readonly firstIndex: Index;
  /** At least `firstIndex`, so the range is never empty. */
  readonly lastIndex: Index;
  /** In ascending order. The first run starts at `firstIndex`. */
  readonly termRuns: readonly TermRun[];
  /** Sorted by index. */
  readonly configurations: readonly {
    readonly index: Index;
    readonly configuration: Configuration;
  }[];
  /** The driver's reference to the payloads, which the core returns in the append effect. */
  readonly source: unknown;
}

/** A candidate's request for a vote (§5.2) or a pre-vote (dissertation §9.6). */
export interface RequestVoteRequest {
  readonly type: "requestVoteRequest";
  /** For a pre-vote, the term that the election would have. */
  readonly term: Term;
  readonly lastLogIndex: Index;
  readonly lastLogTerm: Term;
  /** A pre-vote does not change the receiver's term or vote. */
  readonly preVote: boolean;
  /** True after TimeoutNow. The receiver may then vote even though it has a current leader. */
  readonly leadershipTransfer: boolean;
}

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
  /** The follower's replication session (see `Membership.replicationSession`). The response echoes it. */
  readonly session: number;
  /** The follower's latest proven `ageToken` (see confirmation.ts), or 0. */
  readonly provenToken: number;
  /** If true, the follower responds only with a rejection. Never set in a request with entries. */
  readonly isNotice: boolean;
  /** The entries starting at `prevLogIndex + 1`, or null for a heartbeat. */
  readonly entries: EntriesSlice | null;
}

export type AppendEntriesResponse = AppendEntriesAccepted | AppendEntriesRejected;

/** Acknowledges that the follower's log matches the leader's and is durable up to `matchIndex`. */
export interface AppendEntriesAccepted {
  readonly type: "appendEntriesResponse";
  readonly accepted: true;
  readonly term: Term;
  /** The follower's log may contain later entries, which this leader has not verified. */
  readonly matchIndex: Index;
  /** The highest `readSequence` that the follower has received from this leader. */
  readonly readSequence: number;
  readonly session: number;
  /**
   * The follower promises not to vote for this many milliseconds after the request, except in a
   * leadership transfer. Range: 0 to 65,535. 0 means no promise.
   */
  readonly promiseMs: number;
  /** True if the follower's log cannot grow beyond the preallocated space. */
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
  /** Copied from the request, so that the leader can detect stale rejections. */
  readonly prevLogIndex: Index;
  /** The highest index at which the logs may match, and the follower's term at that index. */
  readonly hintIndex: Index;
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

export interface ReadIndexResponse {
  readonly type: "readIndexResponse";
  readonly term: Term;
  readonly readId: number;
  /** Null if the responder is not the leader or could not confirm its leadership. */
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
  readonly lastIncludedIndex: Index;
  readonly lastIncludedTerm: Term;
  readonly totalBytes: number;
  readonly offset: number;
  /** CRC-32 of the chunk. */
  readonly dataChecksum: number;
  readonly session: number;
  /** An empty chunk queries how many bytes the follower has stored. */
  readonly data: Uint8Array;
}

export interface InstallSnapshotResponse {
  readonly type: "installSnapshotResponse";
  readonly term: Term;
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  /** The leader continues at this offset. */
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

export type SnapshotStatus = "receiving" | "installed" | "refused";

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
