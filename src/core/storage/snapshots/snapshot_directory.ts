/**
 * The snapshots of a node as files of `DATA/snapshots`; see the contract in snapshot_store.ts, the
 * bytes and names in snapshot_format.ts.
 *
 * # What a crash leaves
 *
 * A snapshot is written or received beside, synced, renamed to its name, and the directory synced:
 * the rename is the commit point. A crash before it leaves a file that does not count: one that was
 * being written is removed at the next start, one that was being received is continued. A crash
 * after it may leave older snapshots, which the next one removes ({@linkcode removeOldSnapshots}).
 * So a file with the name of a complete snapshot that is not whole is never the trace of a crash:
 * it was damaged.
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
import {
  asStorageError,
  readSnapshotEnds,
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

/** What snapshots need of a file system: that of a runtime, or what stands for one. */
export interface SnapshotFiles extends
  Pick<
    FileSystem,
    | ("open" | "readDirectory" | "makeDirectory" | "rename" | "remove")
    | ("size" | "freeBytes" | "syncDirectory")
  > {
  /** Whether all that can be read is durable, whoever wrote it; on a disk it need not be. */
  readonly isDurable?: boolean;
  /** Frees what is held, behind everything else. */
  close?(): Promise<void>;
}

/** The world as snapshots see it. */
interface SnapshotRuntime {
  readonly clock: Clock;
  readonly files: SnapshotFiles;
}

