/**
 * The options and dependencies of the driver, which runs a node's consensus core.
 *
 * @module
 */
import type { Consensus } from "../consensus/consensus.ts";
import type { LimitReports } from "./limit_reports.ts";
import type { Logger } from "../../base/logger.ts";
import type { Clock, FileSystem, Random } from "../../base/runtime/runtime.ts";
import type { CommandGate } from "../state_machine/exactly_once/command_gate.ts";
import type { HardStateStore } from "../storage/directory/hard_state_store.ts";
import type { Log, RecordBatch } from "../storage/log/log.ts";
import type { SnapshotStore } from "../storage/snapshots/snapshot_store.ts";
import type { Transport } from "../transport/transport.ts";
import type { ClusterId, Format, Index, LogTimeMs } from "../../base/types.ts";
import type { MemoryBudgets } from "../../base/runtime/memory_budgets.ts";
import type { PersistentState } from "./persistent/persistent_state.ts";
import type { AppliedPosition } from "./inbox.ts";
import type { RaftObserver } from "./observer.ts";
import type { UnsentResponses } from "./unsent_responses.ts";

/** Limits on the resources that a single client may use. */
export interface ClientBounds {
  /** The maximum number of watches per client on this node. Default: 75% of the overall limit. */
  readonly watchesPerClient?: number | undefined;
  /**
   * The maximum number of sessions that one client may open through this node. Default: 75% of the
   * overall limit.
   */
  readonly sessionsPerClient?: number | undefined;
  /**
   * The maximum number of leases that this node grants to one client. Default: 75% of the overall
   * limit.
   */
  readonly leasesPerClient?: number | undefined;
}

/** Tuning options of a node: timeouts, snapshot frequency and log retention. */
export interface NodeSettings extends ClientBounds {
  /** The interval between the leader's heartbeats, in milliseconds. Default: 100. */
  readonly heartbeatMs?: number;
  /**
   * How long a follower waits without a message from the leader before it starts an election, in
   * milliseconds. Default: 1000.
   */
  readonly electionTimeoutMs?: number;
  /**
   * The number of log entries after which the node takes a snapshot. Default: 100,000.
   *
   * The node takes the snapshot earlier if the entries took 5 s to apply. A value above the default
   * raises that time in proportion.
   */
  readonly snapshotEvery?: number;
  /**
   * The node takes a snapshot after it has applied this many bytes since the last snapshot.
   * Default: 256 MiB.
   */
  readonly snapshotBytes?: number;
  /**
   * The number of entries that stay in the log although a snapshot covers them. They let a follower
   * catch up after a short outage without receiving a snapshot. Default: 10,000.
   */
  readonly trailingEntries?: number;
  /**
   * The maximum size, in bytes, of the log files that are retained for `trailingEntries`. None are
   * retained if disk space is low. Default: 64 MiB.
   */
  readonly trailingBytes?: number;
  /**
   * The maximum size, in bytes, of older snapshots and the log entries after them that are retained
   * so that `rehearse` has more commands to replay. Nothing is retained if disk space is low, or if
   * the log does not implement `firstIndexWithin`. Default: 0.
   */
  readonly rehearsalBytes?: number;
  /**
   * For a witness only: how many bytes of entries it stores while a server is unreachable. After
   * this limit is reached, writes are rejected unless two servers are up to date.
   * Default: 4 GiB.
   */
  readonly witnessStoreBytes?: number;
  /**
   * The maximum size of the entries in one message, in bytes. A single larger entry is still sent.
   * A small value slows down catch-up, which lets tests observe its steps. Default:
   * `APPEND_BYTES_MAX`.
   *
   * @ignore
   */
  readonly appendBytesMax?: number;
  /**
   * The maximum size, in bytes, of the recent entries that are cached in memory for followers. With
   * a small cache, entries for a slightly lagging follower are read from storage. Default: 32 MiB,
   * or a sixteenth of the memory limit if that is less.
   */
  readonly tailCacheBytesMax?: number;
  /**
   * Receives the node's internal events, for tests and traces.
   *
   * @ignore
   */
  readonly observer?: RaftObserver;
}

/** Each driver component picks the fields that it needs. */
export interface DriverOptions extends NodeSettings {
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly consensus: Consensus;
  readonly gate: CommandGate;
  /** Undefined unless the state machine keeps its files across restarts. */
  readonly persistent?: PersistentState | undefined;
  readonly transport: Transport;
  readonly directory: { readonly files: FileSystem; readonly path: string };
  readonly log: Log;
  readonly hardState: HardStateStore;
  readonly snapshots: SnapshotStore;
  readonly limitReports: LimitReports;
  /** Default: only the fixed limits apply. */
  readonly budgets?: MemoryBudgets | undefined;
  /** True if no application and no other node uses the event loop. Default: false. */
  readonly ownsProcess?: boolean;
  /** Default: no response waits for memory. */
  readonly responses?: UnsentResponses | undefined;
  readonly clusterId: ClusterId;
  /** Recorded in each snapshot. */
  readonly usesTls?: boolean;
  /** The log time of the last log entry at startup. */
  readonly lastTimestampMs: LogTimeMs;
  /** The position of the state machine at startup. */
  readonly appliedPosition: AppliedPosition;
  /**
   * How long the node must not vote after startup, because a leader lease that it granted before
   * the restart may still be valid. Default: 0.
   */
  readonly startupPromiseMs?: number;
  /** The index at which a divergence of this node was detected before the restart, or 0. */
  readonly deviatesSince: Index;
  readonly node: DriverNode;
}

/** Callbacks to the node that owns the driver, which persists data that must outlive the driver. */
export interface DriverNode {
  roleChanged(): void;
  /** Called after entries were appended to the log. They are not durable yet. */
  appended?(batch: RecordBatch): void;
  /** Called after entries were removed from the end of the log, or a snapshot replaced it. */
  truncated?(lastIndexKept: Index): void;
  /** Called after a batch of entries was applied, a snapshot was restored, or a rebuild began. */
  applied(): void;
  /** Called at the end of a driver loop iteration in which the membership changed. */
  membersChanged(): void;
  /** Durably records the data format, before entries of that format are written to the log. */
  saveFormat(format: Format): Promise<void>;
  /** Records that this node's state has diverged from the other nodes since entry `index`. 0 clears it. */
  diverged(index: Index): void;
  /** Called if an alarm begins or ends. The change is visible by the end of the current driver loop iteration. */
  alarmRaised?(): void;
  /** Called once if the driver has stopped because of a fatal error. */
  failed(error: Error): void;
}
