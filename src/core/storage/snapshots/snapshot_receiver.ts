/**
 * Receives a snapshot from another node. The bytes are verified as they arrive, and written to a
 * `….receiving` file (snapshot_format.ts).
 *
 * # Crash safety
 *
 * A crash leaves a partial file, and the transfer resumes after its last complete part. Readable
 * data is not necessarily durable: a killed process leaves pages that exist only in the page cache,
 * and after a failed fsync the kernel never writes the affected pages. So the kept data is
 * rewritten and synced before it counts as stored.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { ProtocolError, StorageError } from "../../../base/errors.ts";
import { SNAPSHOT_UNSYNCED_BYTES_MAX } from "../../../base/limits.ts";
import { type File, FileError } from "../../../base/runtime/runtime.ts";
import type { Index, SnapshotId } from "../../../base/types.ts";
import { rewriteFile, syncFile } from "../sync_file.ts";
import { SNAPSHOT_READ_BYTES, SnapshotScanner } from "./snapshot_file.ts";
import { SnapshotFault, type SnapshotMeta } from "./snapshot_format.ts";
import type { Reception, SnapshotReceiver, StoredSnapshot } from "./snapshot_store.ts";

interface SnapshotFileReceiverOptions {
  readonly file: File;
  readonly reception: Reception;
  /** True if the existing contents of the file are known to be durable. */
  readonly isDurable: boolean;
  /** Durably renames the file to its final name. Called after the file is synced and closed. */
  readonly publish: (meta: SnapshotMeta) => Promise<StoredSnapshot>;
  /** Called after the file is closed. */
  readonly remove: () => Promise<void>;
}

export class SnapshotFileReceiver implements SnapshotReceiver {
  readonly snapshotId: SnapshotId;
  readonly lastIncludedIndex: Index;
  readonly totalBytes: number;
  readonly #options: SnapshotFileReceiverOptions;
  #scanner = new SnapshotScanner();
  #storedBytes = 0;
  #syncedBytes = 0;
  /** The sync in progress. It never rejects. */
  #syncing: Promise<unknown> | null = null;
  #hasEnded = false;

  /** Starts at offset 0. Call {@linkcode SnapshotFileReceiver.resume} to reuse data in the file. */
  constructor(options: SnapshotFileReceiverOptions) {
    const { snapshotId, lastIncludedIndex, totalBytes } = options.reception;
    assert(lastIncludedIndex >= 1, () => `last included index ${lastIncludedIndex} is below 1`);
    this.#options = options;
    this.snapshotId = snapshotId;
    this.lastIncludedIndex = lastIncludedIndex;
    this.totalBytes = totalBytes;
  }

  get storedBytes(): number {
    return this.#storedBytes;
  }

  /** True after the transfer has finished, failed, been aborted or been closed. */
  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Keeps the complete, valid parts that an earlier process received, and truncates the rest. */
  async resume(): Promise<void> {
    const { file, isDurable } = this.#options;
    assert(this.#storedBytes === 0, () => `${this.#storedBytes} bytes are already stored`);
    const size = Math.min(await file.size(), this.totalBytes);
    let at = 0;
    try {
      while (at < size && !this.#scanner.isComplete) {
        const bytes = new Uint8Array(Math.min(SNAPSHOT_READ_BYTES, size - at));
        const count = await file.read(bytes, at);
        if (count === 0) break;
        this.#scanner.push(bytes.subarray(0, count));
        this.#checkHeader();
        at += count;
      }
      this.#scanner.dropUnverified();
    } catch (error) {
      if (!(error instanceof SnapshotFault) && !(error instanceof ProtocolError)) throw error;
      this.#scanner = new SnapshotScanner();
    }
    const kept = this.#scanner.verifiedBytes;
    await file.truncate(kept);
    if (!isDurable) await rewriteFile(file, { start: 0, end: kept });
    this.#storedBytes = kept;
    this.#syncedBytes = kept;
  }

  async append(offset: number, bytes: Uint8Array): Promise<void> {
    assert(
      offset === this.#storedBytes,
      () => `the write is at offset ${offset}, expected ${this.#storedBytes}`,
    );
    if (this.#hasEnded) {
      throw new StorageError("Cannot continue a snapshot transfer that has ended");
    }
    try {
      if (offset + bytes.length > this.totalBytes) {
        throw new ProtocolError(`it has more than ${this.totalBytes} bytes`);
      }
      this.#scanner.push(bytes);
      this.#checkHeader();
      this.#options.file.write([bytes], offset);
      this.#storedBytes += bytes.length;
      const unsynced = this.#storedBytes - this.#syncedBytes;
      if (unsynced >= SNAPSHOT_UNSYNCED_BYTES_MAX && this.#syncing === null) await this.#sync();
    } catch (error) {
      throw await this.#abortAndWrapError(error);
    }
  }

  async finish(): Promise<StoredSnapshot> {
    if (this.#hasEnded) throw new StorageError("Cannot finish a snapshot transfer that has ended");
    assert(this.#syncing === null, "tried to finish the transfer during a sync");
    try {
      const { meta } = this.#scanner;
      if (meta === null || !this.#scanner.isComplete || this.#storedBytes !== this.totalBytes) {
        throw new ProtocolError(`it ends at ${this.#storedBytes} of ${this.totalBytes} bytes`);
      }
      await this.#sync();
      await this.close();
      return await this.#options.publish(meta);
    } catch (error) {
      throw await this.#abortAndWrapError(error);
    }
  }

  async abort(): Promise<void> {
    await this.close();
    await this.#options.remove();
  }

  async close(): Promise<void> {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    await this.#syncing;
    await this.#options.file.close();
  }

  async #sync(): Promise<void> {
    const bytes = this.#storedBytes;
    const synced = syncFile(this.#options.file);
    this.#syncing = synced.catch(() => {});
    try {
      await synced;
    } finally {
      this.#syncing = null;
    }
    this.#syncedBytes = bytes;
  }

  /** Throws if the received header does not match the snapshot that the sender announced. */
  #checkHeader(): void {
    const { meta } = this.#scanner;
    if (meta === null) return;
    const { isBase = false } = meta;
    if (isBase !== (this.#options.reception.isBase ?? false)) {
      throw new ProtocolError(
        isBase
          ? "it is a witness snapshot, which contains no application data"
          : "a witness does not accept application data",
      );
    }
    const isMatch = meta.snapshotId === this.snapshotId &&
      meta.lastIncludedIndex === this.lastIncludedIndex;
    if (isMatch) return;
    throw new ProtocolError(
      `its header identifies snapshot ${meta.snapshotId} at index ${meta.lastIncludedIndex}`,
    );
  }

  /** Deletes the partial file, and returns the error that the caller should throw. */
  async #abortAndWrapError(error: unknown): Promise<unknown> {
    const what = `Cannot receive snapshot ${this.snapshotId} at index ${this.lastIncludedIndex}`;
    try {
      await this.abort();
    } catch {
      // Report the original error. The next transfer tries to remove the file again.
    }
    if (!(error instanceof Error)) return error;
    const message = `${what}: ${error.message}`;
    if (error instanceof FileError) return new StorageError(message, { cause: error });
    const isFault = error instanceof SnapshotFault || error instanceof ProtocolError;
    return isFault ? new ProtocolError(message, { cause: error }) : error;
  }
}
