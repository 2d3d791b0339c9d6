/**
 * Stores a node's snapshots as files in `DATA/snapshots`. The contract is in snapshot_store.ts, and
 * the file format is in snapshot_format.ts.
 *
 * # Crash safety
 *
 * A snapshot is written or received under a temporary name, and synced. It is then renamed to its
 * final name, and the directory is synced. The rename is the commit point, so an incomplete file
 * under a final name indicates corruption.
 *
 * After a crash, the next start removes a partly written file, but keeps a partly received file so
 * that the transfer can resume. Leftover older snapshots are removed when the next snapshot is
 * stored.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { ProtocolError, StorageError } from "../../../base/errors.ts";
import {
  type Clock,
  type File,
  FileError,
  type FileSystem,
} from "../../../base/runtime/runtime.ts";
import { isFileMissing } from "../storage_errors.ts";
import { openInFolder } from "../sync_file.ts";
import { OpenReaders } from "./open_readers.ts";
import {
  asStorageError,
  readSnapshotInfo,
  readSnapshotState,
  snapshotError,
} from "./snapshot_file.ts";
import {
  parseSnapshotName,
  SnapshotFault,
  type SnapshotMeta,
  type SnapshotName,
  snapshotName,
} from "./snapshot_format.ts";
import { SnapshotFileReceiver } from "./snapshot_receiver.ts";
import type {
  Reception,
  SnapshotReader,
  SnapshotReceiver,
  SnapshotStore,
  StateChunks,
  StoredSnapshot,
} from "./snapshot_store.ts";
import { TimeSlice, writeSnapshotFile } from "./snapshot_writer.ts";

/** Implemented by the runtime's file system and by object_files.ts. */
export interface SnapshotFiles extends
  Pick<
    FileSystem,
    | ("open" | "readDirectory" | "makeDirectory" | "rename" | "remove")
    | ("size" | "freeBytes" | "syncDirectory")
  > {
  /** True if all readable data is durable. On a disk it may exist only in the page cache. */
  readonly isDurable?: boolean;
  /** Releases resources after all other operations have finished. */
  close?(): Promise<void>;
}

interface SnapshotRuntime {
  readonly clock: Clock;
  readonly files: SnapshotFiles;
}

