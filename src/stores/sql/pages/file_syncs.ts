/**
 * Owns the syncs of the SQL store's files, and their errors: the database file, the journal, the
 * WAL and its index (the `-shm` file).
 *
 * After a failed write-back, Linux marks the pages as clean. It reports the error to one sync of
 * each open descriptor, and later syncs succeed. Reads return the older bytes as soon as the pages
 * are evicted. One rule therefore covers every file and every error code: after a failed sync, no
 * statement may use the file until it is created again.
 *
 * A descriptor that is opened later can miss the error, so each file keeps one descriptor.
 *
 * Where the system supports it, each file that SQLite reads also has a _watch_, which reports the
 * same error without a sync. The store checks it before a result or a change leaves the node.
 * Without a watch, a change can derive from lost pages until a sync has succeeded. The watches
 * belong to the node's process, because closing one in SQLite's would release SQLite's locks.
 *
 * @module
 */
import type { File, FileSystem, WriteBackWatch } from "../../../base/runtime/runtime.ts";
import { FailedSyncError } from "../../../core/storage/storage_errors.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

/** A write starts a sync at this many unsynced bytes. A larger sync would delay those of the log. */
const JOURNAL_SYNC_BYTES = 8 * 1024 * 1024;
/** This limit is lower, because a flush writes as much again during the sync. */
const DATABASE_SYNC_BYTES = 4 * 1024 * 1024;

type FailureListener = (error: FailedSyncError) => void;

/** A failed write-back that a watch has found before any sync. */
export class WatchedFailureError extends FailedSyncError {}

export interface SyncOwner {
  /** Called once, before the failed sync rejects. It is not called for a file that is being closed. */
  readonly onFailure: FailureListener;
  /**
   * Called before `onFailure` if the changes that were proposed since this wall-clock time can derive
   * from lost pages.
   */
  readonly onSuspectChanges?: (sinceMs: number) => void;
}

/** An open file that remembers its first failed write-back. */
export class SyncedFile {
  readonly file: File;
  /** After a failure, every sync rejects with this error. */
  failure: FailedSyncError | null = null;
  /** `write` starts a sync at this many unsynced bytes. */
  syncBytes = Infinity;
  readonly #owner: SyncOwner;
  #watch: WriteBackWatch | null = null;
  /** The time of the first proposal since the start of the last successful sync, or null. */
  #uncheckedSinceMs: number | null = null;
  /** The value that `#uncheckedSinceMs` gets if the running sync succeeds. */
  #nextUncheckedSinceMs: number | null = null;
  /** The bytes that `write` has written since the last request of a sync. */
  #unsyncedBytes = 0;
  /** Settles after the last requested sync. It never rejects. */
  #queue: Promise<unknown> = Promise.resolve();
  #pendingCount = 0;
  #isClosing = false;

  constructor(file: File, owner: SyncOwner) {
    this.file = file;
    this.#owner = owner;
  }

  async startWatch(): Promise<void> {
    this.#watch = await this.file.watchWriteBacks?.() ?? null;
  }

  get hasWatch(): boolean {
    return this.#watch !== null;
  }

  /** Treats a failure that the watch has seen like a failed sync. */
  checkWatch(): void {
    const error = this.#watch?.takeFailure() ?? null;
    if (error !== null) this.#fail(new WatchedFailureError(this.file.path, error));
  }

