/**
 * The interface between the leader's SQL service and a child process that runs SQLite.
 *
 * A process runs one task at a time, in order. It sends one report for each task before it starts
 * the next, so the service always knows which task is running. The service holds the write lock for
 * all processes, and SQLite's own locks are never contended by writers.
 *
 * @module
 */

export type SqlTask =
  | {
    /** Runs a Hrana pipeline. An unknown stream number opens a stream. */
    readonly type: "run";
    readonly stream: number;
    /** The JSON of the request. The process validates all of it before it runs any of it. */
    readonly body: Uint8Array;
    /** `ask` suspends the pipeline before its first write. `deny` makes each write fail. */
    readonly writes: "allow" | "ask" | "deny";
  }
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

export interface SqlReport {
  /** `blocked`: the pipeline is suspended, or the checkpoint is incomplete. */
  readonly status: "done" | "blocked" | "invalid";
  /** `writing`: the stream is in a transaction that may write. An invalid request closes it. */
  readonly stream: "closed" | "idle" | "reading" | "writing";
  /** Read after the task has ended, so it covers everything that the task has seen. */
  readonly position: WalPosition;
  /** For `done`, the JSON array of the pipeline's results. For `invalid`, the reason as text. */
  readonly body: Uint8Array;
}

export interface SqlProcess {
  /** Never throws. */
  send(task: SqlTask): void;
  /** Sends SIGKILL. */
  kill(): void;
}

/** The methods are never called from within `send`, `kill` or the start of the process. */
export interface SqlProcessListener {
  reported(report: SqlReport): void;
  /** Called once, after the process has ended or failed to start, and after its last report. */
  exited(reason: string): void;
}

/** The process opens the database, which is in WAL mode, only when it receives its first task. */
export type StartSqlProcess = (databasePath: string, listener: SqlProcessListener) => SqlProcess;
