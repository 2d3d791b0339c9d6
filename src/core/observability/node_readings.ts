/**
 * The values that metrics read from a running node: its status, and its counters since startup.
 *
 * Collecting the readings has a cost, but maintaining them is nearly free. Most are values that the
 * node keeps anyway. Counters are updated on rare events or once per batch, never once per command.
 * The exception is the counters for etcd API calls.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import type { LimitName } from "./limit_reports.ts";
import type { StatusAnswer } from "../wire/messages/client_messages.ts";

/** Counters for the commands that this node's clients have proposed. */
export interface ProposalReadings {
  /** The number of commands appended to this node's log. */
  readonly logged: number;
  /** The number of commands that are waiting to be appended or applied. */
  readonly pending: number;
  /** The number of rejected commands. They were not applied. */
  readonly refused: number;
  /** The number of commands that failed with an unknown outcome. They may have been applied. */
  readonly unknown: number;
}

/** Counters for the snapshots that this node has taken or received. */
export interface SnapshotReadings {
  /** The number of snapshots that this node has taken, and their total duration. */
  readonly taken: number;
  readonly takenSeconds: number;
  /** The number of failed attempts to take a snapshot, and whether the last attempt failed. */
  readonly failed: number;
  readonly lastFailed: boolean;
  /** The number of snapshots received from a leader, and whether storing one failed recently. */
  readonly received: number;
  readonly notReceived: boolean;
  /** The number of corrupt or unreadable snapshots, and whether one was found in the last hour. */
  readonly unusable: number;
  readonly recentlyUnusable: boolean;
}

/** Readings that exist only after the node has become part of a cluster. */
export interface RaftReadings {
  readonly durableIndex: Index;
  /** The number of leader elections that this node has seen, including those that it won. */
  readonly leaderChanges: number;
  /**
   * Milliseconds since the state was last known to include all committed entries. Null if unknown.
   */
  readonly stateAgeMs: number | null;
  /** The time needed to write and fsync a batch of entries. */
  readonly syncs: DurationReadings;
  readonly proposals: ProposalReadings;
  readonly snapshots: SnapshotReadings;
  /**
   * True if this node's state has diverged from the majority, so that it rejects client requests.
   */
  readonly deviates: boolean;
  /** True if the state machine has thrown an exception at a log entry. */
  readonly isStuck: boolean;
  /** True if fsyncs are pending and none has completed for two election timeouts. */
  readonly isStalled: boolean;
  /** True if there is no space left for the log. */
  readonly isFull: boolean;
  /** True if the data directory has been removed or replaced. */
  readonly isDirectoryGone: boolean;
  /**
   * True while the state is being restored from a snapshot. No reads are served during that time.
   */
  readonly isRestoring: boolean;
  readonly sessions: number;
  readonly rememberedAnswers: number;
}

/** The size and the quota of the key-value store. */
export interface QuotaReadings {
  readonly usedBytes: number;
  /** 0 if no quota is set. */
  readonly quotaBytes: number;
  /**
   * 0 if there is enough space, 1 if the store is nearly full, 2 if it is full and rejects writes.
   */
  readonly fullness: 0 | 1 | 2;
}

/** Counters for the watches on a node. */
export interface WatchReadings {
  readonly count: number;
  /** The number of changes delivered, counted once per watch. */
  readonly toldCount: number;
}

