/**
 * Verifies that the temporary files of a database import have reached the disk. After a failed
 * write-back, reads return the new bytes at first, and older bytes later. A page could therefore
 * change between the integrity check and the upload.
 *
 * @module
 */
import { type File, FileError, type FileSystem } from "../../../../base/runtime/runtime.ts";

const SYNC_FIX = ["set TMPDIR to a directory on a healthy disk with free space, and try again"];

/** Syncs a temporary file. Rejects with a `FileError` that says how to continue. */
export async function syncCopy(file: File): Promise<void> {
  const cause = await new Promise<Error | null>((resolve) => file.sync(resolve));
  if (cause === null) return;
  if (!(cause instanceof FileError)) throw cause;
  const message = `Nothing was imported, because a temporary copy may be damaged: ${cause.message}`;
  throw new FileError(cause.code, cause.path, message, { cause, fix: SYNC_FIX });
}

/**
 * Keeps a descriptor of each copy open from before its first write. A descriptor that is opened
 * later misses an error that another one, such as SQLite's, has already seen.
 */
export class ImportCopies {
  readonly #files: FileSystem;
  readonly #open: File[] = [];
  #syncing: Promise<unknown> = Promise.resolve();

  constructor(files: FileSystem) {
    this.#files = files;
  }

  /** Creates an empty file, which stays open until `close`. */
  async create(path: string): Promise<File> {
    const file = await this.#files.open(path, "create");
    this.#open.push(file);
    return file;
  }

  /**
   * Syncs all copies, because the final one was made from the others. Call this once, after the
   * last write. The caller may await the result later, or never.
   */
  sync(): Promise<void> {
    const synced = this.#syncEach();
    this.#syncing = synced.catch(() => {});
    return synced;
  }

  async close(): Promise<void> {
    await this.#syncing;
    // A failure to close must not hide the outcome of the import.
    await Promise.allSettled(this.#open.map((file) => file.close()));
  }

  async #syncEach(): Promise<void> {
    for (const file of this.#open) await syncCopy(file);
  }
}