export class SnapshotDirectory implements SnapshotStore {
  readonly readers: OpenReaders;
  readonly #runtime: SnapshotRuntime;
  readonly #path: string;
  #latestSnapshot: StoredSnapshot | null = null;
  #olderSnapshots: readonly StoredSnapshot[] = [];
  #receiver: SnapshotFileReceiver | null = null;
  #writeInProgress: Promise<unknown> | null = null;
  /** Serializes calls to `receive`. */
  #receiveQueue: Promise<unknown> = Promise.resolve();
  #publishQueue: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  private constructor(runtime: SnapshotRuntime, path: string) {
    this.#runtime = runtime;
    this.#path = path;
    this.readers = new OpenReaders(runtime.clock, this);
  }

  /**
   * Opens the snapshots in the data directory at `dataPath`. Checks only the header and the trailer
   * of the newest snapshot. {@linkcode SnapshotDirectory.state} verifies the rest.
   *
   * @throws {BadDataError} If the newest snapshot is damaged or has a newer format.
   * @throws {StorageError} If the files cannot be read or written.
   */
  static async open(runtime: SnapshotRuntime, dataPath: string): Promise<SnapshotDirectory> {
    const { files } = runtime;
    const path = `${dataPath}/snapshots`;
    const store = new SnapshotDirectory(runtime, path);
    try {
      // The folder may be missing if it was empty when the data directory was moved. Also sync the
      // directories, because renames by a killed process may not be durable yet.
      await files.makeDirectory(path);
      await files.syncDirectory(dataPath);
      await files.syncDirectory(path);
      const found = await findSnapshots(files, path);
      for (const name of found) if (name.state === "writing") await store.#remove(name);
      const newest = found.findLast(({ state }) => state === "snapshot");
      if (newest !== undefined) store.#latestSnapshot = await store.#readHeaderAndTrailer(newest);
      for (const name of found.filter((one) => one.state === "snapshot" && one !== newest)) {
        // Ignore errors, because startup does not need the older snapshots.
        const older = await store.#readHeaderAndTrailer(name).catch(() => null);
        if (older !== null) store.#olderSnapshots = [...store.#olderSnapshots, older];
      }
      return store;
    } catch (error) {
      throw asStorageError(`Cannot open the snapshots in "${path}"`, error);
    }
  }

  get latest(): StoredSnapshot | null {
    return this.#latestSnapshot;
  }

  get older(): readonly StoredSnapshot[] {
    return this.#olderSnapshots;
  }

  /** Ignores errors, because storing the next snapshot removes any leftovers. */
  async removeOlder(): Promise<void> {
    const older = this.#olderSnapshots;
    this.#olderSnapshots = [];
    this.readers.watchSpace();
    for (const { meta } of older) {
      await this.#remove({ ...meta, state: "snapshot" }).catch(() => {});
    }
  }

  async removeReception(): Promise<void> {
    const removed = this.#receiveQueue.then(() => this.#removeReception()).catch(() => {});
    this.#receiveQueue = removed;
    await removed;
  }

  freeBytes(): Promise<number | null> {
    return this.#runtime.files.freeBytes(this.#path).catch(() => null);
  }

  async write(
    meta: SnapshotMeta,
    chunks: StateChunks,
    kept: readonly StoredSnapshot[] = [],
  ): Promise<StoredSnapshot> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    assert(this.#writeInProgress === null, "another snapshot is being written");
    const written = this.#write(meta, chunks, kept);
    this.#writeInProgress = written;
    try {
      return await written;
    } catch (error) {
      chunks.return?.();
      throw asStorageError(`Cannot write the snapshot at index ${meta.lastIncludedIndex}`, error);
    } finally {
      this.#writeInProgress = null;
    }
  }

  async openReader(snapshot: StoredSnapshot): Promise<SnapshotReader> {
    const file = await this.#openFile(snapshot);
    const { path } = file;
    return this.readers.add({
      snapshot,
      read: async (offset, bytesMax) => {
        assert(
          offset <= snapshot.totalBytes,
          () => `offset ${offset} is outside a snapshot of ${snapshot.totalBytes} bytes`,
        );
        const bytes = new Uint8Array(Math.min(bytesMax, snapshot.totalBytes - offset));
        try {
          const count = await file.read(bytes, offset);
          if (count === bytes.length) return bytes;
        } catch (error) {
          throw asStorageError(`Cannot read "${path}"`, error);
        }
        throw snapshotError(path, new SnapshotFault(offset, "the file is truncated"));
      },
      // The file stays readable until it is closed, even if a newer snapshot deletes it.
      close: () => file.close(),
    });
  }

  async *state(snapshot: StoredSnapshot): AsyncGenerator<Uint8Array, void> {
    const file = await this.#openFile(snapshot);
    const reading = readSnapshotState(file, snapshot.totalBytes);
    const slice = new TimeSlice(this.#runtime.clock);
    try {
      for await (const chunk of reading) {
        yield chunk;
        // The time that the consumer spent on the chunk also counts towards the time slice.
        if (slice.recordWork(chunk.length)) await slice.yieldNow();
      }
    } finally {
      await file.close();
    }
  }

  receive(reception: Reception): Promise<SnapshotReceiver> {
    const begun = this.#receiveQueue.then(() => this.#openReceiver(reception));
    this.#receiveQueue = begun.catch(() => {});
    return begun;
  }

  async close(): Promise<void> {
    assert(!this.#isClosed, () => `"${this.#path}" is already closed`);
    this.#isClosed = true;
    await this.#receiveQueue;
    await this.#receiver?.close();
    await this.#writeInProgress?.catch(() => {});
    this.readers.stop();
    await this.#runtime.files.close?.();
  }

  async #write(
    meta: SnapshotMeta,
    chunks: StateChunks,
    kept: readonly StoredSnapshot[],
  ): Promise<StoredSnapshot> {
    const { files, clock } = this.#runtime;
    const name: SnapshotName = { ...meta, state: "writing" };
    // If the folder was deleted while the node was running, this may be the only copy of the state.
    const file = await openInFolder(files, this.#snapshotPath(name), "create");
    try {
      const isStopped = () => this.#isClosed;
      const totalBytes = await writeSnapshotFile({ file, clock, meta, chunks, isStopped })
        .finally(() => file.close());
      return await this.#publishSnapshot(name, { meta, totalBytes }, kept);
    } catch (error) {
      // Report the original error. If the removal fails, the next start removes the file.
      await this.#remove(name).catch(() => {});
      throw error;
    }
  }

  async #openReceiver(reception: Reception): Promise<SnapshotReceiver> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    const current = this.#receiver;
    const { snapshotId, lastIncludedIndex, totalBytes } = reception;
    const isSame = current !== null && !current.hasEnded && current.snapshotId === snapshotId &&
      current.lastIncludedIndex === lastIncludedIndex && current.totalBytes === totalBytes;
    if (isSame) {
      await this.#checkSpace(current);
      return current;
    }
    try {
      if (current !== null && !current.hasEnded) await current.abort();
      this.#receiver = null;
      const name: SnapshotName = { snapshotId, lastIncludedIndex, state: "receiving" };
      const wanted = snapshotName(name);
      for (const other of await findSnapshots(this.#runtime.files, this.#path)) {
        if (other.state === "receiving" && snapshotName(other) !== wanted) {
          await this.#remove(other);
        }
      }
      const file = await openInFolder(this.#runtime.files, this.#snapshotPath(name), "write");
      const receiver = new SnapshotFileReceiver({
        file,
        reception,
        isDurable: this.#runtime.files.isDurable ?? false,
        publish: (meta) => this.#publishSnapshot(name, { meta, totalBytes }),
        remove: () => this.#remove(name),
      });
      this.#receiver = receiver;
      await receiver.resume();
      await this.#checkSpace(receiver);
      return receiver;
    } catch (error) {
      throw asStorageError(`Cannot receive a snapshot into "${this.#path}"`, error);
    }
  }

  async #removeReception(): Promise<void> {
    if (this.#isClosed) return;
    await this.#receiver?.close();
    for (const name of await findSnapshots(this.#runtime.files, this.#path)) {
      if (name.state === "receiving") await this.#remove(name);
    }
  }

  /** Fails early if the snapshot does not fit, to keep the free space for other writes. */
  async #checkSpace({ totalBytes, storedBytes }: SnapshotFileReceiver): Promise<void> {
    // The older snapshots would be removed after the transfer anyway.
    if (this.#olderSnapshots.length > 0) await this.removeOlder();
    const neededBytes = totalBytes - storedBytes;
    await this.readers.makeSpace(neededBytes);
    const freeBytes = await this.freeBytes();
    if (freeBytes === null || freeBytes >= neededBytes) return;
    throw new StorageError(
      `Cannot receive a snapshot into "${this.#path}": not enough disk space; it needs ` +
        `${neededBytes} more bytes, and ${freeBytes} are free`,
      { fix: ["free space on that disk, or enlarge it"] },
    );
  }

  /**
   * Publishes one snapshot at a time. A written and a received snapshot can finish together, and
   * each would otherwise remove the other as an old one.
   */
  #publishSnapshot(
    name: SnapshotName,
    snapshot: StoredSnapshot,
    wanted: readonly StoredSnapshot[] = [],
  ): Promise<StoredSnapshot> {
    const published = this.#publishQueue.then(() => this.#replaceLatest(name, snapshot, wanted));
    this.#publishQueue = published.catch(() => {});
    return published;
  }

  /** Durably renames a complete, synced file to its final name. This is the commit point. */
  async #replaceLatest(
    name: SnapshotName,
    snapshot: StoredSnapshot,
    wanted: readonly StoredSnapshot[],
  ): Promise<StoredSnapshot> {
    const { files } = this.#runtime;
    const { lastIncludedIndex } = snapshot.meta;
    const published: SnapshotName = { ...name, state: "snapshot" };
    this.#throwIfNewerStored(lastIncludedIndex);
    await files.rename(this.#snapshotPath(name), this.#snapshotPath(published));
    await files.syncDirectory(this.#path);
    this.#throwIfNewerStored(lastIncludedIndex);
    this.#olderSnapshots = wanted.filter((one) =>
      one === this.#latestSnapshot || this.#olderSnapshots.includes(one)
    );
    this.#latestSnapshot = snapshot;
    this.readers.watchSpace();
    const kept = this.#olderSnapshots.map(({ meta }): SnapshotName => ({
      ...meta,
      state: "snapshot",
    }));
    try {
      await removeOldSnapshots(files, { path: this.#path, newest: published, kept });
    } catch (error) {
      // An old snapshot that cannot be removed is harmless.
      if (!(error instanceof FileError)) throw error;
    }
    return snapshot;
  }

  #throwIfNewerStored(lastIncludedIndex: number): void {
    const newest = this.#latestSnapshot?.meta.lastIncludedIndex ?? 0;
    if (lastIncludedIndex >= newest) return;
    throw new ProtocolError(`a newer snapshot, at index ${newest}, is already stored`);
  }

  async #remove(name: SnapshotName): Promise<void> {
    const path = this.#snapshotPath(name);
    if (await this.#runtime.files.size(path) !== null) await this.#runtime.files.remove(path);
  }

  #snapshotPath(name: SnapshotName): string {
    return `${this.#path}/${snapshotName(name)}`;
  }

  async #openFile(snapshot: StoredSnapshot): Promise<File> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    const path = this.#snapshotPath({ ...snapshot.meta, state: "snapshot" });
    try {
      return await this.#runtime.files.open(path, "read");
    } catch (error) {
      throw asStorageError(`Cannot open "${path}"`, error);
    }
  }

  async #readHeaderAndTrailer(name: SnapshotName): Promise<StoredSnapshot> {
    const file = await this.#runtime.files.open(this.#snapshotPath(name), "read");
    try {
      return await readSnapshotInfo(file, name);
    } finally {
      await file.close();
    }
  }
}

