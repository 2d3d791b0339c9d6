/**
 * A backup destination in a directory. The directory is never created automatically, because a
 * missing directory may mean that a disk is not mounted.
 *
 * A file system call cannot be cancelled. Calls run one at a time. After a call times out, further
 * calls fail immediately until it returns. A hung mount therefore blocks only one I/O thread, and
 * the Raft log can still sync. Bun has only two such threads on a machine with two cores.
 *
 * @module
 */
import { formatDuration } from "../../../base/text/units.ts";
import { NotFoundError } from "../../../base/errors.ts";
import { BACKUP_FOLDER_TIMEOUT_MS } from "../../../base/limits.ts";
import { FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { type BackupKeys, NO_KEYS } from "../encryption/backup_keys.ts";
import {
  type ByteRange,
  type Destination,
  type DestinationIo,
  type StoredFile,
  throwIfAborted,
} from "./destination.ts";
import { type FileContent, inParts, oneAhead } from "../file_content.ts";
import { SavedFile } from "./saved_file.ts";
import { isFileMissing } from "../../../core/storage/storage_errors.ts";

/** Matches the suffix that saved_file.ts gives to a file while it is being written. */
const PARTIAL = /\.[0-9a-f]{8}\.partial$/;
const COMPLETE = /\.(?:snapshot|verified|restored|members|retired|cleared|encrypted)$/;
const PAGE_NAMES = 1_000;
/** Small writes are costly, because each one wakes a thread and sets a timer. */
const WRITE_BYTES = 1_048_576;

export class FolderDestination implements Destination {
  readonly name: string;
  readonly #runtime: Runtime;
  readonly #keys: BackupKeys;
  /** Resolves when the call that timed out finally returns. */
  #timedOutCall: Promise<void> | null = null;
  #callQueue: Promise<unknown> = Promise.resolve();

  constructor(runtime: Runtime, path: string, keys: BackupKeys = NO_KEYS) {
    this.#runtime = runtime;
    this.#keys = keys;
    this.name = path.replace(/(?<=.)\/+$/, "");
  }

  open(signal: AbortSignal): DestinationIo {
    const remove = (name: string): Promise<void> =>
      this.#callWithTimeout(signal, () => this.#runtime.files.remove(this.#pathOf(name))).catch(
        (error) => {
          if (!isFileMissing(error)) throw error;
        },
      );
    return {
      keys: this.#keys,
      list: (prefix, after = "") => this.#list(prefix, after, signal),
      listFolder: (folder) => this.#listPages(folder, signal),
      listUnfinished: async (prefix) =>
        (await this.#listFileNames(prefix, PARTIAL, signal))
          .map((name) => ({ name: name.replace(PARTIAL, ""), discard: () => remove(name) })),
      write: (name, content) => this.#write(name, content, signal),
      read: (name, range) => this.#callWithTimeout(signal, () => this.#read(name, range)),
      remove,
    };
  }

  #pathOf(name: string): string {
    return `${this.name}/${name}`;
  }

  /** Bun reads a directory whole, even with `opendir`. Only one page of its names is copied. */
  async *#listPages(folder: string, signal: AbortSignal): AsyncGenerator<string[], void> {
    const names = await this.#readFolder(folder, signal);
    for (let at = 0; at < names.length; at += PAGE_NAMES) {
      yield names.slice(at, at + PAGE_NAMES).map((name) => folder + name);
    }
  }

  async #listFileNames(prefix: string, suffix: RegExp, signal: AbortSignal): Promise<string[]> {
    const folder = prefix.slice(0, prefix.indexOf("/") + 1);
    const names = (await this.#readFolder(folder, signal)).filter((name) => suffix.test(name));
    return names.map((name) => folder + name).filter((name) => name.startsWith(prefix));
  }

  async #readFolder(folder: string, signal: AbortSignal): Promise<string[]> {
    try {
      return await this.#callWithTimeout(
        signal,
        () => this.#runtime.files.readDirectory(folder ? this.#pathOf(folder) : this.name),
      );
    } catch (cause) {
      if (!isFileMissing(cause)) throw cause;
      // The folder is absent only if the destination itself still exists.
      if (folder !== "") return await this.#readFolder("", signal).then(() => []);
      throw new NotFoundError(
        `Cannot use "${this.name}" for backups: the directory does not exist`,
        { fix: ["check that its disk is mounted, or create the directory with mkdir -p"], cause },
      );
    }
  }

  async #list(prefix: string, after: string, signal: AbortSignal): Promise<StoredFile[]> {
    const found: StoredFile[] = [];
    for (const name of await this.#listFileNames(prefix, COMPLETE, signal)) {
      if (name <= after) continue;
      const bytes = await this.#callWithTimeout(
        signal,
        () => this.#runtime.files.size(this.#pathOf(name)),
      );
      if (bytes !== null) found.push({ name, bytes });
    }
    return found;
  }

  async #write(name: string, content: FileContent, signal: AbortSignal): Promise<void> {
    // The service user must be able to restore a backup that root has written.
    const options = { path: this.#pathOf(name), overwrite: true, isForDirectoryOwner: true };
    let file: SavedFile | undefined;
    try {
      await this.#callWithTimeout(signal, async () => {
        if (name.includes("/")) {
          // Fail if the destination is missing, because `makeDirectory` would create it.
          await this.#runtime.files.syncDirectory(this.name);
          await this.#runtime.files.makeDirectory(this.#pathOf(name.split("/")[0]!));
        }
        file = await SavedFile.create(this.#runtime, options);
      });
      // One buffer is filled while the other is written.
      for await (const part of oneAhead(inParts(content, WRITE_BYTES, 2))) {
        await this.#callWithTimeout(signal, () => file!.write(part));
      }
      await this.#callWithTimeout(signal, () => file!.finish());
    } catch (error) {
      // If the partial file cannot be removed now, the cleanup after a later backup removes it.
      const discard = (): Promise<void> =>
        this.#callWithTimeout(null, async () => await file?.discard()).catch(() => {});
      if (this.#timedOutCall === null) await discard();
      else void this.#timedOutCall.then(discard);
      throw error;
    }
  }

  async #read(name: string, { offset, bytes }: ByteRange): Promise<Uint8Array> {
    const file = await this.#runtime.files.open(this.#pathOf(name), "read");
    try {
      // Evict the range from the page cache, so that verification reads the data from disk.
      file.forget(offset, bytes);
      const target = new Uint8Array(bytes);
      const count = await file.read(target, offset);
      // No later read uses the cached pages, so leave the cache to the node's own data.
      file.forget(offset, bytes);
      return target.subarray(0, count);
    } finally {
      await file.close();
    }
  }

  #callWithTimeout<T>(signal: AbortSignal | null, call: () => Promise<T>): Promise<T> {
    const result = this.#callQueue.then(() => this.#callNow(signal, call));
    this.#callQueue = result.catch(() => {});
    return result;
  }

  async #callNow<T>(signal: AbortSignal | null, call: () => Promise<T>): Promise<T> {
    if (signal !== null) throwIfAborted(signal);
    if (this.#timedOutCall !== null) throw this.#timeoutError();
    const { clock } = this.#runtime;
    const called = call();
    return await new Promise((resolve, reject) => {
      const timer = clock.setTimer(() => {
        const returned = (): void => void (this.#timedOutCall = null);
        this.#timedOutCall = called.then(returned, returned);
        reject(this.#timeoutError());
      }, BACKUP_FOLDER_TIMEOUT_MS);
      called.then(resolve, reject).finally(() => clock.clearTimer(timer));
    });
  }

  #timeoutError(): FileError {
    const waited = formatDuration(BACKUP_FOLDER_TIMEOUT_MS);
    return new FileError(
      "ETIMEDOUT",
      this.name,
      `The backup directory "${this.name}" did not respond within ${waited}`,
      { fix: ["check its disk, or the file server that it is mounted from"] },
    );
  }
}
