/**
 * A snapshot whose bytes are generated while they are read. It lets a client save the state
 * elsewhere if this node cannot write to its own disk.
 *
 * The node's memory may then hold the only copy of the state, and a second copy could exhaust it.
 * The total size is needed in advance, so the state is serialized twice and must not change in
 * between.
 */
import { assert } from "../../../base/assert.ts";
import { StorageError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/runtime/runtime.ts";
import type { SnapshotMeta } from "./snapshot_format.ts";
import type { SnapshotReader, StateChunks } from "./snapshot_store.ts";
import { type FileSink, writeSnapshotFile } from "./snapshot_writer.ts";

interface StreamedSnapshotOptions {
  readonly clock: Clock;
  readonly meta: SnapshotMeta;
  /** Called twice, and must produce the same data both times. */
  readonly takeChunks: () => StateChunks;
  /** Checked after each time slice. */
  readonly isStopped: () => boolean;
}

/**
 * Opens a snapshot that is serialized while it is read, and never written to disk. The snapshot can
 * be read only once. Reads may be concurrent, but must be issued in order.
 */
export async function openStreamedSnapshot(
  options: StreamedSnapshotOptions,
): Promise<SnapshotReader> {
  const { clock, meta, takeChunks, isStopped } = options;
  const serialize = async (file: PipeFile, chunks: StateChunks): Promise<number> => {
    try {
      const isOver = () => file.isClosed || isStopped();
      return await writeSnapshotFile({ file, clock, meta, chunks, isStopped: isOver });
    } catch (error) {
      chunks.return?.();
      throw error;
    }
  };
  const totalBytes = await serialize(new PipeFile(false), takeChunks());
  const file = new PipeFile(true);
  serialize(file, takeChunks()).then((bytes) => {
    if (bytes !== totalBytes) file.fail(new StorageError("The state changed while it was read"));
  }, (error) => file.fail(error));
  return {
    snapshot: { meta, totalBytes },
    read: (offset, bytesMax) => file.take(offset, Math.min(bytesMax, totalBytes - offset)),
    close: async () => file.fail(new StorageError("The snapshot is closed")),
  };
}

interface PendingRead {
  readonly bytes: number;
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
}

/** An in-memory pipe. For backpressure, `sync` completes only after the data has been read. */
class PipeFile implements FileSink {
  /** If false, written data is discarded and only its length is counted. */
  readonly #hasConsumer: boolean;
  #parts: Uint8Array[] = [];
  #bufferedBytes = 0;
  #writtenBytes = 0;
  #requestedBytes = 0;
  #pendingReads: PendingRead[] = [];
  #syncCallback: ((error: Error | null) => void) | null = null;
  #failure: unknown = null;

  constructor(isRead: boolean) {
    this.#hasConsumer = isRead;
  }

  get isClosed(): boolean {
    return this.#failure !== null;
  }

  write(parts: readonly Uint8Array[], position: number): void {
    assert(
      position === this.#writtenBytes,
      () => `the write is at offset ${position}, expected ${this.#writtenBytes}`,
    );
    for (const part of parts) {
      this.#writtenBytes += part.length;
      if (!this.#hasConsumer) continue;
      // The writer reuses its buffer.
      this.#parts.push(part.slice());
      this.#bufferedBytes += part.length;
    }
  }

  sync(done: (error: Error | null) => void): void {
    assert(this.#syncCallback === null, "another sync is in progress");
    this.#syncCallback = done;
    this.#servePendingReads();
  }

  /** `offset` must be the end of the previous read. */
  take(offset: number, bytes: number): Promise<Uint8Array> {
    if (offset !== this.#requestedBytes) {
      const message = `Cannot read offset ${offset} of the snapshot: a streamed snapshot can be ` +
        "read only once, in order";
      return Promise.reject(new StorageError(message));
    }
    this.#requestedBytes += bytes;
    return new Promise((resolve, reject) => {
      this.#pendingReads.push({ bytes, resolve, reject });
      this.#servePendingReads();
    });
  }

  /** Pending and later reads reject with `error`. */
  fail(error: unknown): void {
    this.#failure ??= error;
    this.#parts = [];
    this.#bufferedBytes = 0;
    this.#servePendingReads();
  }

  #servePendingReads(): void {
    if (this.#failure !== null) {
      for (const { reject } of this.#pendingReads.splice(0)) reject(this.#failure);
    }
    while (this.#pendingReads.length > 0 && this.#bufferedBytes >= this.#pendingReads[0]!.bytes) {
      const { bytes, resolve } = this.#pendingReads.shift()!;
      resolve(this.#takeBytes(bytes));
    }
    // Resume the writer if the buffer is empty, or if a pending read needs more than is buffered.
    const isWanted = this.#pendingReads.length > 0 || this.#bufferedBytes === 0;
    const done = this.#syncCallback;
    if (done === null || !(isWanted || this.isClosed)) return;
    this.#syncCallback = null;
    done(null);
  }

  #takeBytes(bytes: number): Uint8Array {
    const target = new Uint8Array(bytes);
    for (let at = 0; at < bytes;) {
      const first = this.#parts[0]!;
      const chunk = first.subarray(0, bytes - at);
      target.set(chunk, at);
      at += chunk.length;
      if (chunk.length === first.length) this.#parts.shift();
      else this.#parts[0] = first.subarray(chunk.length);
    }
    this.#bufferedBytes -= bytes;
    return target;
  }
}
