/**
 * Syncs SQLite's files while it writes them, and checks that no write of the WAL has failed.
 *
 * SQLite never syncs, so a migration or its checkpoint can leave gigabytes in the page cache.
 * Writing them all at once would delay the node's other disk access for long enough to cause an
 * election. Durability does not depend on these syncs. The errors of the database file are ignored,
 * because the flush writes and syncs its pages again.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

export class BackgroundSync {
  /** The running sync. It never rejects. No other sync starts until it ends. */
  inProgress: Promise<void> | null = null;
  /** True if a long statement or a large transaction has run since the last `finishWalSync`. */
  needsWalSync = false;
  /** True if the latest `syncWal` could not open or close the WAL. */
  hasMissedWalSync = false;
  readonly #files: FileSystem;
  readonly #databasePath: string;
  readonly #walPath: string;
  readonly #onWalFailure: (error: unknown) => void;
  /** The system reports a failed write to only one sync, so its error is kept. */
  #walSyncError: Error | null = null;

  constructor(files: FileSystem, databasePath: string, walFailed: (error: unknown) => void) {
    this.#onWalFailure = walFailed;
    this.#files = files;
    this.#databasePath = databasePath;
    this.#walPath = `${databasePath}-wal`;
  }

  syncDatabase(): void {
    if (this.inProgress === null) this.#track(this.#sync(this.#databasePath));
  }

  syncWal(): void {
    if (this.inProgress !== null) return;
    this.hasMissedWalSync = false;
    this.#track(this.#sync(this.#walPath).catch(() => void (this.hasMissedWalSync = true)));
  }

  /** After a failed write, reads of the WAL may return older bytes, which must not be committed. */
  throwIfWalFailed(): void {
    if (this.#walSyncError !== null) throw this.#walSyncError;
  }

  /** Waits for a new sync, which reports every earlier failed write. Rejects if none can start. */
  async finishWalSync(): Promise<void> {
    // The running sync may have started before the failed write.
    await this.inProgress;
    this.needsWalSync = false;
    const sync = this.#sync(this.#walPath);
    this.#track(sync);
    await sync;
  }

  #track(sync: Promise<void>): void {
    this.inProgress = sync.catch(() => {}).finally(() => this.inProgress = null);
  }

  /** Rejects only if the file cannot be opened or closed, and not if its sync fails. */
  async #sync(path: string): Promise<void> {
    // Windows syncs only a file that is open for writing.
    const file = await this.#files.open(path, "write", { mustExist: true });
    await syncFile(file).catch((error) => {
      if (path !== this.#walPath || this.#walSyncError !== null) return;
      this.#walSyncError = error;
      this.#onWalFailure(error);
    });
    await file.close();
  }
}
