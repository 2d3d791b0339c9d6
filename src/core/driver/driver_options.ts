/**
 * The parts that a driver is made of, and its options.
 *
 * @module
 */
import type { Consensus } from "../consensus/consensus.ts";
import type { LimitReports } from "../observability/limit_reports.ts";
import type { Logger } from "../observability/logger.ts";
import type { Clock, Random } from "../../base/runtime/runtime.ts";
import type { CommandGate } from "../state_machine/exactly_once/command_gate.ts";
import type { HardStateStore } from "../storage/directory/hard_state_store.ts";
import type { Log } from "../storage/log/log.ts";
import type { SnapshotStore } from "../storage/snapshots/snapshot_store.ts";
import type { Transport } from "../transport/transport.ts";
import type { ClusterId, Format, Index, LogTimeMs } from "../../base/types.ts";
import type { AppliedPosition } from "./inbox.ts";
import type { RaftObserver } from "./observer.ts";

/** How much one client may have. */
export interface ClientBounds {
  /** The most watches of one client at this node; three quarters of all unless given. */
  readonly watchesPerClient?: number | undefined;
  /** The most sessions that one client may open here; three quarters of all unless given. */
  readonly sessionsPerClient?: number | undefined;
  /** The most leases that one client may be granted here; three quarters of all unless given. */
  readonly leasesPerClient?: number | undefined;
}

/** What may be chosen of how a node works: when it acts, and what it keeps. */
export interface NodeSettings extends ClientBounds {
  /** The pause between a leader's messages, in milliseconds; 100 unless given. */
  readonly heartbeatMs?: number;
  /** How long a leader may be silent before others stand, in milliseconds; 1000 unless given. */
  readonly electionTimeoutMs?: number;
  /**
   * A snapshot is taken after this many entries; 100,000 unless given. It is taken earlier if the
   * entries took 5 s to apply. A count above the default raises that time in proportion.
   */
  readonly snapshotEvery?: number;
  /** A snapshot is taken when so many bytes were applied since the last; 256 MiB unless given. */
  readonly snapshotBytes?: number;
  /**
   * How many entries that a snapshot covers stay in the log, so that a follower which was away for
   * a moment needs no snapshot; 10,000 unless given.
   */
  readonly trailingEntries?: number;
  /**
   * The most bytes of log files that stay for the sake of those entries; 64 MiB unless given. Where
   * the disk runs short none stay.
   */
  readonly trailingBytes?: number;
  /**
   * The most bytes of older snapshots, and of the log behind them, that stay so that `rehearse` has
   * more to try; none unless given. Where the disk runs short none stay, nor with a log that has no
   * `firstIndexWithin`.
   */
  readonly rehearsalBytes?: number;
  /**
   * Of a witness: how many bytes of entries it stores for a server that is away; 4 GiB unless
   * given. Then that server loses its vote until it is back, and what is written has one copy.
   */
  readonly witnessStoreBytes?: number;
  /**
   * The most bytes of entries in one message, or one entry that is larger; APPEND_BYTES_MAX unless
   * given. Small ones make catching up slower, and its steps visible to tests.
   *
   * @ignore
   */
  readonly appendBytesMax?: number;
  /**
   * How many bytes of recent entries stay in memory at most, while followers lack them;
   * TAIL_CACHE_BYTES_MAX unless given. With few of them followers that are not quite up to date are
   * served from storage.
   */
  readonly tailCacheBytesMax?: number;
  /**
   * Watches the node, for tests and traces.
   *
   * @ignore
   */
  readonly observer?: RaftObserver;
}

/** What a driver drives, and stands on. Each part of it takes what it needs of this. */
export interface DriverOptions extends NodeSettings {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly consensus: Consensus;
  readonly gate: CommandGate;
  readonly transport: Transport;
  readonly log: Log;
  readonly hardState: HardStateStore;
  readonly snapshots: SnapshotStore;
  /** Takes what clients are refused as they meet a limit. */
  readonly limitReports: LimitReports;
  readonly clusterId: ClusterId;
  /** The log time of the last entry. */
  readonly lastTimestampMs: LogTimeMs;
  /** What is in the state machine already. */
  readonly appliedPosition: AppliedPosition;
  /** How long promises of before the start may last, in milliseconds; 0 unless given. */
  readonly owedMs?: number;
  /** The entry at which this node was found to deviate in an earlier life; 0 where it was not. */
  readonly deviatesSince: Index;
  readonly node: DriverNode;
}

/** The node around a driver: it remembers what must outlast the driver, and follows its changes. */
export interface DriverNode {
  /** Role, term or leader changed. */
  roleChanged(): void;
  /** Entries were applied, or a snapshot restored; called once for many of them. */
  applied(): void;
  /** What the core knows of the members has changed; called at the end of a turn. */
  membersChanged(): void;
  /** Notes durably that the log is about to hold entries of this format. */
  saveFormat(format: Format): Promise<void>;
  /** Notes that the state here differs from that of the others since this entry. */
  deviates(index: Index): void;
  /** There is another alarm by the end of this turn. */
  alarmed?(): void;
  /** The driver has ended, as it could not go on; called once. */
  failed(error: Error): void;
}
