/**
 * Syncs a file while SQLite writes it, and checks that no write of the WAL has failed.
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
  /** True if a long statement or a large transaction has run since the last `checkWal`. */
  needsWalCheck = false;
  readonly #files: FileSystem;
  readonly #databasePath: string;
  readonly #walPath: string;
  /** The system reports a failed write to only one sync, so its error is kept. */
  #walSyncError: Error | null = null;

  constructor(files: FileSystem, databasePath: string) {
    this.#files = files;
    this.#databasePath = databasePath;
    this.#walPath = `${databasePath}-wal`;
  }

  syncDatabase(): void {
    if (this.inProgress === null) this.#track(this.#sync(this.#databasePath));
  }

  syncWal(): void {
    this.needsWalCheck = true;
    if (this.inProgress === null) this.#track(this.#sync(this.#walPath));
  }

  /**
   * Rejects unless the system has written the whole WAL. After a failed write, reads may have
   * returned older bytes, which must not be committed. Call it after reading the WAL.
   */
  async checkWal(): Promise<void> {
    // The running sync may have started before the failed write.
    await this.inProgress;
    this.needsWalCheck = false;
    const sync = this.#sync(this.#walPath);
    this.#track(sync);
    await sync;
    if (this.#walSyncError !== null) throw this.#walSyncError;
  }

  #track(sync: Promise<void>): void {
    this.inProgress = sync.catch(() => {}).finally(() => this.inProgress = null);
  }

  /** Rejects if the file cannot be opened or closed. */
  async #sync(path: string): Promise<void> {
    // Windows syncs only a file that is open for writing.
    const file = await this.#files.open(path, "write", { mustExist: true });
    await syncFile(file).catch((error) => {
      if (path === this.#walPath) this.#walSyncError ??= error;
    });
    await file.close();
  }
}
