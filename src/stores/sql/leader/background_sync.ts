/**
 * Syncs a file while SQLite is writing to it.
 *
 * SQLite never syncs, so a migration or its checkpoint can leave gigabytes in the page cache.
 * Writing them all at once would delay the node's other disk access for long enough to cause an
 * election. Durability does not depend on these syncs. Their errors are therefore ignored, except
 * for a failed write of the WAL.
 *
 * @module
 */
import { FileError, type FileSystem } from "../../../base/runtime/runtime.ts";
import { isDiskFull } from "../../../core/storage/storage_errors.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

export class BackgroundSync {
  /** The running sync. It never rejects. No other sync starts until it ends. */
  inProgress: Promise<void> | null = null;
  /** True if a long statement has run since the last `checkWal`. */
  needsWalCheck = false;
  readonly #files: FileSystem;
  readonly #databasePath: string;
  #walWriteError: FileError | null = null;

  constructor(files: FileSystem, databasePath: string) {
    this.#files = files;
    this.#databasePath = databasePath;
  }

  syncDatabase(): void {
    this.#start(this.#databasePath, () => {});
  }

  syncWal(): void {
    this.needsWalCheck = true;
    this.#start(`${this.#databasePath}-wal`, (error) => {
      if (isFailedWrite(error)) this.#walWriteError ??= error;
    });
  }

  /**
   * Rejects if the system could not write a part of the WAL. Reads of that part may have returned
   * older bytes, which must not be committed. Call it after reading the WAL.
   */
  async checkWal(): Promise<void> {
    // The running sync may have started before the failed write.
    await this.inProgress;
    this.syncWal();
    this.needsWalCheck = false;
    await this.inProgress;
    if (this.#walWriteError !== null) throw this.#walWriteError;
  }

  #start(path: string, failed: (error: unknown) => void): void {
    this.inProgress ??= this.#sync(path).catch(failed).finally(() => this.inProgress = null);
  }

  async #sync(path: string): Promise<void> {
    // Windows refuses to sync in this mode, but the other modes would create a deleted file.
    const file = await this.#files.open(path, "read");
    await syncFile(file).finally(() => file.close());
  }
}

function isFailedWrite(error: unknown): error is FileError {
  return isDiskFull(error) || (error instanceof FileError && error.code === "EIO");
}
