/**
 * The database while SQLite has it open on the leader.
 *
 * SQLite starts on a database file that has all committed pages, and on an empty WAL. The WAL is
 * only a workspace, because the page machine keeps its own copy of every committed page. Any
 * failure is therefore handled in the same way: kill all processes, delete the WAL, and open the
 * database again.
 *
 * @module
 */
import { errorMessage, RaftError, RefusedError } from "../../../base/errors.ts";
import { SPACE_CHECK_BYTES } from "../../../base/limits.ts";
import { sleep } from "../../../base/runtime/next_turn.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import { WatchedFailureError } from "../pages/file_syncs.ts";
import { DamagedPageError, type PageFiles } from "../pages/page_files.ts";
import type { Damage } from "../protocol/block_checksums.ts";
import type { SqlFailure } from "../protocol/sql_call.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { framesBetween, type WalPosition } from "../protocol/sql_process.ts";
import { ChangeTooLargeError, Committer, SupersededError } from "./committer.ts";
import {
  AWAITS_SNAPSHOT,
  DISK_FULL,
  noSpaceFailure,
  unavailable,
  WAL_MISMATCH,
} from "./service_advice.ts";
import { Scheduler } from "./scheduler.ts";
import type { ServiceParts } from "./service_parts.ts";
import { EMPTY_WAL, WalMismatchError } from "./wal_reader.ts";
import { Watchdog } from "./watchdog.ts";

const CHECKPOINT_BYTES = 32 * 1024 * 1024;
/** The range of the WAL's size at which the readers that block a checkpoint are ended. */
const BLOCKED_WAL_BYTES_MIN = 64 * 1024 * 1024;
const BLOCKED_WAL_BYTES_MAX = 1024 * 1024 * 1024;
/** Without the page check, a larger database is served while its check continues. */
const CHECK_WAIT_MS = 50;
const START_TIMEOUT_MS = 30_000;

/** After these errors, a discarded request can start again, possibly on another leader. */
const LEADERSHIP_CODES = ["not_leader", "leadership_lost", "no_quorum", "shutdown"];

export class OpenDatabase {
  readonly scheduler: Scheduler;
  isEnded = false;
  /** True if the database has ended because of a damaged page, which no result has used. */
  hasMetDamage = false;
  readonly #parts: ServiceParts;
  readonly #files: PageFiles;
  readonly #committer: Committer;
  #wake: () => void = () => {};
  #flushInProgress: Promise<void> | null = null;
  /** The blocks that the processes have rejected. */
  readonly #damages: Damage[] = [];
  /** The end of the WAL at the last attempt of a checkpoint. */
  #lastCheckpointPosition = EMPTY_WAL;

  constructor(parts: ServiceParts, files: PageFiles) {
    this.#parts = parts;
    this.#files = files;
    files.pageCheck.open();
    this.#committer = new Committer(parts, files, (error) => this.#onCommitFailure(error));
    this.scheduler = new Scheduler(parts, {
      databasePath: files.databasePath,
      committer: this.#committer,
      afterWriteTask: (position) => this.#checkpointIfDue(position),
      restart: () => this.end(),
      onDamage: (damage) => {
        this.#damages.push(damage);
        this.#endAfterDamage();
      },
    });
  }

  /**
   * Calls `opened` when the scheduler accepts calls, and resolves after `end`. Call it right after
   * the constructor. Rejects if the database cannot be opened.
   */
  async run(opened: () => void): Promise<void> {
    let watchdog: Watchdog | null = null;
    try {
      await this.#open();
      if (this.isEnded) return;
      watchdog = new Watchdog(this.#parts, this.#files, this.scheduler, this.#committer);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        opened();
      });
    } finally {
      this.end();
      watchdog?.close();
      const ends = [this.scheduler.close(), this.#flushInProgress];
      await Promise.all(ends.map((end) => end?.catch(this.#parts.host.stopIfAssertion)));
      const { damageAlarm, clock } = this.#files.context;
      if (damageAlarm?.servedUntilMs === Infinity) damageAlarm.servedUntilMs = clock.nowMs();
      // A rebuild leaves the outcome of a proposal unknown, so it starts after the committer's end.
      for (const damage of this.#damages) this.#files.examineDamage(damage);
      if (!this.#files.pageCheck.isActive) void this.#parts.machine.checkFiles();
      await this.#files.removeWal();
    }
  }

  end(writeFailure: SqlFailure | null = null): void {
    // Each attempt at a large change leaves its parts in the log, so only the client may repeat it.
    const { host, machine } = this.#parts;
    // The staged pages may instead belong to an abandoned import.
    const isLarge =
      Math.min(machine.stagedBytes, this.#committer.uncommittedBytes) > SPACE_CHECK_BYTES;
    if (isLarge && host.diskSpace?.isFreeingSpace()) writeFailure ??= AWAITS_SNAPSHOT;
    this.isEnded = true;
    this.#committer.stop();
    this.scheduler.stop(writeFailure);
    this.#wake();
  }

  /** The discarded requests start again, with a new WAL. */
  #endAfterDamage(): void {
    this.hasMetDamage = true;
    this.end();
  }

  #onCommitFailure(error: unknown): void {
    const { host } = this.#parts;
    const isOldSqlite = error instanceof WalMismatchError && this.scheduler.mayLackChecksums;
    if (error instanceof DamagedPageError && this.#files.pageCheck.isActive && !isOldSqlite) {
      host.warn(`Cannot replicate a SQL change: ${error.message}`, "sql_page_damaged");
      return this.#endAfterDamage();
    }
    // The discarded writes start again, and wait for the space.
    const mayRetry = lacksSpace(error) && host.diskSpace?.isFreeingSpace();
    this.end(mayRetry ? null : toWriteFailure(error));
  }

  #onWalFailure(error: Error): void {
    const { scheduler } = this;
    const message = `Cannot write the WAL of the SQL database: ${error.message}`;
    this.#parts.host.warn(message, "sql_wal_failed");
    const { version } = this.#files.state;
    const isRepeated = this.#files.walFailureVersion === version;
    this.#files.walFailureVersion = version;
    // The next request finds a watch's failure, however old it is. A new WAL will probably work, so
    // short writes start again, but only once.
    const isShortWrite = !this.#committer.needsWalSync;
    if (error instanceof WatchedFailureError && isShortWrite && !isRepeated) return this.end();
    const failure = toStorageFailure(error);
    // A running write fails, because it would otherwise start again on the same disk.
    if (scheduler.lock.worker !== null) scheduler.abortTask(scheduler.lock.worker, failure);
    this.end(failure);
  }

  async #open(): Promise<void> {
    const { host: { clock }, machine } = this.#parts;
    const { context: { damageAlarm }, pageCheck } = this.#files;
    await new Promise<void>((written, failed) => {
      this.#startFlush(this.#files.flush({ written }).catch(failed));
    });
    const { pool } = this.scheduler;
    const timer = clock.setTimer(() => this.end(), START_TIMEOUT_MS);
    // An empty checkpoint proves that SQLite runs, and creates the WAL before any reader starts.
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      void this.scheduler.checkpoint().then(() => resolve());
    });
    clock.clearTimer(timer);
    if (!pool.writer.hasReported) throw new Error("the SQLite process did not start");
    if (!pageCheck.isActive) {
      await Promise.race([machine.checkFiles(), sleep(clock, CHECK_WAIT_MS)]);
    }
    if (!this.isEnded) await damageAlarm?.beginServing("leader", pageCheck.isActive);
    await this.#files.openWal((error) => this.#onWalFailure(error));
    machine.onOversized = () => this.#checkpointIfDue(this.scheduler.writtenPosition, 0);
  }

