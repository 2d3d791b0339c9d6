/**
 * Writes a file atomically: the data goes to a temporary file in the same directory, which is
 * fsynced and then renamed.
 *
 * @module
 */
import { RefusedError } from "../../../base/errors.ts";
import { SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../../base/limits.ts";
import { parentDirectory } from "../../../base/runtime/file_path.ts";
import { type File, FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { syncFile } from "../../../core/storage/sync_file.ts";

export interface SavedFileOptions {
  readonly path: string;
  readonly overwrite: boolean;
  /** True if a file that root writes should belong to the owner of its directory. */
  readonly isForDirectoryOwner?: boolean;
}

/** The file appears under its final name only after `finish()`. */
export class SavedFile {
  readonly #runtime: Runtime;
  readonly #options: SavedFileOptions;
  readonly #temporaryPath: string;
  readonly #file: File;
  #writtenBytes = 0;
  #syncedBytes = 0;
  #isClosed = false;

  private constructor(runtime: Runtime, options: SavedFileOptions, temporary: string, file: File) {
    this.#runtime = runtime;
    this.#options = options;
    this.#temporaryPath = temporary;
    this.#file = file;
  }

  /**
   * @throws {RefusedError} If the target is a directory, or exists and may not be overwritten.
   * @throws {FileError} If the temporary file cannot be created.
   */
  static async create(runtime: Runtime, options: SavedFileOptions): Promise<SavedFile> {
    const { path, isForDirectoryOwner = false } = options;
    await checkFree(runtime, options);
    const random = runtime.random.uint32().toString(16).padStart(8, "0");
    const temporary = `${path}.${random}.partial`;
    // By default the current user owns the file, because the owner of the directory may not be
    // allowed to read the cluster's data.
    const file = await runtime.files.open(temporary, "create", {
      staysOwn: !isForDirectoryOwner,
      isForGroup: isForDirectoryOwner,
    });
    return new SavedFile(runtime, options, temporary, file);
  }

  async write(bytes: Uint8Array): Promise<void> {
    if (this.#file.writeAside === undefined) this.#file.write([bytes], this.#writtenBytes);
    else await this.#file.writeAside(bytes, this.#writtenBytes);
    this.#writtenBytes += bytes.length;
    if (this.#writtenBytes - this.#syncedBytes < SNAPSHOT_UNSYNCED_BYTES_MAX) return;
    await syncFile(this.#file);
    // A large file would otherwise push the node's own data out of the page cache.
    this.#file.forget(this.#syncedBytes, this.#writtenBytes - this.#syncedBytes);
    this.#syncedBytes = this.#writtenBytes;
  }

  /** The file is durable under its final name when the promise resolves. */
  async finish(): Promise<void> {
    const { files } = this.#runtime;
    const { path } = this.#options;
    await syncFile(this.#file);
    await this.#close();
    await checkFree(this.#runtime, this.#options);
    await files.rename(this.#temporaryPath, path);
    await files.syncDirectory(parentDirectory(path));
  }

  async discard(): Promise<void> {
    await this.#close();
    const { files } = this.#runtime;
    if (await files.size(this.#temporaryPath) !== null) await files.remove(this.#temporaryPath);
  }

  async #close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await this.#file.close();
  }
}

/**
 * Checks that a file may be saved at the path.
 *
 * @throws {RefusedError} If the path is a directory, or exists and may not be overwritten.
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
