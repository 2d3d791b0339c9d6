/**
 * The interface between the leader's SQL service and a child process that runs SQLite.
 *
 * A process runs one task at a time, in order. It sends one report for each task before it starts
 * the next, so the service always knows which task is running. The service holds the write lock for
 * all processes, and SQLite's own locks are never contended by writers.
 *
 * @module
 */
import type { PageCheckSettings } from "./block_checksums.ts";

/** A task that takes this long holds up the tasks behind it, so they should run elsewhere. */
export const STALL_MS = 200;
export const TASKS_PER_PROCESS_MAX = 64;

export interface RunTask {
  /** Runs a Hrana pipeline. An unknown stream number opens a stream. */
  readonly type: "run";
  readonly stream: number;
  /** The JSON of the request. The process validates all of it before it runs any of it. */
  readonly body: Uint8Array;
  /** `ask` suspends the pipeline before its first write. `deny` makes each write fail. */
  readonly writes: "allow" | "ask" | "deny";
  /** The pipeline is suspended before it begins a read-only transaction, or reads outside one. */
  readonly reads: "all" | "outside_transaction" | "in_transaction";
  /**
   * The number of unreported tasks ahead of this one. If they take `STALL_MS` in total, the process
   * skips this task, because its caller may have gone. A task with 0 is never skipped.
   */
  readonly tasksAhead: number;
  /** A statement that would grow the database beyond this size fails with `SQLITE_FULL`. */
  readonly pagesMax: number;
  /** The number of reports with `hasAnalyzed`. */
  readonly statisticsVersion: number;
  /** `PRAGMA data_version` before the WAL's first commit. It is random, so a restart changes it. */
  readonly firstDataVersion: number;
  /** The encoded `Session` of the request's baton. Empty for a null baton. */
  readonly session: string;
  /** `storedSql` of the stream's last report. */
  readonly storedSql: string;
  /** The body of the report that handed the pipeline over. The pipeline continues from there. */
  readonly progress?: Uint8Array | undefined;
  /** Returns the keys of a live query instead of its rows (trace_query.ts). No client can set it. */
  readonly isTrace?: boolean | undefined;
  /**
   * True for a read beside other reads, which can be repeated alone. It leaves twice the usual
   * memory free, because several processes can use up one reserve before their watchdogs act.
   */
  readonly yieldsEarly?: boolean | undefined;
}

export type SqlTask =
  | RunTask
  /** Continues a suspended pipeline, and allows its writes. */
  | { readonly type: "resume"; readonly stream: number }
  /** Rolls back and closes a stream, also a suspended one. Ignores an unknown stream. */
  | { readonly type: "drop"; readonly stream: number }
  /** Moves the whole WAL into the database file, so that the next write restarts the WAL. */
  | { readonly type: "checkpoint" };

/** The end of the last transaction in the WAL, from a consistent header of the `-shm` file. */
export interface WalPosition {
  /** `iChange`. It is 0 for a new WAL, increases with each commit, and survives a WAL restart. */
  readonly commits: number;
  /** `mxFrame`. */
  readonly frames: number;
  /** The second salt (offset 36), read as little-endian. It changes when the WAL restarts. */
  readonly salt: number;
}

/**
 * Returns the number of WAL frames that were written between two positions. The WAL restarts at
 * most once in between, because a checkpoint waits for replication.
 */
export function framesBetween(from: WalPosition, to: WalPosition): number {
  return to.salt === from.salt ? to.frames - from.frames : to.frames;
}

export interface SqlReport {
  /** True if the report already existed when the node received the previous one of its process. */
  readonly arrivedWithPrevious?: boolean;
  /**
   * `blocked`: the pipeline is suspended before a write, or the checkpoint is incomplete. If the
   * stream is `detached`, the pipeline is handed over, and the body has its progress.
   * `misplaced`: the pipeline is suspended before a read that the task does not allow.
   */
  readonly status: "done" | "blocked" | "misplaced" | "skipped" | "invalid";
  /**
   * `detached`: the process has forgotten the stream, and any process can continue it.
   * `idle`: the process keeps the stream for its temporary objects or its suspended pipeline.
   * `writing`: the stream is in a transaction that may write. An invalid request closes it.
   */
  readonly stream: "closed" | "detached" | "idle" | "reading" | "writing";
  /** The encoded `Session` after a pipeline that has left its stream open. */
  readonly session: string;
  /** The stored SQL of a detached stream. Empty if there is none. */
  readonly storedSql: string;
  /** The pages changed by the pipeline's largest transaction. A lower bound if that is still open. */
  readonly transactionPages: number;
  /** True if the process has passed its self-test, and verifies every page that it reads. */
  readonly checksPages?: boolean;
  /** True if SQLite has failed with an error that can mean a damaged file. */
  readonly suspectsDamage: boolean;
  /** True if SQLite has failed with an error that can mean a full disk or an exceeded quota. */
  readonly suspectsFullDisk?: boolean;
  /** True if a transaction has ended that may have changed the query planner's statistics. */
  readonly hasAnalyzed?: boolean;
  /**
   * True if SQLite is older than 3.50.2, and `ROLLBACK TO`, a failed write or the trial of an
   * `ALTER TABLE` has undone a part of the pipeline's transaction. If the transaction had exceeded
   * SQLite's cache, its frames in the WAL can then lack their checksums.
   */
  readonly mayLackChecksums?: boolean;
  /** Set if a statement has failed. `DENIED` is a write of a client that may only read. */
  readonly error?: "STATEMENT_FAILED" | "DENIED" | undefined;
  /** The message of the pipeline's first `MigrationError`, for the log. */
  readonly migrationError?: string | undefined;
  /** Read after the task has ended, so it covers everything that the task has seen. */
  readonly position: WalPosition;
  /** For `done`, the JSON array of the pipeline's results. For `invalid`, the reason as text. */
  readonly body: Uint8Array;
  /** The whole response, which contains `body`. It may be set if the pipeline closed its stream. */
  readonly response?: Uint8Array | undefined;
}

export interface SqlProcess {
  /** Never throws. */
  send(task: SqlTask): void;
  /** Sends SIGKILL. */
  kill(): void;
  residentBytes?(): number;
}

/** The reason for `exited` if a process could not access the memory mapping of a file. */
export const BUS_ERROR = "SIGBUS";

/** The methods are never called from within `send`, `kill` or the start of the process. */
export interface SqlProcessListener {
  reported(report: SqlReport): void;
  /** Called once, after the process has ended or failed to start, and after its last report. */
  exited(reason: string): void;
}

/** The process opens the database, which is in WAL mode, only when it receives its first task. */
export type StartSqlProcess = (
  databasePath: string,
  listener: SqlProcessListener,
  pageCheck?: PageCheckSettings | null,
) => SqlProcess;