export class SnapshotDirectory implements SnapshotStore {
  readonly #runtime: SnapshotRuntime;
  readonly #path: string;
  #latest: StoredSnapshot | null = null;
  #older: readonly StoredSnapshot[] = [];
  #receiver: SnapshotFileReceiver | null = null;
  /** What is written, or null. */
  #writing: Promise<unknown> | null = null;
  /** Receptions begin one after the other. */
  #receiving: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  private constructor(runtime: SnapshotRuntime, path: string) {
    this.#runtime = runtime;
    this.#path = path;
  }

  /**
   * Opens the snapshots in the data directory at `dataPath`, and looks at the ends of the newest
   * one; whether all of it is good, {@linkcode SnapshotDirectory.state} says.
   *
   * @throws {BadDataError} If the newest snapshot is damaged or of a newer version.
   * @throws {StorageError} If the files cannot be read or written.
   */
  static async open(runtime: SnapshotRuntime, dataPath: string): Promise<SnapshotDirectory> {
    const { files } = runtime;
    const path = `${dataPath}/snapshots`;
    const store = new SnapshotDirectory(runtime, path);
    try {
      // Whoever moved the data directory may have left out an empty one. Names that a killed
      // process changed need not be durable yet: they are made so before they are built upon.
      await files.makeDirectory(path);
      await files.syncDirectory(dataPath);
      await files.syncDirectory(path);
      const found = await findSnapshots(files, path);
      for (const name of found) if (name.state === "writing") await store.#remove(name);
      const newest = found.findLast(({ state }) => state === "snapshot");
      if (newest !== undefined) store.#latest = await store.#inspect(newest);
      for (const name of found.filter((one) => one.state === "snapshot" && one !== newest)) {
        // No start depends on one of these.
        const older = await store.#inspect(name).catch(() => null);
        if (older !== null) store.#older = [...store.#older, older];
      }
      return store;
    } catch (error) {
      throw asStorageError(`Cannot open the snapshots in "${path}"`, error);
    }
  }

  /** The newest complete one, or null. */
  get latest(): StoredSnapshot | null {
    return this.#latest;
  }

  /** The complete ones before it, ascending. */
  get older(): readonly StoredSnapshot[] {
    return this.#older;
  }

  /** Removes those; one that stays goes with the next snapshot. */
  async removeOlder(): Promise<void> {
    const older = this.#older;
    this.#older = [];
    for (const { meta } of older) {
      await this.#remove({ ...meta, state: "snapshot" }).catch(() => {});
    }
  }

  /** The room that the file system has for more. */
  freeBytes(): Promise<number | null> {
    return this.#runtime.files.freeBytes(this.#path).catch(() => null);
  }

  /** Writes a snapshot beside, and makes it the newest. */
  async write(
    meta: SnapshotMeta,
    chunks: StateChunks,
    kept: readonly StoredSnapshot[] = [],
  ): Promise<StoredSnapshot> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    assert(this.#writing === null, "a snapshot is being written");
    const written = this.#write(meta, chunks, kept);
    this.#writing = written;
    try {
      return await written;
    } catch (error) {
      chunks.return?.();
      throw asStorageError(`Cannot write the snapshot at index ${meta.lastIncludedIndex}`, error);
    } finally {
      this.#writing = null;
    }
  }

  /** Opens a snapshot for reading. */
  async openReader(snapshot: StoredSnapshot): Promise<SnapshotReader> {
    const file = await this.#openFile(snapshot);
    const { path } = file;
    return {
      snapshot,
      read: async (offset, bytesMax) => {
        assert(offset <= snapshot.totalBytes, () => `${offset} of ${snapshot.totalBytes} bytes`);
        const bytes = new Uint8Array(Math.min(bytesMax, snapshot.totalBytes - offset));
        try {
          const count = await file.read(bytes, offset);
          if (count === bytes.length) return bytes;
        } catch (error) {
          throw asStorageError(`Cannot read "${path}"`, error);
        }
        throw snapshotError(path, new SnapshotFault(offset, "the file is truncated"));
      },
      // An open file is there until it is closed, whatever becomes of its name.
      close: () => file.close(),
    };
  }

  /** The state that a snapshot carries. */
  async *state(snapshot: StoredSnapshot): AsyncGenerator<Uint8Array, void> {
    const file = await this.#openFile(snapshot);
    const reading = readSnapshotState(file, snapshot.totalBytes);
    const slice = new TimeSlice(this.#runtime.clock);
    try {
      for await (const chunk of reading) {
        yield chunk;
        // What the reader made of it counts too.
        if (slice.spend(chunk.length)) await slice.end();
      }
    } finally {
      await file.close();
    }
  }

  /** Begins or continues a reception. */
  receive(reception: Reception): Promise<SnapshotReceiver> {
    const begun = this.#receiving.then(() => this.#receive(reception));
    this.#receiving = begun.catch(() => {});
    return begun;
  }

  /** Ends what is under way. */
  async close(): Promise<void> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed already`);
    this.#isClosed = true;
    await this.#receiving;
    await this.#receiver?.close();
    await this.#writing?.catch(() => {});
    await this.#runtime.files.close?.();
  }

  async #write(
    meta: SnapshotMeta,
    chunks: StateChunks,
    kept: readonly StoredSnapshot[],
  ): Promise<StoredSnapshot> {
    const { files, clock } = this.#runtime;
    const name: SnapshotName = { ...meta, state: "writing" };
    const open = () => files.open(this.#pathOf(name), "create");
    const file = await open().catch(async (error) => {
      if (!(error instanceof FileError && error.code === "ENOENT")) throw error;
      // Somebody has removed the directory under the node: this snapshot may be all that is left.
      await files.makeDirectory(this.#path);
      return await open();
    });
    try {
      const isStopped = () => this.#isClosed;
      const totalBytes = await writeSnapshotFile({ file, clock, meta, chunks, isStopped })
        .finally(() => file.close());
      return await this.#publish(name, { meta, totalBytes }, kept);
    } catch (error) {
      // What stays is removed at the next start; the first error says more.
      await this.#remove(name).catch(() => {});
      throw error;
    }
  }

  async #receive(reception: Reception): Promise<SnapshotReceiver> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    const current = this.#receiver;
    const { snapshotId, lastIncludedIndex, totalBytes } = reception;
    const isSame = current !== null && !current.isOver && current.snapshotId === snapshotId &&
      current.lastIncludedIndex === lastIncludedIndex && current.totalBytes === totalBytes;
    if (isSame) {
      await this.#checkRoom(current);
      return current;
    }
    try {
      if (current !== null && !current.isOver) await current.abort();
      this.#receiver = null;
      const name: SnapshotName = { snapshotId, lastIncludedIndex, state: "receiving" };
      const wanted = snapshotName(name);
      for (const other of await findSnapshots(this.#runtime.files, this.#path)) {
        if (other.state === "receiving" && snapshotName(other) !== wanted) {
          await this.#remove(other);
        }
      }
      const file = await this.#runtime.files.open(this.#pathOf(name), "write");
      const receiver = new SnapshotFileReceiver({
        file,
        reception,
        isDurable: this.#runtime.files.isDurable ?? false,
        publish: (meta) => this.#publish(name, { meta, totalBytes }),
        remove: () => this.#remove(name),
      });
      this.#receiver = receiver;
      await receiver.resume();
      await this.#checkRoom(receiver);
      return receiver;
    } catch (error) {
      throw asStorageError(`Cannot receive a snapshot into "${this.#path}"`, error);
    }
  }

  /** Refuses what would fill the disk on its way: others need the room that there is. */
  async #checkRoom({ totalBytes, storedBytes }: SnapshotFileReceiver): Promise<void> {
    // They go when it is complete anyway.
    if (this.#older.length > 0) await this.removeOlder();
    const freeBytes = await this.freeBytes();
    const neededBytes = totalBytes - storedBytes;
    if (freeBytes === null || freeBytes >= neededBytes) return;
    throw new StorageError(
      `Cannot receive a snapshot into "${this.#path}": not enough disk space; it needs ` +
        `${neededBytes} more bytes, and ${freeBytes} are free`,
      { fix: ["free space on that disk, or enlarge it"] },
    );
  }

  /** Gives a complete and synced file its name, durably: the commit point. */
  async #publish(
    name: SnapshotName,
    snapshot: StoredSnapshot,
    wanted: readonly StoredSnapshot[] = [],
  ): Promise<StoredSnapshot> {
    const { files } = this.#runtime;
    const { lastIncludedIndex } = snapshot.meta;
    const published: SnapshotName = { ...name, state: "snapshot" };
    this.#checkNewest(lastIncludedIndex);
    await files.rename(this.#pathOf(name), this.#pathOf(published));
    await files.syncDirectory(this.#path);
    this.#checkNewest(lastIncludedIndex);
    this.#older = wanted.filter((one) => one === this.#latest || this.#older.includes(one));
    this.#latest = snapshot;
    const kept = this.#older.map(({ meta }): SnapshotName => ({ ...meta, state: "snapshot" }));
    try {
      await removeOldSnapshots(files, { path: this.#path, newest: published, kept });
    } catch (error) {
      // One that stays is no harm.
      if (!(error instanceof FileError)) throw error;
    }
    return snapshot;
  }

  #checkNewest(lastIncludedIndex: number): void {
    const newest = this.#latest?.meta.lastIncludedIndex ?? 0;
    if (lastIncludedIndex >= newest) return;
    throw new ProtocolError(`a newer snapshot, at index ${newest}, is already stored`);
  }

  async #remove(name: SnapshotName): Promise<void> {
    const path = this.#pathOf(name);
    if (await this.#runtime.files.size(path) !== null) await this.#runtime.files.remove(path);
  }

  #pathOf(name: SnapshotName): string {
    return `${this.#path}/${snapshotName(name)}`;
  }

  async #openFile(snapshot: StoredSnapshot): Promise<File> {
    assert(!this.#isClosed, () => `"${this.#path}" is closed`);
    const path = this.#pathOf({ ...snapshot.meta, state: "snapshot" });
    try {
      return await this.#runtime.files.open(path, "read");
    } catch (error) {
      throw asStorageError(`Cannot open "${path}"`, error);
    }
  }

  /** Reads the header and the trailer of a snapshot. */
  async #inspect(name: SnapshotName): Promise<StoredSnapshot> {
    const file = await this.#runtime.files.open(this.#pathOf(name), "read");
    try {
      return await readSnapshotEnds(file, name);
    } finally {
      await file.close();
    }
  }
}

