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
 * @module
 */
import type { File, FileSystem } from "../../../base/runtime/runtime.ts";
import { FailedSyncError } from "../../../core/storage/storage_errors.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

/** A write starts a sync at this many unsynced bytes. A larger sync would delay those of the log. */
const JOURNAL_SYNC_BYTES = 8 * 1024 * 1024;
/** This limit is lower, because a flush writes as much again during the sync. */
const DATABASE_SYNC_BYTES = 4 * 1024 * 1024;

type FailureListener = (error: FailedSyncError) => void;

/** An open file that remembers its first failed sync. */
export class SyncedFile {
  readonly file: File;
  /** After a failure, every sync rejects with this error. */
  failure: FailedSyncError | null = null;
  /** `write` starts a sync at this many unsynced bytes. */
  syncBytes = Infinity;
  readonly #onFailure: FailureListener;
  /** The bytes that `write` has written since the last request of a sync. */
  #unsyncedBytes = 0;
  /** Settles after the last requested sync. It never rejects. */
  #queue: Promise<unknown> = Promise.resolve();
  #pendingCount = 0;
  #isClosing = false;

  /** `onFailure` is called once, before the failed sync rejects. */
  constructor(file: File, onFailure: FailureListener) {
    this.file = file;
    this.#onFailure = onFailure;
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

  /** Closes the file after the pending syncs. Their failures are not passed to `onFailure`. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#queue;
    await this.file.close();
  }

  async #syncNow(): Promise<void> {
    if (this.failure !== null) throw this.failure;
    try {
      await syncFile(this.file);
    } catch (error) {
      this.failure = new FailedSyncError(this.file.path, error);
      if (!this.#isClosing) this.#onFailure(this.failure);
      throw this.failure;
    }
  }
}

export class FileSyncs {
  readonly database: SyncedFile;
  readonly journal: SyncedFile;
  /** The WAL and its index are null except between `openWal` and `closeWal`. */
  wal: SyncedFile | null = null;
  walIndex: SyncedFile | null = null;

  /** `onDamage` receives the first failed sync of each of the two files. */
  constructor(database: File, journal: File, onDamage: FailureListener) {
    this.database = new SyncedFile(database, onDamage);
    this.journal = new SyncedFile(journal, onDamage);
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
      return new SyncedFile(file, onFailure);
    };
    this.wal = await open("-wal");
    this.walIndex = await open("-shm");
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
