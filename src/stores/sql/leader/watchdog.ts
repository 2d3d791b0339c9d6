/**
 * Enforces the limits on time and disk space for statements, transactions and waiting calls, and
 * ends the work of callers that have gone. It also starts the syncs of the files that SQLite writes,
 * because SQLite never syncs them.
 *
 * @module
 */
import { getUint32 } from "../../../base/bytes.ts";
import { STATEMENT_FREE_BYTES_MIN } from "../../../base/limits.ts";
import { readBytes } from "../../../base/runtime/read_bytes.ts";
import type { TimerHandle } from "../../../base/runtime/runtime.ts";
import type { SyncedFile } from "../pages/file_syncs.ts";
import type { PageFiles } from "../pages/page_files.ts";
import { FRAME_BYTES } from "../pages/wal_format.ts";
import { PAGE_BYTES, STREAM_IDLE_MS } from "../protocol/sql_limits.ts";
import { logStatement } from "./activity.ts";
import { hasBulkTransaction } from "./bulk_transaction.ts";
import type { Committer } from "./committer.ts";
import {
  AWAITS_SNAPSHOT,
  CALLER_GONE,
  DISK_FULL,
  endedAsIdle,
  endedAsTooLong,
  queueTimeout,
  statementTimeout,
  transactionTooLarge,
} from "./service_advice.ts";
import type { Scheduler } from "./scheduler.ts";
import {
  freeBytesOf,
  type ServiceParts,
  type Stream,
  type Task,
  type Worker,
} from "./service_parts.ts";
import { isInTransaction } from "./streams.ts";

const CHECK_MS = 50;
/** If a check is this late, or late by half of the idle timeout, the leader has stalled. */
const LEADER_STALL_MS = 1_000;
/** These two limits are multiples of the statement timeout. */
const QUEUE_TIMEOUTS = 2;
const TRANSACTION_TIMEOUTS = 10;
/** After a migration, a checkpoint can copy the whole database. */
const CHECKPOINT_TIMEOUT_MS = 480_000;
/** A shorter statement finishes without its caller, because killing its process costs more. */
const ABANDONED_RUN_MS = 1_000;
/** A shorter task writes too little to need a background sync. */
const LONG_WRITE_MS = 200;
/**
 * Linux writes changed pages by itself after 30 s, and reports a failure only to a later sync. An
 * earlier sync finds the failure before the system drops those pages from its cache.
 */
const WAL_SYNC_MS = 20_000;
/** A write fails after this time if it still waits for the node to free disk space. */
const WRITE_WAIT_MS = 10_000;

export class Watchdog {
  readonly #parts: ServiceParts;
  readonly #files: PageFiles;
  readonly #scheduler: Scheduler;
  /** Absent on a follower, where SQLite only reads. */
  readonly #committer: Committer | undefined;
  #timer: TimerHandle;
  #lastCheckMs: number;
  #lastStallEndMs = -Infinity;
  #isCheckingDisk = false;
  #isCheckingWal = false;
  #lastWalSync: { atMs: number; commits: number };
  /** The free space at the first check of each long task. */
  readonly #freeBytesAtStart = new WeakMap<Task, number>();
  /** The WAL at the previous check. */
  #lastWal: { stream: Stream; bytes: number; salt: number } | null = null;

  constructor(parts: ServiceParts, files: PageFiles, scheduler: Scheduler, committer?: Committer) {
    this.#parts = parts;
    this.#files = files;
    this.#scheduler = scheduler;
    this.#committer = committer;
    this.#lastCheckMs = parts.host.clock.nowMs();
    this.#lastWalSync = { atMs: this.#lastCheckMs, commits: 0 };
    this.#timer = parts.host.clock.setTimer(() => this.#runPeriodicChecks(), CHECK_MS);
  }

  close(): void {
    this.#parts.host.clock.clearTimer(this.#timer);
  }