/** Which snapshots have become old. */
interface Replacement {
  /** That of the directory `snapshots`. */
  readonly path: string;
  /** The one that replaces the others: complete, and durable under its name. */
  readonly newest: SnapshotName;
  /** Older ones that stay all the same; none unless given. */
  readonly kept?: readonly SnapshotName[];
  /** Whether the others are of a former cluster: nothing of that may stay, complete or not. */
  readonly isNewCluster?: boolean;
}

/**
 * Removes the snapshots that a newer one replaces, durably. Older ones disturb nobody: a start
 * takes the newest or fails, inspection checks all, and a repair falls back on them.
 *
 * @throws {FileError} If one stays.
 */
export async function removeOldSnapshots(
  files: SnapshotFiles,
  { path, newest, kept = [], isNewCluster = false }: Replacement,
): Promise<void> {
  const staying = [newest, ...kept].map(snapshotName);
  const others = (await findSnapshots(files, path))
    .filter((name) => !staying.includes(snapshotName(name)));
  const old = isNewCluster ? others : others.filter(({ state }) => state === "snapshot");
  for (const name of old) await files.remove(`${path}/${snapshotName(name)}`);
  await files.syncDirectory(path);
}

/** The files of snapshots, ascending by index. */
async function findSnapshots(files: SnapshotFiles, path: string): Promise<SnapshotName[]> {
  return (await files.readDirectory(path)).map(parseSnapshotName).filter((name) => name !== null);
}
