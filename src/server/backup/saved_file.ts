/**
 * A file that is saved atomically, as a whole or not at all: written beside, synced, and renamed at
 * the end.
 *
 * @module
 */
import { RefusedError } from "../../base/errors.ts";
import { SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../base/limits.ts";
import { parentDirectory } from "../../base/runtime/file_path.ts";
import { type File, FileError, type Runtime } from "../../base/runtime/runtime.ts";
import { syncFile } from "../../core/storage/sync_file.ts";

/** Where the file is to be, and whether another may be there. */
export interface SavedFileOptions {
  readonly path: string;
  readonly overwrite: boolean;
  /** True if a file that root writes belongs to the owner of its directory. False by default. */
  readonly isForDirectoryOwner?: boolean;
}

/** A file in the making. */
export class SavedFile {
  readonly #runtime: Runtime;
  readonly #options: SavedFileOptions;
  readonly #temporary: string;
  readonly #file: File;
  #bytes = 0;
  #syncedBytes = 0;
  #isClosed = false;

  private constructor(
    runtime: Runtime,
    options: SavedFileOptions,
    temporary: string,
    file: File,
  ) {
    this.#runtime = runtime;
    this.#options = options;
    this.#temporary = temporary;
    this.#file = file;
  }

  /**
   * Begins a file.
   *
   * @throws {RefusedError} If there is one, and it may not be overwritten.
   * @throws {FileError} If it cannot be written there.
   */
  static async create(runtime: Runtime, options: SavedFileOptions): Promise<SavedFile> {
    const { path, isForDirectoryOwner = false } = options;
    await checkFree(runtime, options);
    const random = runtime.random.uint32().toString(16).padStart(8, "0");
    const temporary = `${path}.${random}.partial`;
    // It holds the data of the cluster, which whoever owns that directory may have no right to.
    const file = await runtime.files.open(temporary, "create", {
      staysOwn: !isForDirectoryOwner,
      isForGroup: isForDirectoryOwner,
    });
    return new SavedFile(runtime, options, temporary, file);
  }

  /** Appends bytes. */
  async write(bytes: Uint8Array): Promise<void> {
    if (this.#file.writeAside === undefined) this.#file.write([bytes], this.#bytes);
    else await this.#file.writeAside(bytes, this.#bytes);
    this.#bytes += bytes.length;
    if (this.#bytes - this.#syncedBytes < SNAPSHOT_UNSYNCED_BYTES_MAX) return;
    await syncFile(this.#file);
    this.#syncedBytes = this.#bytes;
  }

  /** Gives the file its name; when it resolves it is durable. */
  async finish(): Promise<void> {
    const { files } = this.#runtime;
    const { path } = this.#options;
    await syncFile(this.#file);
    await this.#close();
    await checkFree(this.#runtime, this.#options);
    await files.rename(this.#temporary, path);
    await files.syncDirectory(parentDirectory(path));
  }

  /** Leaves nothing behind, where it was not finished. */
  async discard(): Promise<void> {
    await this.#close();
    const { files } = this.#runtime;
    if (await files.size(this.#temporary) !== null) await files.remove(this.#temporary);
  }

  async #close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#file.close();
  }
}

/**
 * Looks whether a file may be written there.
 *
 * @throws {RefusedError} If there is one, and it may not be overwritten.
 */
export async function checkFree(
  runtime: Runtime,
  { path, overwrite }: SavedFileOptions,
): Promise<void> {
  if (path.endsWith("/") || await isDirectory(runtime, path)) {
    throw new RefusedError(`"${path}" is a directory: nothing was written`, [], {
      fix: ["add a file name to the path"],
    });
  }
  if (overwrite || await sizeOf(runtime, path) === null) return;
  throw new RefusedError(`"${path}" already exists: nothing was written`, [], {
    fix: ["choose another file name, or add --overwrite to replace the file"],
  });
}

/** Whether there is a directory that can be read. */
export function isDirectory({ files }: Runtime, path: string): Promise<boolean> {
  return files.readDirectory(path).then(() => true, () => false);
}

async function sizeOf(runtime: Runtime, path: string): Promise<number | null> {
  try {
    return await runtime.files.size(path);
  } catch (error) {
    if (error instanceof FileError && error.code === "ENOTDIR") return null;
    throw error;
  }
}