  #runPeriodicChecks(): void {
    const { clock } = this.#parts.host;
    this.#timer = clock.setTimer(() => this.#runPeriodicChecks(), CHECK_MS);
    const nowMs = clock.nowMs();
    this.#detectStall(nowMs);
    this.#expireStreams(nowMs);
    this.#expireWaiters(nowMs);
    for (const worker of this.#scheduler.pool.workers) this.#checkProcess(worker, nowMs);
    this.#scheduler.pool.retryFailedStart(nowMs);
    this.#scheduler.dispatch();
    this.#scheduler.probeWaitingReads();
    if (!this.#isCheckingDisk) void this.#checkDisk();
    this.#syncLongWrite();
    this.#syncLongTransaction(nowMs);
    this.#syncChangedWal(nowMs);
  }

  #detectStall(nowMs: number): void {
    const lateMs = nowMs - this.#lastCheckMs - CHECK_MS;
    const stallMs = Math.min(LEADER_STALL_MS, this.#parts.limits.idleTimeoutMs / 2);
    if (lateMs >= stallMs) this.#lastStallEndMs = nowMs;
    this.#lastCheckMs = nowMs;
  }

  #expireStreams(nowMs: number): void {
    const { limits } = this.#parts;
    const { idleTimeoutMs, statementTimeoutMs } = limits;
    for (const stream of this.#scheduler.streams.bound.values()) {
      if (stream.batonId === null) continue;
      const blocksWrite = this.#scheduler.blocksWrite(stream);
      const idleSinceMs = blocksWrite ? stream.lastStatementAtMs : stream.lastReplyAtMs;
      const idleMs = nowMs - idleSinceMs;
      const ageMsMax = TRANSACTION_TIMEOUTS * statementTimeoutMs +
        (stream.migration?.addedTransactionMs ?? 0);
      const isTooOld = nowMs - stream.stateSinceMs > ageMsMax;
      const isExpired = isInTransaction(stream)
        ? idleMs > idleTimeoutMs || isTooOld
        : idleMs > Math.max(STREAM_IDLE_MS, idleTimeoutMs);
      if (!isExpired) continue;
      if (stream.transaction) logStatement(this.#parts.host, stream.transaction, "STREAM_EXPIRED");
      // The client's next request may have waited for the stalled leader, so a retry can succeed.
      const hasLeaderStalled = this.#lastStallEndMs > idleSinceMs;
      if (isInTransaction(stream) && !hasLeaderStalled) {
        const reason = isTooOld ? endedAsTooLong(ageMsMax) : endedAsIdle(limits);
        this.#scheduler.endReasons.add(stream.secret, reason);
      }
      this.#scheduler.drop(stream);
    }
  }

  #expireWaiters(nowMs: number): void {
    const waitMs = QUEUE_TIMEOUTS * this.#parts.limits.statementTimeoutMs;
    const isFreeingSpace = this.#parts.host.diskSpace?.isFreeingSpace();
    this.#scheduler.rejectWaiting(({ caller, arrivedMs, state }) => {
      if (caller.signal?.aborted) return CALLER_GONE;
      const awaitsSpace = isFreeingSpace && state === "waiting_for_lock";
      if (awaitsSpace && nowMs - arrivedMs >= WRITE_WAIT_MS) return AWAITS_SNAPSHOT;
      return nowMs - arrivedMs < waitMs ? null : queueTimeout(waitMs, this.#scheduler.isMigrating);
    });
  }

  #checkProcess(worker: Worker, nowMs: number): void {
    const { limits } = this.#parts;
    const scheduler = this.#scheduler;
    const runningMs = scheduler.pool.runningMs(worker);
    // The start of a process keeps the ordinary limit, whatever its first task is.
    const task = worker.hasReported ? worker.tasks[0] : undefined;
    const migration = task?.job?.stream.migration ?? null;
    const limitMs = task?.isCheckpoint
      ? Math.max(CHECKPOINT_TIMEOUT_MS, limits.statementTimeoutMs)
      : (migration ?? limits).statementTimeoutMs;
    if (runningMs > limitMs) {
      return scheduler.abortTask(worker, statementTimeout(limits, migration));
    }
    const call = worker.tasks[0]?.job?.call;
    if (runningMs >= ABANDONED_RUN_MS && call?.caller.signal?.aborted) {
      call.ranMs += runningMs;
      return scheduler.abortTask(worker, CALLER_GONE);
    }
    if (!worker.hasReported) return;
    if (runningMs >= ABANDONED_RUN_MS) scheduler.withdrawAbandonedWrites(worker);
    if (!scheduler.pool.isStalled(worker) && !scheduler.pool.hasExpired(worker, nowMs)) return;
    scheduler.moveQueuedReads(worker);
    if (worker.streams.size === 0 && !scheduler.mayBeWriting(worker)) scheduler.pool.kill(worker);
  }

  /**
   * Syncs the file that a long task writes. A migration or its checkpoint can otherwise leave
   * gigabytes in the page cache, and writing them at once would delay the log enough for an election.
   */
  #syncLongWrite(): void {
    const { lock, pool } = this.#scheduler;
    const { database, wal } = this.#files.syncs;
    const worker = lock.worker ?? pool.writer;
    if (this.#committer === undefined || pool.runningMs(worker) < LONG_WRITE_MS) return;
    if (worker.tasks[0]!.isCheckpoint) return database.syncInBackground();
    this.#committer.needsWalSync = true;
    if (wal?.isSyncing && !this.#isCheckingWal) void this.#syncIfBulk(wal, this.#committer);
    wal?.syncInBackground();
  }

  /** A transaction of short statements, such as a CSV import, can write as much as a long task. */
  #syncLongTransaction(nowMs: number): void {
    const { holder } = this.#scheduler.lock;
    const { wal } = this.#files.syncs;
    if (this.#committer === undefined || wal === null || this.#isCheckingWal) return;
    if (holder?.state !== "writing" || nowMs - holder.stateSinceMs < LONG_WRITE_MS) return;
    const isActive = nowMs - holder.lastStatementAtMs < LONG_WRITE_MS;
    if (isActive || wal.isSyncing) void this.#syncIfBulk(wal, this.#committer);
  }

  /** If the running transaction is large, syncs the WAL, and counts that as a bulk write. */
  async #syncIfBulk(wal: SyncedFile, { latestPosition }: Committer): Promise<void> {
    const { syncs, bulkWrites } = this.#files;
    this.#isCheckingWal = true;
    if (await hasBulkTransaction(syncs, latestPosition)) {
      wal.syncInBackground();
      await bulkWrites.track(wal.pendingSyncs);
    }
    this.#isCheckingWal = false;
  }

  #syncChangedWal(nowMs: number): void {
    const { pool, writtenPosition: { commits } } = this.#scheduler;
    const { wal, walIndex } = this.#files.syncs;
    const last = this.#lastWalSync;
    if (nowMs - last.atMs < WAL_SYNC_MS) return;
    // Reads and checkpoints also change the index, and an open transaction can change the WAL.
    const hasWorked = ({ tasks, sinceMs }: Worker): boolean =>
      tasks.length > 0 || sinceMs >= last.atMs;
    if (commits === last.commits && ![...pool.workers].some(hasWorked)) return;
    this.#lastWalSync = { atMs: nowMs, commits };
    // A pending sync may have started before the last write, so these wait for their turn. A failure
    // ends the database by itself.
    for (const file of [wal, walIndex]) file?.sync().catch(() => {});
  }

  async #checkDisk(): Promise<void> {
    this.#isCheckingDisk = true;
    // A failed measurement is repeated at the next check.
    await Promise.allSettled([this.#checkTransactionSize(), this.#checkFreeSpace()]);
    this.#isCheckingDisk = false;
  }

  /** SQLite moves the pages of a large transaction into the WAL before it commits them. */
  async #checkTransactionSize(): Promise<void> {
    const { lock } = this.#scheduler;
    const { context: { files }, databasePath } = this.#files;
    const { limits } = this.#parts;
    const [stream, last] = [lock.writingStream, this.#lastWal];
    this.#lastWal = null;
    if (stream === null) return;
    const bytes = await files.size(`${databasePath}-wal`) ?? 0;
    const { migration } = stream;
    const { transactionBytes } = migration ?? limits;
    if (bytes <= transactionBytes) return;
    const { frames, salt } = await this.#readWalIndex();
    if (lock.writingStream !== stream) return;
    this.#lastWal = { stream, bytes, salt };
    // The WAL keeps its size when it restarts, so its size counts only while it grows.
    if (last?.stream !== stream || last.salt !== salt || bytes <= last.bytes) return;
    if ((Math.floor(bytes / FRAME_BYTES) - frames) * PAGE_BYTES <= transactionBytes) return;
    const worker = lock.worker!;
    if (worker.tasks[0]?.job?.stream === stream && this.#scheduler.pool.isStalled(worker)) {
      this.#scheduler.abortTask(worker, transactionTooLarge(limits, migration));
    } else stream.isTooLarge = true;
  }

  /** The end of the last commit, which can be later than the last report. */
  async #readWalIndex(): Promise<{ frames: number; salt: number }> {
    const { context: { files }, databasePath } = this.#files;
    const header = await readBytes(files, `${databasePath}-shm`, 40);
    return { frames: getUint32(header, 16), salt: getUint32(header, 36) };
  }

  /** A statement can fill the disk with its WAL, or with temporary files for sorting. */
  async #checkFreeSpace(): Promise<void> {
    const { pool } = this.#scheduler;
    const busy = [...pool.workers].filter((worker) => pool.runningMs(worker) >= CHECK_MS);
    if (busy.length === 0) return;
    const tasks = busy.map((worker) => worker.tasks[0]!);
    const freeBytes = await freeBytesOf(this.#parts);
    busy.forEach((worker, at) => {
      const task = tasks[at]!;
      if (worker.tasks[0] !== task || task.finished !== undefined) return;
      const atStart = this.#freeBytesAtStart.get(task);
      if (atStart === undefined) this.#freeBytesAtStart.set(task, freeBytes);
      else if (freeBytes < Math.min(STATEMENT_FREE_BYTES_MIN, atStart / 2)) {
        this.#scheduler.abortTask(worker, task.job?.stream.migration?.diskFailure ?? DISK_FULL);
      }
    });
  }
}
