/**
 * A snapshot that lies nowhere: its bytes are made while they are read. It is for whoever saves the
 * state elsewhere where this node's own disk takes nothing, and costs no memory worth speaking of:
 * what that node holds may be all that is left, and another copy of it could be one too many.
 *
 * Its length is told before its first byte, so the state is drawn twice; it must not change
 * meanwhile.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { StorageError } from "../../../base/errors.ts";
import type { Clock, File } from "../../../base/runtime/runtime.ts";
import type { SnapshotMeta } from "./snapshot_format.ts";
import type { SnapshotReader, StateChunks } from "./snapshot_store.ts";
import { writeSnapshotFile } from "./snapshot_writer.ts";

/** What {@linkcode openPassingSnapshot} works with. */
interface PassingSnapshotOptions {
  readonly clock: Clock;
  readonly meta: SnapshotMeta;
  /** Called twice: the state as it is then, which is to be the same. */
  readonly takeChunks: () => StateChunks;
  /** Asked after each slice: whether to give up. */
  readonly isStopped: () => boolean;
}

/**
 * Opens it. It is read once, from its start to its end; reads may overlap, in order. Rejects with
 * what `takeChunks` throws, or where the node stops meanwhile.
 */
export async function openPassingSnapshot(
  options: PassingSnapshotOptions,
): Promise<SnapshotReader> {
  const { clock, meta, takeChunks, isStopped } = options;
  const draw = async (file: PassingFile, chunks: StateChunks): Promise<number> => {
    try {
      const isOver = () => file.isClosed || isStopped();
      return await writeSnapshotFile({ file, clock, meta, chunks, isStopped: isOver });
    } catch (error) {
      chunks.return?.();
      throw error;
    }
  };
  const totalBytes = await draw(new PassingFile(false), takeChunks());
  const file = new PassingFile(true);
  draw(file, takeChunks()).then((bytes) => {
    if (bytes !== totalBytes) file.fail(new StorageError("The state changed while it was read"));
  }, (error) => file.fail(error));
  return {
    snapshot: { meta, totalBytes },
    read: (offset, bytesMax) => file.take(offset, Math.min(bytesMax, totalBytes - offset)),
    close: async () => file.fail(new StorageError("The snapshot is closed")),
  };
}

/** Who waits for bytes. */
interface Reader {
  readonly bytes: number;
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: unknown) => void;
}

/** What is written at its end and read at its start; a sync waits until that has happened. */
class PassingFile implements File {
  readonly path = "the snapshot";
  /** Whether anybody reads it; else it has a length alone. */
  readonly #isRead: boolean;
  #parts: Uint8Array[] = [];
  #heldBytes = 0;
  #writtenBytes = 0;
  #askedBytes = 0;
  #readers: Reader[] = [];
  #synced: ((error: Error | null) => void) | null = null;
  #failure: unknown = null;

  constructor(isRead: boolean) {
    this.#isRead = isRead;
  }

  get isClosed(): boolean {
    return this.#failure !== null;
  }

  write(parts: readonly Uint8Array[], position: number): void {
    assert(position === this.#writtenBytes, () => `${position} comes after ${this.#writtenBytes}`);
    for (const part of parts) {
      this.#writtenBytes += part.length;
      if (!this.#isRead) continue;
      // Its memory is used again.
      this.#parts.push(part.slice());
      this.#heldBytes += part.length;
    }
  }

  sync(done: (error: Error | null) => void): void {
    assert(this.#synced === null, "a sync is under way");
    this.#synced = done;
    this.#serve();
  }

  /** The bytes from `offset` on, which is where the last read ends. */
  take(offset: number, bytes: number): Promise<Uint8Array> {
    if (offset !== this.#askedBytes) {
      const message = `Cannot read offset ${offset} of the snapshot: a streamed snapshot can be ` +
        "read only once, in order";
      return Promise.reject(new StorageError(message));
    }
    this.#askedBytes += bytes;
    return new Promise((resolve, reject) => {
      this.#readers.push({ bytes, resolve, reject });
      this.#serve();
    });
  }

  /** Nothing more comes, and nothing more is taken. */
  fail(error: unknown): void {
    this.#failure ??= error;
    this.#parts = [];
    this.#heldBytes = 0;
    this.#serve();
  }

  #serve(): void {
    if (this.#failure !== null) {
      for (const { reject } of this.#readers.splice(0)) reject(this.#failure);
    }
    while (this.#readers.length > 0 && this.#heldBytes >= this.#readers[0]!.bytes) {
      const { bytes, resolve } = this.#readers.shift()!;
      resolve(this.#cut(bytes));
    }
    // The last pieces of the one part wait for the first ones of the next.
    const isWanted = this.#readers.length > 0 || this.#heldBytes === 0;
    const done = this.#synced;
    if (done === null || !(isWanted || this.isClosed)) return;
    this.#synced = null;
    done(null);
  }

  /** Takes so many bytes from the start. */
  #cut(bytes: number): Uint8Array {
    const target = new Uint8Array(bytes);
    for (let at = 0; at < bytes;) {
      const first = this.#parts[0]!;
      const piece = first.subarray(0, bytes - at);
      target.set(piece, at);
      at += piece.length;
      if (piece.length === first.length) this.#parts.shift();
      else this.#parts[0] = first.subarray(piece.length);
    }
    this.#heldBytes -= bytes;
    return target;
  }

  async size(): Promise<number> {
    return this.#writtenBytes;
  }

  read(): Promise<number> {
    return Promise.reject(new StorageError("Cannot read back a streamed snapshot"));
  }

  truncate(): Promise<void> {
    return Promise.reject(new StorageError("Cannot truncate a streamed snapshot"));
  }

  async reserve(): Promise<boolean> {
    return false;
  }

  forget(): void {}

  async close(): Promise<void> {}
}