/** Counters for the calls of one gRPC method. */
export interface CallReadings {
  readonly service: string;
  readonly method: string;
  /** True for a streaming method, whose calls stay open until one side ends them. */
  readonly isStream: boolean;
  readonly begun: number;
  /** The number of completed calls, indexed by gRPC status code. */
  readonly ended: readonly number[];
  /**
   * The durations of completed calls. Null for methods that wait indefinitely, such as streams and
   * locks.
   */
  readonly durations: DurationReadings | null;
  /** The total size of the gRPC messages sent and received, in bytes. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** Traffic counters for one peer. */
export interface PeerReadings {
  readonly id: NodeId;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** The number of messages that were dropped because the peer was not connected. */
  readonly droppedCount: number;
  /** The times from a heartbeat to its response, measured while this node was the leader. */
  readonly roundTrips: DurationReadings;
}

/** The expiry state of a node's TLS certificate. */
export interface CertificateReadings {
  /** The expiry times of the node certificate and the CA certificate, in Unix milliseconds. */
  readonly expiresAtMs: number;
  readonly authorityExpiresAtMs: number;
  /** True if either certificate expires soon, or if a new certificate is unusable. */
  readonly isDue: boolean;
}

/** The state of the cluster's backups, as this node sees it at the backup destination. */
export interface BackupReadings {
  /** Milliseconds since the start of the last verified backup. Null if none is known. */
  readonly ageMs: number | null;
  readonly isLate: boolean;
  /**
   * The number of times that this node failed to write a backup or to read the backup destination.
   */
  readonly failedCount: number;
  /**
   * True if this cluster's backups are held or retired, so that an automatic restore does not use
   * them.
   */
  readonly hasConflict?: boolean;
}

/** All values that metrics read from a node. */
export interface NodeReadings {
  readonly status: Omit<StatusAnswer, "type" | "requestId">;
  /** Null until the node has become part of a cluster. */
  readonly raft: RaftReadings | null;
  /** Set while the node is joining an existing cluster and has not copied the data yet. */
  readonly lacksData?: true;
  /** The disk usage of the log. Null if the log implementation does not report it. */
  readonly log: { readonly segments: number; readonly bytes: number } | null;
  /** The size of the newest snapshot in bytes, or 0 if there is none. */
  readonly snapshotBytes: number;
  readonly clientConnections: number;
  /** The number of rejections for each client limit. */
  readonly limitRefusals: Readonly<Record<LimitName, number>>;
  /** The size and the quota of the key-value store. Null for other state machines. */
  readonly quota: QuotaReadings | null;
  /** The number of requests that were denied because the client lacked permission. */
  readonly deniedRequests: number;
  /** The number of keys and leases in the key-value store. Null for other state machines. */
  readonly keys: number | null;
  readonly leases: number | null;
  /** Null if the state machine does not support watches. */
  readonly watches: WatchReadings | null;
  readonly peers: readonly PeerReadings[];
  /** Counters for each etcd API method. Empty if the etcd port is not enabled. */
  readonly etcdCalls: readonly CallReadings[];
  /** Null if the node does not use TLS. */
  readonly certificate: CertificateReadings | null;
  /** Omitted if no backup destination is configured. */
  readonly backups?: BackupReadings;
}

/**
 * The upper bounds of the histogram buckets, in seconds. They range from a fast disk to a stalled
 * disk.
 */
const BOUNDS_SECONDS = [
  ...[0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064],
  ...[0.128, 0.256, 0.512, 1, 2, 4, 8],
] as const;

/** The current values of a duration histogram. */
export interface DurationReadings {
  /** Cumulative buckets: `count` is the number of observations that took at most `seconds`. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[];
  /** The total number of observations. */
  readonly count: number;
  /** The sum of all observed durations. */
  readonly totalSeconds: number;
}

/**
 * A histogram of durations. Each observation costs an addition and a few comparisons, which is
 * cheap enough to run once per batch.
 */
export class DurationHistogram {
  /** One counter per bucket, plus one for durations above the last bound. */
  readonly #counts = BOUNDS_SECONDS.map(() => 0).concat(0);
  #totalMs = 0;

  add(durationMs: number): void {
    const seconds = durationMs / 1000;
    let bucket = 0;
    while (bucket < BOUNDS_SECONDS.length && seconds > BOUNDS_SECONDS[bucket]!) bucket += 1;
    this.#counts[bucket]! += 1;
    this.#totalMs += durationMs;
  }

  /** Returns the current cumulative bucket counts and the totals. */
  read(): DurationReadings {
    let count = 0;
    const buckets = BOUNDS_SECONDS.map((seconds, bucket) => {
      count += this.#counts[bucket]!;
      return { seconds, count };
    });
    const total = count + this.#counts.at(-1)!;
    return { buckets, count: total, totalSeconds: this.#totalMs / 1000 };
  }
}
