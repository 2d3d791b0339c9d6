/**
 * The values that metrics read from a running node: its status, and its counters since startup.
 *
 * Collecting the readings has a cost, but maintaining them is nearly free. Most are values that the
 * node keeps anyway. Counters are updated on rare events or once per batch, never once per command.
 * The exception is the counters for etcd API calls.
 *
 * @module
 */
import type { MemoryReading } from "../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { LimitName } from "./limit_reports.ts";
import type { StatusResponse } from "../../wire/messages/client_messages.ts";

export interface ProposalReadings {
  readonly logged: number;
  /** Commands that are waiting to be appended or applied. */
  readonly pending: number;
  /** Rejected commands, which were not applied. */
  readonly refused: number;
  /** Commands that failed with an unknown outcome, and may have been applied. */
  readonly unknown: number;
}

export interface SnapshotReadings {
  readonly taken: number;
  readonly takenSeconds: number;
  /** Failed attempts to take a snapshot. */
  readonly failed: number;
  readonly lastFailed: boolean;
  /** Snapshots received from a leader, and whether storing one failed recently. */
  readonly received: number;
  readonly notReceived: boolean;
  /** Corrupt or unreadable snapshots, and whether one was found in the last hour. */
  readonly unusable: number;
  readonly recentlyUnusable: boolean;
}

/** Readings that exist only after the node has become part of a cluster. */
export interface RaftReadings {
  readonly durableIndex: Index;
  /** The number of leader elections that this node has seen, including those that it won. */
  readonly leaderChanges: number;
  /** Time since the state was last known to include all committed entries. Null if unknown. */
  readonly stateAgeMs: number | null;
  /** The time needed to write and fsync a batch of entries. */
  readonly syncs: DurationReadings;
  readonly proposals: ProposalReadings;
  readonly snapshots: SnapshotReadings;
  /** True if this node's state has diverged from the majority. */
  readonly deviates: boolean;
  /** True if the state machine has thrown an exception at a log entry. */
  readonly isStuck: boolean;
  /** True if fsyncs are pending and none has completed for two election timeouts. */
  readonly isStalled: boolean;
  readonly isFull: boolean;
  readonly isDirectoryGone: boolean;
  readonly isRestoring: boolean;
  readonly sessions: number;
  readonly rememberedAnswers: number;
  /** The timers and effects. Omitted unless the state machine is typed. */
  readonly work?: {
    readonly timers: number;
    readonly effects: number;
    readonly failed: number;
    readonly timerDelayMs: number;
    readonly effectAgeMs: number;
  };
}

export interface QuotaReadings {
  readonly usedBytes: number;
  /** 0 if no quota is set. */
  readonly quotaBytes: number;
  /** 0 if there is enough space, 1 if the store is nearly full, 2 if it rejects writes. */
  readonly fullness: 0 | 1 | 2;
}

export interface WatchReadings {
  readonly count: number;
  /** The number of changes delivered, counted once per watch. */
  readonly toldCount: number;
  /** Present if the store serves live SQL queries. */
  readonly liveSql?: { readonly unhintedChangeCount?: number };
}

export interface CallReadings {
  readonly service: string;
  readonly method: string;
  readonly isStream: boolean;
  readonly begun: number;
  /** The number of completed calls, indexed by gRPC status code. */
  readonly ended: readonly number[];
  /** Null for methods that wait indefinitely, such as streams and locks. */
  readonly durations: DurationReadings | null;
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

export interface PeerReadings {
  readonly id: NodeId;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Messages dropped because the peer was not connected. */
  readonly droppedCount: number;
  /** The times from a heartbeat to its response, measured while this node was the leader. */
  readonly roundTrips: DurationReadings;
}

export interface CertificateReadings {
  /** Unix times. */
  readonly expiresAtMs: number;
  readonly authorityExpiresAtMs: number;
  /** True if either certificate expires soon, or if a new certificate is unusable. */
  readonly isDue: boolean;
}

export interface BackupReadings {
  /** Time since the start of the last verified backup. Null if none is known. */
  readonly ageMs: number | null;
  readonly isLate: boolean;
  /** Failures of this node to write a backup or to read the backup destination. */
  readonly failedCount: number;
  /** The size of the last backup. Omitted if a retention rule deletes old backups. */
  readonly keptBytes?: number;
  /** True if this cluster's backups are held or retired, so an automatic restore skips them. */
  readonly hasConflict?: boolean;
  /** True if a backup key is missing or unusable, or a recent file is unexpectedly plain. */
  readonly hasKeyProblem?: boolean;
}

export type SqlReadings =
  & Readonly<Record<"databaseBytes" | "statements" | "longestWaitMs" | "residentBytes", number>>
  & { readonly errors: Readonly<Record<string, number>>; readonly durations: DurationHistogram };

export interface NodeReadings {
  readonly status: Omit<StatusResponse, "type" | "correlationId">;
  /** Null until the node has become part of a cluster. */
  readonly raft: RaftReadings | null;
  /** Set while the node is joining an existing cluster and has not copied the data yet. */
  readonly lacksData?: true;
  /** Null if the log implementation does not report its disk usage. */
  readonly log: { readonly segments: number; readonly bytes: number } | null;
  /** 0 if there is no snapshot. */
  readonly snapshotBytes: number;
  readonly clientConnections: number;
  readonly limitRefusals: Readonly<Record<LimitName, number>>;
  /** Null unless the state machine is the key-value store. */
  readonly quota: QuotaReadings | null;
  readonly deniedRequests: number;
  /** Both are null unless the state machine is the key-value store. */
  readonly keys: number | null;
  readonly leases: number | null;
  /** Null if the state machine does not support watches. */
  readonly watches: WatchReadings | null;
  readonly sql?: SqlReadings | undefined;
  /** Absent if the memory limit is unknown. */
  readonly memory?: MemoryReading | undefined;
  readonly peers: readonly PeerReadings[];
  /** Counters for each etcd API method. Empty if the etcd port is not enabled. */
  readonly etcdCalls: readonly CallReadings[];
  /** Null if the node does not use TLS. */
  readonly certificate: CertificateReadings | null;
  /** Omitted if no backup destination is configured. */
  readonly backups?: BackupReadings;
}

/** The upper bounds of the histogram buckets, from a fast disk to a stalled disk. */
const BOUNDS_SECONDS = [
  ...[0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064],
  ...[0.128, 0.256, 0.512, 1, 2, 4, 8],
] as const;

export interface DurationReadings {
  /** Cumulative buckets: `count` is the number of observations that took at most `seconds`. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[];
  readonly count: number;
  readonly totalSeconds: number;
}

/** An observation costs an addition and a few comparisons, so it can run once per batch. */
export class DurationHistogram {
  /** One counter per bucket, plus one for durations above the last bound. */
  readonly #bucketCounts = BOUNDS_SECONDS.map(() => 0).concat(0);
  #totalMs = 0;

  add(durationMs: number): void {
    const seconds = durationMs / 1000;
    let bucket = 0;
    while (bucket < BOUNDS_SECONDS.length && seconds > BOUNDS_SECONDS[bucket]!) bucket += 1;
    this.#bucketCounts[bucket]! += 1;
    this.#totalMs += durationMs;
  }

  read(): DurationReadings {
    let count = 0;
    const buckets = BOUNDS_SECONDS.map((seconds, bucket) => {
      count += this.#bucketCounts[bucket]!;
      return { seconds, count };
    });
    const total = count + this.#bucketCounts.at(-1)!;
    return { buckets, count: total, totalSeconds: this.#totalMs / 1000 };
  }
}
