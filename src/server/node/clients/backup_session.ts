/**
 * The snapshot that one client saves elsewhere: open for as long as its connection, read in pieces
 * as the client asks for them. So neither side holds more than the pieces that are under way, and a
 * client that is slow slows nobody else. One that rehearses reads entries too.
 *
 * @module
 */
import type { RecordingReader, Requests } from "../../../core/driver/requests/requests.ts";
import {
  BadDataError,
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
  EntriesDataAnswer,
  OpenRecordingRequest,
  OpenSnapshotRequest,
  ReadEntriesRequest,
  ReadSnapshotRequest,
  RecordingOpenedAnswer,
  SnapshotDataAnswer,
  SnapshotOpenedAnswer,
} from "../../../core/wire/messages/client_messages.ts";
import { snapshotError } from "./error_code.ts";

type BackupNode = Pick<Requests, "nodeId" | "logTimeMs" | "openSnapshot" | "openRecording">;

/** The backup of one connection. */
export class BackupSession {
  readonly #node: BackupNode;
  #reader: SnapshotReader | null = null;
  #recording: RecordingReader | null = null;
  #isReadingEntries = false;
  /** Reads that were not answered, of any reader. */
  #readsCount = 0;
  /** Readers are closed once nothing is read from them any more. */
  #reads = new Map<SnapshotReader, number>();
  /** Whether the last piece of what is open was asked for. */
  #isAtEnd = false;
  #isOpening = false;
  #isClosed = false;

  /** Creates it; nothing is open. */
  constructor(node: BackupNode) {
    this.#node = node;
  }

  /** Whether a snapshot is open of which the client has not asked for everything yet. */
  get isUnderWay(): boolean {
    return this.#reader !== null && !this.#isAtEnd;
  }

  /**
   * Opens a snapshot; what was open before is closed.
   *
   * @throws {RaftError} If there is none to be had.
   */
  async open({ requestId, consistency }: OpenSnapshotRequest): Promise<SnapshotOpenedAnswer> {
    if (this.#isOpening) throw new OverloadedError("A snapshot is being opened on this connection");
    this.#isOpening = true;
    try {
      const reader = await this.#node.openSnapshot(consistency);
      this.#replace(reader);
      const { meta, totalBytes } = reader.snapshot;
      return {
        type: "snapshotOpened",
        requestId,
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

  /**
   * Opens a snapshot that the node has, and the entries behind it; what was open before is closed.
   *
   * @throws {RaftError} If the node cannot.
   */
  async openRecording(
    { requestId, version }: OpenRecordingRequest,
  ): Promise<RecordingOpenedAnswer> {
    if (this.#isOpening) throw new OverloadedError("A snapshot is being opened on this connection");
    this.#isOpening = true;
    try {
      const recording = await this.#node.openRecording(version).catch(rethrow);
      const { snapshot, firstIndex, lastIndex } = recording;
      this.#replace(snapshot);
      this.#recording = recording;
      const { nodeId } = this.#node;
      const sizes = { snapshotBytes: snapshot?.snapshot.totalBytes ?? 0, firstIndex, lastIndex };
      const logTimeMs = Math.floor(this.#node.logTimeMs);
      return { type: "recordingOpened", requestId, nodeId, ...sizes, logTimeMs };
    } finally {
      this.#isOpening = false;
    }
  }

  /**
   * Reads some entries.
   *
   * @throws {NotFoundError} If they are not open, or not there any more.
   * @throws {OverloadedError} If others are being read.
   */
  async readEntries({ requestId, index }: ReadEntriesRequest): Promise<EntriesDataAnswer> {
    if (this.#recording === null) {
      throw new NotFoundError("No log export is open on this connection");
    }
    if (this.#isReadingEntries) {
      throw new OverloadedError("Another read of log entries is in progress on this connection");
    }
    this.#isReadingEntries = true;
    try {
      const data = await this.#recording.read(index).catch(rethrow);
      return { type: "entriesData", requestId, data };
    } finally {
      this.#isReadingEntries = false;
    }
  }

  /**
   * Reads some bytes.
   *
   * @throws {NotFoundError} If no snapshot is open.
   * @throws {OverloadedError} If too many reads are under way.
   */
  async read({ requestId, offset }: ReadSnapshotRequest): Promise<SnapshotDataAnswer> {
    const reader = this.#reader;
    if (reader === null) throw new NotFoundError("No snapshot is open on this connection");
    const { totalBytes } = reader.snapshot;
    if (offset > totalBytes) {
      const message =
        `Cannot read the snapshot at offset ${offset}: it has only ${totalBytes} bytes`;
      throw new InvalidRequestError(message);
    }
    if (this.#readsCount >= BACKUP_READS_MAX) {
      throw new OverloadedError(
        `Too many concurrent snapshot reads: ${this.#readsCount} chunks are being read`,
      );
    }
    this.#isAtEnd ||= offset + SNAPSHOT_SEND_BYTES_MAX >= totalBytes;
    this.#count(reader, 1);
    try {
      const data = await reader.read(offset, SNAPSHOT_SEND_BYTES_MAX);
      return { type: "snapshotData", requestId, offset, data };
    } finally {
      this.#count(reader, -1);
    }
  }

  /** The connection ended. */
  close(): void {
    this.#isClosed = true;
    this.#replace(null);
  }

  #replace(reader: SnapshotReader | null): void {
    const before = this.#reader;
    this.#recording = null;
    this.#isAtEnd = false;
    this.#reader = this.#isClosed ? null : reader;
    if (before !== null) this.#closeIdle(before);
    if (reader !== null && this.#isClosed) this.#closeIdle(reader);
  }

  #count(reader: SnapshotReader, change: 1 | -1): void {
    this.#readsCount += change;
    this.#reads.set(reader, (this.#reads.get(reader) ?? 0) + change);
    if (reader !== this.#reader) this.#closeIdle(reader);
  }

  #closeIdle(reader: SnapshotReader): void {
    if ((this.#reads.get(reader) ?? 0) > 0) return;
    this.#reads.delete(reader);
    reader.close().catch(() => {
      // Nothing was to be written: there is nothing to lose.
    });
  }
}

/** A file that cannot be read is no defect of the node, and no word of the protocol. */
function rethrow(cause: unknown): never {
  if (
    cause instanceof RaftError && !(cause instanceof StorageError || cause instanceof BadDataError)
  ) throw cause;
  const reason = cause instanceof Error ? cause.message : String(cause);
  throw new InternalError(`Cannot read the node's stored snapshot or log: ${reason}`, "no", {
    cause,
  });
}
