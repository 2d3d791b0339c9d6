/**
 * The interface for storing snapshots.
 *
 * # Contract
 *
 * A snapshot covers the log from its start up to one entry, and is immutable. Only complete
 * snapshots are visible, even after a crash. Older snapshots are removed once the newest is
 * durable, unless the caller retains them (older_snapshots.ts).
 *
 * A store belongs to one node. At most one snapshot is being written, and at most one is being
 * received, at any time.
 *
 * A method rejects with a StorageError if the disk fails or is full. Unlike a failure of the log,
 * this affects only that call. The partial file is removed, and a retry creates a new file.
 *
 * @module
 */
import type { Index, SnapshotId } from "../../../base/types.ts";
import type { SnapshotMeta } from "./snapshot_format.ts";

/** A complete, durable snapshot. */
export interface StoredSnapshot {
  readonly meta: SnapshotMeta;
  /** The size of the whole file. */
  readonly totalBytes: number;
}

/** Reads the raw bytes of a snapshot file, to send them to a follower. */
export interface SnapshotReader {
  readonly snapshot: StoredSnapshot;
  /**
   * Returns `bytesMax` bytes starting at `offset`, or fewer at the end of the file. The caller owns
   * the returned buffer. Reads may be concurrent.
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** The open readers of a store. They can keep replaced snapshots on the disk (open_readers.ts). */
export interface SnapshotReaders {
  /** The disk space that closing the readers of replaced snapshots would free. */
  readonly replacedBytes: number;
  /** True if a reader of any snapshot has read recently. */
  readonly isAdvancing: boolean;
  /** Closes the readers of replaced snapshots, unless `bytes` and a margin are free. */
  makeSpace(bytes: number): Promise<void>;
  /** Closes the readers of replaced snapshots. Never rejects, because the files were only read. */
  closeReplaced(): Promise<void>;
}

/** Identifies a snapshot that another node is sending. */
export interface Reception {
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  readonly totalBytes: number;
  /** True if the receiver is a witness, which accepts only snapshots without state ("bases"). */
  readonly isBase?: boolean;
}

export interface SnapshotReceiver extends Reception {
  /** The offset at which the transfer continues. */
  readonly storedBytes: number;
  /**
   * Appends bytes at `offset`, which must equal `storedBytes`. The bytes are verified and written
   * synchronously. The promise resolves when the receiver is ready for more. After a rejection, the
   * received data is deleted and the receiver cannot be used.
   *
   * @throws {ProtocolError} If the bytes are corrupt or belong to another snapshot.
   */
  append(offset: number, bytes: Uint8Array): Promise<void>;
  /**
   * Completes the transfer. When this resolves, the snapshot is verified, durable, and the newest
   * in the store.
   *
   * @throws {ProtocolError} If bytes are missing, or a newer snapshot was stored in the meantime.
   */
  finish(): Promise<StoredSnapshot>;
  /** Stops the transfer and deletes the received data. */
  abort(): Promise<void>;
}

/** The serialized state of the state machine, as a sequence of chunks. */
export interface StateChunks extends Iterator<Uint8Array, void> {
  /** The consumer may call this after it has finished with a chunk, so the memory can be reused. */
  giveBack?(chunk: Uint8Array): void;
  /** True if the node serves no requests until the snapshot is written, so sleeping is useless. */
  readonly isUrgent?: boolean;
}

export interface SnapshotStore {
  /** The newest complete snapshot, or null if there is none. */
  readonly latest: StoredSnapshot | null;

  /** The retained snapshots before `latest`, oldest first. */
  readonly older?: readonly StoredSnapshot[];

  readonly readers?: SnapshotReaders;

  /** Removes the snapshots in `older` to free disk space. Ignores failures. */
  removeOlder?(): Promise<void>;

  /** Removes a partly received snapshot to free disk space. Ignores failures. */
  removeReception?(): Promise<void>;

  /** Returns the free space in bytes, or null if the file system does not report it. */
  freeBytes(): Promise<number | null>;

  /**
   * Writes a snapshot, and yields to the event loop every few milliseconds.
   *
   * When this resolves, the snapshot is durable, and older snapshots are removed unless they are in
   * `kept`. The iterator is either exhausted or closed with `return()`. If the iterator throws,
   * this rejects with the same error.
   */
  write(
    meta: SnapshotMeta,
    chunks: StateChunks,
    kept?: readonly StoredSnapshot[],
  ): Promise<StoredSnapshot>;

  /** The reader keeps working after a newer snapshot replaces this one, until space runs out. */
  openReader(snapshot: StoredSnapshot): Promise<SnapshotReader>;

  /**
   * Yields the state machine data of a snapshot, verifying each chunk first. The snapshot is known
   * to be complete only after the caller has iterated to the end.
   *
   * @throws {BadDataError} If the file is damaged.
   */
  state(snapshot: StoredSnapshot): AsyncIterable<Uint8Array>;

  /**
   * Starts receiving a snapshot, or resumes after a lost connection or a restart. Deletes the
   * partial data of any other snapshot.
   *
   * @throws {StorageError} If the remaining bytes do not fit on the disk.
   */
  receive(reception: Reception): Promise<SnapshotReceiver>;

  /** Stops running operations. Keeps a partly received snapshot, so its transfer can resume. */
  close(): Promise<void>;
}
