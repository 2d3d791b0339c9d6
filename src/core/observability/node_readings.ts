/**
 * The readings of a running node at a moment: its status, and what it has counted since its start.
 * Reading costs something; what is read is kept anyway. What is counted is counted where something
 * happens seldom or once a batch, never once a command; but for the calls of etcd's clients.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import type { LimitName } from "./limit_reports.ts";
import type { StatusAnswer } from "../wire/messages/client_messages.ts";

/** The commands that clients of this node proposed. */
export interface ProposalReadings {
  /** How many came into its log. */
  readonly logged: number;
  /** How many wait for the log, or in it to be applied. */
  readonly pending: number;
  /** How many were refused: not applied. */
  readonly refused: number;
  /** How many were answered as unknown: they may have been applied. */
  readonly unknown: number;
}

/** The snapshots of the state. */
export interface SnapshotReadings {
  /** How many were taken here, and the time that took. */
  readonly taken: number;
  readonly takenSeconds: number;
  /** How many could not be taken; and whether that was so with the last one. */
  readonly failed: number;
  readonly lastFailed: boolean;
  /** How many came from a leader; and whether the last one could not be stored. */
  readonly received: number;
  readonly notReceived: boolean;
  /** How many were found to be of no use; and whether one was of late. */
  readonly unusable: number;
  readonly recentlyUnusable: boolean;
}

/** What only a node can tell that takes part in a cluster. */
export interface RaftReadings {
  readonly durableIndex: Index;
  /** How often a leader was elected, this node or another, as far as it was heard of. */
  readonly leaderChanges: number;
  /** Milliseconds since the state is known to have held all that was committed; null: not known. */
  readonly stateAgeMs: number | null;
  /** How long it takes until a batch of entries is durable. */
  readonly syncs: DurationReadings;
  readonly proposals: ProposalReadings;
  readonly snapshots: SnapshotReadings;
  /** Its state is wrong: it serves nobody. */
  readonly deviates: boolean;
  /** Its state machine has failed at an entry. */
  readonly isStuck: boolean;
  /** Nothing becomes durable. */
  readonly isStalled: boolean;
  /** There is no room for more of the log. */
  readonly isFull: boolean;
  /** The data directory is not in its place. */
  readonly isDirectoryGone: boolean;
  /** A snapshot replaces the state: no read is answered. */
  readonly isRestoring: boolean;
  readonly sessions: number;
  readonly rememberedAnswers: number;
}

/** How large the key-value store is, and may get. */
export interface QuotaReadings {
  readonly usedBytes: number;
  /** 0 for no bound. */
  readonly quotaBytes: number;
  /** 1 where it is nearly full, 2 where it is full and takes no writes. */
  readonly fullness: 0 | 1 | 2;
}

/** The watches that are open at a node. */
export interface WatchReadings {
  readonly count: number;
  /** How often one was told of a change. */
  readonly toldCount: number;
}

/** The calls of one method of gRPC. */
export interface CallReadings {
  readonly service: string;
  readonly method: string;
  /** Whether such a call goes on until one side ends it. */
  readonly isStream: boolean;
  readonly begun: number;
  /** How many have ended, by the number of their status. */
  readonly ended: readonly number[];
  /** How long those took; null where they wait for others, as streams and locks do. */
  readonly durations: DurationReadings | null;
  /** Their messages, in gRPC. */
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** What went to another member, and came from it. */
export interface PeerReadings {
  readonly id: NodeId;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Messages that were not sent, for want of a connection. */
  readonly droppedCount: number;
  /** From a heartbeat to its answer, while this node led. */
  readonly roundTrips: DurationReadings;
}

/** The certificate of a node. */
export interface CertificateReadings {
  /** When it ends, in milliseconds since 1970; and when its authority does. */
  readonly expiresAtMs: number;
  readonly authorityExpiresAtMs: number;
  /** One of them ends soon, or a new one cannot be used. */
  readonly isDue: boolean;
}

/** The backups of a cluster, as one of its nodes sees them at their place. */
export interface BackupReadings {
  /** Milliseconds since the last verified one was begun; null where none is known. */
  readonly ageMs: number | null;
  readonly isLate: boolean;
  /** How often this node could not write one, or read the place. */
  readonly failedCount: number;
  /** True if the backups of this cluster are held or retired, so that no restore takes them. */
  readonly hasConflict?: boolean;
}

/** What can be read off a node. */
export interface NodeReadings {
  readonly status: Omit<StatusAnswer, "type" | "requestId">;
  /** Null before its cluster has formed. */
  readonly raft: RaftReadings | null;
  /** Set while the node joins an existing cluster and has not copied its data yet. */
  readonly lacksData?: true;
  /** What the log takes on disk; null where it does not say. */
  readonly log: { readonly segments: number; readonly bytes: number } | null;
  /** The size of the newest snapshot, 0 for none. */
  readonly snapshotBytes: number;
  readonly clientConnections: number;
  /** How often clients were refused something for a limit, by its name. */
  readonly limitRefusals: Readonly<Record<LimitName, number>>;
  /** How large the key-value store is, and may get; null for another state machine. */
  readonly quota: QuotaReadings | null;
  /** Requests of clients that may not ask them. */
  readonly deniedRequests: number;
  /** Of the key-value store; null for another state machine. */
  readonly keys: number | null;
  readonly leases: number | null;
  /** Of the state machine; null for one without. */
  readonly watches: WatchReadings | null;
  readonly peers: readonly PeerReadings[];
  /** The calls of etcd's clients; none where there is no port for them. */
  readonly etcdCalls: readonly CallReadings[];
  /** Null for a node without TLS. */
  readonly certificate: CertificateReadings | null;
  /** Left out where the node is told of no place for them. */
  readonly backups?: BackupReadings;
}

/** The upper bounds of the buckets, in seconds: from a fast disk to one that stands still. */
const BOUNDS_SECONDS = [
  ...[0.0005, 0.001, 0.002, 0.004, 0.008, 0.016, 0.032, 0.064],
  ...[0.128, 0.256, 0.512, 1, 2, 4, 8],
] as const;

/** What was counted so far. */
export interface DurationReadings {
  /** How often it took at most so long, for each bound; the next ones include the ones before. */
  readonly buckets: readonly { readonly seconds: number; readonly count: number }[];
  /** How often it happened. */
  readonly count: number;
  /** How long it took altogether. */
  readonly totalSeconds: number;
}

/**
 * Counts how long something took: an addition and a few comparisons each time, cheap enough for
 * what happens once a batch.
 */
export class DurationHistogram {
  /** One for each bound, and one for what took longer. */
  readonly #counts = BOUNDS_SECONDS.map(() => 0).concat(0);
  #totalMs = 0;

  /** It took so long. */
  add(durationMs: number): void {
    const seconds = durationMs / 1000;
    let bucket = 0;
    while (bucket < BOUNDS_SECONDS.length && seconds > BOUNDS_SECONDS[bucket]!) bucket += 1;
    this.#counts[bucket]! += 1;
    this.#totalMs += durationMs;
  }

  /** What was counted so far. */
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