  #startFlush(flush: Promise<void>): void {
    this.#flushInProgress = flush.then(() => {
      this.#flushInProgress = null;
      this.#checkpointIfDue(this.scheduler.writtenPosition);
      this.scheduler.dispatch();
    });
  }

  #checkpointIfDue(position: WalPosition, bytesMin: number = CHECKPOINT_BYTES): void {
    if (this.#flushInProgress !== null || this.isEnded) return;
    const stepBytes = this.#isWalTooLarge(position)
      ? PAGE_BYTES
      : this.#parts.limits.transactionBytes;
    const dueBytes = Math.min(bytesMin, stepBytes);
    if (framesBetween(this.#lastCheckpointPosition, position) * PAGE_BYTES < dueBytes) return;
    if (!this.#files.mustPreserve(position.frames)) this.#startFlush(this.#checkpoint());
  }

  /** True if readers may no longer block a checkpoint. The disk has space for only one change. */
  #isWalTooLarge({ frames }: WalPosition): boolean {
    const bytes = frames * PAGE_BYTES;
    if (bytes <= BLOCKED_WAL_BYTES_MIN) return false;
    return bytes > BLOCKED_WAL_BYTES_MAX || frames > this.#parts.sizeLimits().changePages;
  }

  /**
   * SQLite moves the pages itself, because only it knows which old pages its readers still need.
   * Writes are paused, so that it moves nothing that is not committed and saved.
   */
  async #checkpoint(): Promise<void> {
    const { scheduler } = this;
    await scheduler.pauseWrites();
    if (this.isEnded) return;
    const position = this.#lastCheckpointPosition = scheduler.writtenPosition;
    await new Promise((settle) =>
      this.#committer.holdReply(position, { commitsBefore: 0, commitsAfter: 0, settle })
    );
    if (this.isEnded) return;
    const beforeWrite = async (): Promise<boolean> => {
      const isComplete = await scheduler.checkpoint();
      // Overlapping reads could otherwise prevent every checkpoint, and the WAL would fill the disk.
      if (!isComplete && this.#isWalTooLarge(position)) this.end();
      scheduler.resumeWrites();
      return isComplete;
    };
    try {
      await this.#files.flush({ beforeWrite });
    } catch (error) {
      this.#parts.host.stopIfAssertion(error);
      const message = `Cannot checkpoint the SQL database: ${errorMessage(error)}`;
      if (!this.isEnded) this.#parts.host.warn(message, "sql_checkpoint_failed");
      scheduler.resumeWrites();
    }
  }
}

function toWriteFailure(error: unknown): SqlFailure | null {
  if (error instanceof SupersededError) return null;
  if (error instanceof ChangeTooLargeError) return error.failure;
  if (error instanceof WalMismatchError) return WAL_MISMATCH;
  if (error instanceof RaftError && LEADERSHIP_CODES.includes(error.code)) return null;
  return lacksSpace(error) ? noSpaceFailure(error) : toStorageFailure(error);
}

function lacksSpace(error: unknown): error is RefusedError {
  return error instanceof RefusedError && error.lacks === "room";
}

function toStorageFailure(error: unknown): SqlFailure {
  return isDiskFull(error) ? DISK_FULL : unavailable(errorMessage(error));
}