interface SnapshotReplacement {
  /** The path of the `snapshots` directory. */
  readonly path: string;
  /** The snapshot that replaces the others. It must already be durable under its final name. */
  readonly newest: SnapshotName;
  /** Older snapshots to retain. */
  readonly kept?: readonly SnapshotName[];
  /** True if the other files belong to a former cluster. Incomplete files are then removed too. */
  readonly isNewCluster?: boolean;
}

/**
 * Durably removes the snapshots that `newest` replaces. Leftover older snapshots are harmless:
 * startup uses only the newest snapshot, inspection verifies all of them, and a repair can fall
 * back on an older one.
 *
 * @throws {FileError} If a file cannot be removed.
 */
export async function removeOldSnapshots(
  files: SnapshotFiles,
  { path, newest, kept = [], isNewCluster = false }: SnapshotReplacement,
): Promise<void> {
  const retained = [newest, ...kept].map(snapshotName);
  const others = (await findSnapshots(files, path))
    .filter((name) => !retained.includes(snapshotName(name)));
  const old = isNewCluster ? others : others.filter(({ state }) => state === "snapshot");
  for (const name of old) await files.remove(`${path}/${snapshotName(name)}`);
  await files.syncDirectory(path);
}

/** Lists the snapshot files, including incomplete ones, in ascending order of index. */
async function findSnapshots(files: SnapshotFiles, path: string): Promise<SnapshotName[]> {
  const names = await files.readDirectory(path).catch((error) => {
    // The folder may have been deleted while the node was running.
    if (isFileMissing(error)) return [];
    throw error;
  });
  return names.map(parseSnapshotName).filter((name) => name !== null);
}
