/**
 * The interface for storing snapshots. A snapshot saves the state machine's state, so that the node
 * can discard old log entries.
 *
 * # Contract
 *
 * A snapshot covers the log from its start up to one entry, and is immutable. Only complete
 * snapshots are visible. A partly written or partly received snapshot is never used, even after a
 * crash.
 *
 * The newest snapshot is kept. Older snapshots are removed once the newest is durable
 * (snapshot_directory.ts), unless the caller retains them (older_snapshots.ts).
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
  /** The size of the whole file, which is also the number of bytes sent to a follower. */
  readonly totalBytes: number;
}

/** Reads the raw bytes of a snapshot file, to send them to a follower. */
export interface SnapshotReader {
  /** The metadata and size of the snapshot being read. */
  readonly snapshot: StoredSnapshot;
  /**
   * Returns `bytesMax` bytes starting at `offset`, or fewer at the end of the file. The caller owns
   * the returned buffer. Reads may be concurrent.
   */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  /** Closes the file. `read` must not be called afterwards. */
  close(): Promise<void>;
}

/** Identifies a snapshot that another node is sending. */
export interface Reception {
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  readonly totalBytes: number;
  /**
   * True if the receiver is a witness, which accepts only snapshots without state ("bases").
   * Default: false.
   */
  readonly isBase?: boolean;
}

/** Stores the bytes of a snapshot file that another node sends. */
export interface SnapshotReceiver extends Reception {
  /** The number of bytes stored so far, which is the offset at which the transfer continues. */
  readonly storedBytes: number;
  /**
   * Appends bytes at `offset`, which must equal {@linkcode SnapshotReceiver.storedBytes}. The bytes
   * are verified and written synchronously. The promise resolves when the receiver is ready for
   * more. After a rejection, the received data is deleted and the receiver cannot be used.
   *
   * @throws {ProtocolError} If the bytes are corrupt or belong to another snapshot.
   * @throws {StorageError} If the bytes cannot be written, for example because the disk is full.
   */
  append(offset: number, bytes: Uint8Array): Promise<void>;
  /**
   * Completes the transfer after all bytes have been appended. When this resolves, the snapshot is
   * fully verified, durable, and the newest snapshot in the store.
   *
   * @throws {ProtocolError} If bytes are missing, or a newer snapshot was stored in the meantime.
   * @throws {StorageError} If the snapshot cannot be made durable.
   */
  finish(): Promise<StoredSnapshot>;
  /** Stops the transfer and deletes the received data. */
  abort(): Promise<void>;
}

/** The serialized state of the state machine, as a sequence of chunks. */
export interface StateChunks extends Iterator<Uint8Array, void> {
  /**
   * Signals that the consumer has finished with a chunk, so its memory can be reused. Calling this
   * is optional.
   */
  giveBack?(chunk: Uint8Array): void;
}

/** Stores the snapshots of one node. */
export interface SnapshotStore {
  /** The newest complete snapshot, or null if there is none. */
  readonly latest: StoredSnapshot | null;

  /** The retained snapshots before `latest`, oldest first. */
  readonly older?: readonly StoredSnapshot[];

  /** Removes the snapshots in `older` to free disk space. Ignores failures. */
  removeOlder?(): Promise<void>;

  /** Returns the free space in bytes, or null if the file system does not report it. */
  freeBytes(): Promise<number | null>;

  /**
   * Writes a snapshot. Consumes `chunks` in time slices of a few milliseconds, and yields to the
   * event loop between slices.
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

  /**
   * Opens a snapshot for reading. The reader keeps working after a newer snapshot replaces this
   * one.
   */
  openReader(snapshot: StoredSnapshot): Promise<SnapshotReader>;

  /**
   * Yields the state machine data of a snapshot, verifying each chunk first. The caller must
   * iterate to the end, because only then is the snapshot known to be complete. If the file is
   * damaged, throws a BadDataError with the file name and the offset.
   */
  state(snapshot: StoredSnapshot): AsyncIterable<Uint8Array>;

  /**
   * Starts receiving a snapshot from another node, or resumes after a lost connection or a restart.
   * Deletes the partial data of any other snapshot.
   *
   * @throws {StorageError} If the snapshot cannot be stored, for example because the remaining
   *   bytes do not fit on the disk.
   */
  receive(reception: Reception): Promise<SnapshotReceiver>;

  /**
   * Stops running operations and releases resources. A partly received snapshot is kept, so that
   * its transfer can resume after a restart.
   */
  close(): Promise<void>;
}
