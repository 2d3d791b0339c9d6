/**
 * Serves a snapshot download to one client. The snapshot stays open for the lifetime of the
 * connection, and the client requests it chunk by chunk, so only the chunks in flight are buffered.
 * For `raft rehearse`, the client can also read the log entries after the snapshot.
 *
 * @module
 */
import type { RecordingReader, Requests } from "../../../core/driver/requests/requests.ts";
import {
  BadDataError,
  errorMessage,
  InternalError,
  InvalidRequestError,
  NotFoundError,
  OverloadedError,
  RaftError,
  StorageError,
} from "../../../base/errors.ts";
import { BACKUP_READS_MAX, SNAPSHOT_SEND_BYTES_MAX } from "../../../base/limits.ts";
import type { SnapshotReader } from "../../../core/storage/snapshots/snapshot_store.ts";
import type {
  OpenRecordingRequest,
  OpenRecordingResponse,
  OpenSnapshotRequest,
  OpenSnapshotResponse,
  ReadEntriesRequest,
  ReadEntriesResponse,
  ReadSnapshotRequest,
  ReadSnapshotResponse,
} from "../../../wire/messages/client_messages.ts";
import { snapshotError } from "./error_code.ts";

type BackupNode = Pick<Requests, "nodeId" | "logTimeMs" | "openSnapshot" | "openRecording">;

export class BackupSession {
  readonly #node: BackupNode;
  #reader: SnapshotReader | null = null;
  #recording: RecordingReader | null = null;
  #isReadingEntries = false;
  /** Reads in flight per reader. A replaced reader is closed after its last read completes. */
  #readsInFlight = new Map<SnapshotReader, number>();
  /** True if the client has requested the last chunk of the open snapshot. */
  #isAtEnd = false;
  #isOpening = false;
  #isClosed = false;

  constructor(node: BackupNode) {
    this.#node = node;
  }

  get isActive(): boolean {
    return this.#reader !== null && !this.#isAtEnd;
  }

  /** Opens a snapshot, and closes the previous one. */
  async open({ correlationId, consistency }: OpenSnapshotRequest): Promise<OpenSnapshotResponse> {
    if (this.#isOpening) throw new OverloadedError("This connection is already opening a snapshot");
    this.#isOpening = true;
    try {
      const reader = await this.#node.openSnapshot(consistency);
      this.#replaceReader(reader);
      const { meta, totalBytes } = reader.snapshot;
      return {
        type: "snapshotOpened",
        correlationId,
        nodeId: this.#node.nodeId,
        snapshotId: meta.snapshotId,
        clusterId: meta.clusterId,
        index: meta.lastIncludedIndex,
        term: meta.lastIncludedTerm,
        totalBytes,
      };
    } catch (error) {
      throw snapshotError(error, this.#node.nodeId);
    } finally {
      this.#isOpening = false;
    }
  }

  /** Opens a stored snapshot with the log entries after it, and closes the previous snapshot. */
  async openRecording(
    { correlationId, version }: OpenRecordingRequest,
  ): Promise<OpenRecordingResponse> {
    if (this.#isOpening) throw new OverloadedError("This connection is already opening a snapshot");
    this.#isOpening = true;
    try {
      const recording = await this.#node.openRecording(version).catch(rethrowReadError);
      const { snapshot, firstIndex, lastIndex } = recording;
      this.#replaceReader(snapshot);
      this.#recording = recording;
      const { nodeId } = this.#node;
      const sizes = { snapshotBytes: snapshot?.snapshot.totalBytes ?? 0, firstIndex, lastIndex };
      const logTimeMs = Math.floor(this.#node.logTimeMs);
      return { type: "recordingOpened", correlationId, nodeId, ...sizes, logTimeMs };
    } finally {
      this.#isOpening = false;
    }
  }

  /** @throws {NotFoundError} If `openRecording` was not called, or the entries were compacted. */
  async readEntries({ correlationId, index }: ReadEntriesRequest): Promise<ReadEntriesResponse> {
    if (this.#recording === null) {
      throw new NotFoundError("No log export is open on this connection");
    }
    if (this.#isReadingEntries) {
      throw new OverloadedError("Another read of log entries is in progress on this connection");
    }
    this.#isReadingEntries = true;
    try {
      const data = await this.#recording.read(index).catch(rethrowReadError);
      return { type: "entriesData", correlationId, data };
    } finally {
      this.#isReadingEntries = false;
    }
  }

  async read({ correlationId, offset }: ReadSnapshotRequest): Promise<ReadSnapshotResponse> {
    const reader = this.#reader;
    if (reader === null) throw new NotFoundError("No snapshot is open on this connection");
    const { totalBytes } = reader.snapshot;
    if (offset > totalBytes) {
      const message =
        `Cannot read the snapshot at offset ${offset}: it has only ${totalBytes} bytes`;
      throw new InvalidRequestError(message);
    }
    const readsCount = [...this.#readsInFlight.values()].reduce((sum, count) => sum + count, 0);
    if (readsCount >= BACKUP_READS_MAX) {
      throw new OverloadedError(
        `Too many concurrent snapshot reads: ${readsCount} chunks are being read`,
      );
    }
    this.#isAtEnd ||= offset + SNAPSHOT_SEND_BYTES_MAX >= totalBytes;
    this.#adjustReadsInFlight(reader, 1);
    try {
      const data = await reader.read(offset, SNAPSHOT_SEND_BYTES_MAX);
      return { type: "snapshotData", correlationId, offset, data };
    } finally {
      this.#adjustReadsInFlight(reader, -1);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#replaceReader(null);
  }

  #replaceReader(reader: SnapshotReader | null): void {
    const before = this.#reader;
    this.#recording = null;
    this.#isAtEnd = false;
    this.#reader = this.#isClosed ? null : reader;
    if (before !== null) this.#closeReaderIfIdle(before);
    if (reader !== null && this.#isClosed) this.#closeReaderIfIdle(reader);
  }

  #adjustReadsInFlight(reader: SnapshotReader, change: 1 | -1): void {
    this.#readsInFlight.set(reader, (this.#readsInFlight.get(reader) ?? 0) + change);
    if (reader !== this.#reader) this.#closeReaderIfIdle(reader);
  }

  #closeReaderIfIdle(reader: SnapshotReader): void {
    if ((this.#readsInFlight.get(reader) ?? 0) > 0) return;
    this.#readsInFlight.delete(reader);
    reader.close().catch(() => {
      // The file was only read, so no data can be lost.
    });
  }
}

/**
 * Converts file read errors to `InternalError`, because the client protocol has no code for them.
 */
function rethrowReadError(cause: unknown): never {
  const isFileError = cause instanceof StorageError || cause instanceof BadDataError;
  if (cause instanceof RaftError && !isFileError) throw cause;
  const reason = errorMessage(cause);
  const message = `Cannot read the node's stored snapshot or log: ${reason}`;
  throw new InternalError(message, "no", { cause });
}
