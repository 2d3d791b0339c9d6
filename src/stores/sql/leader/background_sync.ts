/**
 * Syncs a file while SQLite is writing to it.
 *
 * SQLite never syncs, so a migration or its checkpoint can leave gigabytes in the page cache.
 * Writing them all at once would delay the node's other disk access for long enough to cause an
 * election. Durability does not depend on these syncs, so their errors are ignored.
 *
 * @module
 */
import type { FileSystem } from "../../../base/runtime/runtime.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

export class BackgroundSync {
  /** The running sync. It never rejects. */
  inProgress: Promise<void> | null = null;
  readonly #files: FileSystem;

  constructor(files: FileSystem) {
    this.#files = files;
  }

  /** Does nothing while another sync is running. */
  start(path: string): void {
    this.inProgress ??= this.#sync(path).catch(() => {}).finally(() => this.inProgress = null);
  }

  async #sync(path: string): Promise<void> {
    // Windows refuses to sync in this mode, but the other modes would create a deleted file.
    const file = await this.#files.open(path, "read");
    await syncFile(file).finally(() => file.close());
  }
}
