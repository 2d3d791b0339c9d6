/**
 * The types that the parts of the leader's SQL service share.
 *
 * @module
 */
import type { ArrayQueue } from "../../../base/collections/array_queue.ts";
import type { RaftError } from "../../../base/errors.ts";
import type { LeaderHost, ServiceCaller } from "../../../core/state_machine/leader_service.ts";
import type { PageMachine } from "../pages/page_machine.ts";
import type { Baton } from "../protocol/baton.ts";
import type { Pipeline } from "../protocol/pipeline.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import type { StoreLimits } from "../protocol/sql_limits.ts";
import type { SqlProcess, SqlReport, StartSqlProcess } from "../protocol/sql_process.ts";

export interface ServiceParts {
  readonly host: LeaderHost;
  readonly machine: PageMachine;
  readonly startProcess: StartSqlProcess;
  readonly limits: StoreLimits;
  /**
   * Returns the largest database and the largest single change that are allowed now. A change may
   * be larger if it shrinks the database to `pageCountAfter`.
   */
  sizeLimits(pageCountAfter?: number): SizeLimits;
}

export interface SizeLimits {
  readonly databasePages: number;
  readonly changePages: number;
}

/** Returns the free disk space as the node counts it, or Infinity if it is unknown. */
export async function freeBytesOf({ host, machine }: ServiceParts): Promise<number> {
  if (host.diskSpace !== undefined) return await host.diskSpace.freeBytes();
  const { files, dataPath } = machine.files.context;
  return await files.freeBytes(dataPath).catch(() => null) ?? Infinity;
}

/** A pipeline request from its arrival until its reply. */
export interface PipelineCall {
  readonly id: number;
  readonly body: Uint8Array;
  readonly pipeline: Pipeline;
  readonly baton: Baton;
  /** The id from the call's stamp. If set, no commit of the call is replicated without a receipt. */
  readonly receiptId?: string | undefined;
  /** True for a plain read whose caller accepts the leader's lease instead of a round. */
  readonly isLeaseRead: boolean;
  caller: ServiceCaller;
  readonly arrivedMs: number;
  stream: Stream | null;
  /** A call that a process is running keeps the state of its last wait. */
  state: "starting" | "waiting_for_lock" | "waiting_for_reader" | "replicating" | "ended";
  ranMs: number;
  /** True after the call was taken from behind a slow statement. It then needs an idle process. */
  needsIdleProcess: boolean;
  /** True after a process has run out of memory during the call. It then runs once more. */
  hasLackedMemory?: boolean;
  /** The number of attempts that were discarded because of a damaged page. */
  damagedAttempts?: number;
  /** A probe finds out whether the call starts with a write, while all reading processes are busy. */
  probe: "none" | "wanted" | "done";
  reply(reply: Uint8Array | SqlFailure, error?: SqlReport["error"]): void;
  /**
   * Starts the call again, or fails it if its baton is bound. It must have had no effect. With a
   * retryable `error`, the call returns to its sender, which can send it to another leader.
   */
  restart(error?: RaftError): void;
}

/** A stream during a request. Between requests, the leader keeps only the bound streams. */
export interface Stream {
  readonly caller: ServiceCaller;
  /** Null if no process has the stream. Any process can then run its next request. */
  worker: Worker | null;
  /** Identifies the stream in its process. It changes whenever the stream enters a process. */
  number: number;
  state: SqlReport["stream"];
  /** When the state last changed, or the stream last committed. */
  stateSinceMs: number;
  storedSql: string;
  /** Stored SQL by its id, for `raft sql ps`, the log and migration.ts. It can be incomplete. */
  shownSql?: Map<unknown, string>;
  /** Empty unless the stream is bound. */
  secret: string;
  /** The id of the only valid baton. Null while a request is in progress. */
  batonId: string | null;
  lastReplyAtMs: number;
  /** Like `lastReplyAtMs`, but a keepalive (a request without statements) does not count. */
  lastStatementAtMs: number;
  /** True if the WAL has shown that the open transaction exceeds its size limit. */
  isTooLarge: boolean;
  /** The committer's round that must finish before the stream's next reply with data. */
  round: number;
  /** As of the last reply: the call that began the transaction, with the latest statements. */
  transaction: Origin | null;
  migration: Migration | null;
}

/** Its limits replace those of the store. migration.ts sets them when the migration begins. */
export interface Migration {
  readonly statementTimeoutMs: number;
  readonly addedTransactionMs: number;
  readonly transactionBytes: number;
  /** True if the disks could not hold a larger change. */
  readonly isLimitedByDisks: boolean;
  /** The failure if the migration is stopped for lack of disk space. */
  readonly diskFailure: SqlFailure;
  /**
   * Whether a transaction that the current request leaves open belongs to the migration. The text
   * does not show every commit, because a `RELEASE` can commit too.
   */
  readonly continues: "yes" | "no" | "unless_committed";
}

export type Origin = Pick<PipelineCall, "id" | "caller" | "arrivedMs" | "body" | "stream">;

/** A call that waits or runs, with its stream. */
export interface Job {
  readonly call: PipelineCall;
  readonly stream: Stream;
  /** The committer's first round after the arrival of the call. */
  readonly round: number;
  /** Set if a process has handed the call over before its first write. */
  handover?: SqlReport;
}

export interface Task {
  /** Null if no client waits for the report. */
  job: Job | null;
  readonly mayWrite: boolean;
  /** True if the job has had no effect, and can therefore start again in another process. */
  readonly isMovable: boolean;
  /** The commits that the WAL had when the task was sent. */
  readonly knownCommits: number;
  /** The call's `receiptId`, if the task may write. It is cleared after an empty receipt. */
  owedReceiptId?: string | undefined;
  readonly isCheckpoint?: boolean;
  /** Set for a checkpoint. The argument is null if the process has exited. */
  readonly finished: ((report: SqlReport | null) => void) | undefined;
}

/** A child process. `process_pool.ts` explains the purposes. */
export interface Worker {
  purpose: "writes" | "reads" | "transactions" | "live" | "private";
  readonly process: SqlProcess;
  /** The first task is running. The others have not started. */
  readonly tasks: Task[];
  /** How many tasks the process may have. It is lower for a while after a skipped task. */
  tasksMax: number;
  readonly streams: ArrayQueue<Stream>;
  /** When the first task started, or the process became idle. */
  sinceMs: number;
  /** A moving average of the run times of its tasks. */
  meanRunMs: number;
  hasReported: boolean;
  isKilled: boolean;
  /** The task for which the process was killed, and the reason. */
  killCause: { readonly task: Task; readonly failure: SqlFailure } | null;
  /** True if the process has ended itself because of the node's memory limit. */
  hasYielded?: boolean;
}