  /** Records a proposal that can derive from this file. Call it right after `checkWatch`. */
  noteProposal(wallMs: number): void {
    if (this.#watch !== null) return;
    this.#uncheckedSinceMs ??= wallMs;
    this.#nextUncheckedSinceMs ??= wallMs;
  }

  /** Declares that the recorded proposals have used no unsynced page. */
  forgetProposals(): void {
    this.#uncheckedSinceMs = this.#nextUncheckedSinceMs = null;
  }

  get isSyncing(): boolean {
    return this.#pendingCount > 0;
  }

  /** Settles after the syncs that are pending now. It never rejects. */
  get pendingSyncs(): Promise<unknown> {
    return this.#queue;
  }

  /** Writes consecutive pages, and starts a sync in the background if one is due. */
  write(pages: readonly Uint8Array[], position: number): void {
    this.file.write(pages, position);
    for (const { length } of pages) this.#unsyncedBytes += length;
    if (this.#unsyncedBytes >= this.syncBytes) this.syncInBackground();
  }

  /** Waits for the running sync if the next one is already due. Rejects after a failed sync. */
  async throttle(): Promise<void> {
    if (this.#unsyncedBytes >= this.syncBytes) await this.#queue;
    if (this.failure !== null) throw this.failure;
  }

  /**
   * Runs a sync after the earlier ones have ended. Of two concurrent syncs, only one would report a
   * failure.
   */
  sync(): Promise<void> {
    this.#unsyncedBytes = 0;
    this.#pendingCount += 1;
    const sync = this.#queue.then(() => this.#syncNow()).finally(() => this.#pendingCount -= 1);
    this.#queue = sync.catch(() => {});
    return sync;
  }

  /** Starts a sync unless one is pending. Only `onFailure` receives its error. */
  syncInBackground(): void {
    if (this.#pendingCount === 0) this.sync().catch(() => {});
  }

  /** Closes the file after the pending syncs. */
  async close(): Promise<void> {
    this.#isClosing = true;
    // This is the last chance to learn whether the latest changes have used lost pages.
    if (this.#uncheckedSinceMs !== null) this.sync().catch(() => {});
    await this.#queue;
    const watch = this.#watch;
    this.#watch = null;
    await Promise.all([this.file.close(), watch?.close()]);
  }

  async #syncNow(): Promise<void> {
    if (this.failure !== null) throw this.failure;
    this.#nextUncheckedSinceMs = null;
    try {
      await syncFile(this.file);
    } catch (error) {
      this.#fail(new FailedSyncError(this.file.path, error));
    }
    // The watch may also have found a failure during the sync.
    if (this.failure !== null) throw this.failure;
    this.#uncheckedSinceMs = this.#nextUncheckedSinceMs;
  }

  #fail(failure: FailedSyncError): void {
    if (this.failure !== null) return;
    this.failure = failure;
    if (this.#uncheckedSinceMs !== null) this.#owner.onSuspectChanges?.(this.#uncheckedSinceMs);
    if (!this.#isClosing) this.#owner.onFailure(failure);
  }
}

export class FileSyncs {
  readonly database: SyncedFile;
  readonly journal: SyncedFile;
  /** The WAL and its index are null except between `openWal` and `closeWal`. */
  wal: SyncedFile | null = null;
  walIndex: SyncedFile | null = null;
  readonly #owner: SyncOwner;

  /** `owner.onFailure` receives the first failure of each of the two files. */
  constructor(database: File, journal: File, owner: SyncOwner) {
    this.#owner = owner;
    this.database = new SyncedFile(database, owner);
    this.journal = new SyncedFile(journal, owner);
    this.database.syncBytes = DATABASE_SYNC_BYTES;
    this.journal.syncBytes = JOURNAL_SYNC_BYTES;
  }

  /** Throws if a sync of the database file or the journal has failed. */
  throwIfDamaged(): void {
    const failure = this.database.failure ?? this.journal.failure;
    if (failure !== null) throw failure;
  }

  /** Opens the WAL and its index, which SQLite has created. */
  async openWal(files: FileSystem, onFailure: FailureListener): Promise<void> {
    const open = async (suffix: string): Promise<SyncedFile> => {
      // Windows syncs only a file that is open for writing.
      const file = await files.open(this.database.file.path + suffix, "write", { mustExist: true });
      return new SyncedFile(file, { ...this.#owner, onFailure });
    };
    this.wal = await open("-wal");
    this.walIndex = await open("-shm");
    for (const file of [this.wal, this.walIndex]) await file.startWatch();
  }

  async closeWal(): Promise<void> {
    const { wal, walIndex } = this;
    this.wal = this.walIndex = null;
    await Promise.all([wal?.close(), walIndex?.close()]);
  }

  async close(): Promise<void> {
    await Promise.all([this.database.close(), this.journal.close(), this.closeWal()]);
  }
}
