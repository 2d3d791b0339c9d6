/**
 * Preallocates segment files ("spares") before the log needs them.
 *
 * An fsync is cheapest on a file whose blocks are already written. So each spare is filled with
 * zeros and synced in advance, in slices that yield to the event loop. This writes every byte
 * twice. If the write units are so large that the cheaper fsync is not worth that cost, the space
 * is only reserved, provided that the OS supports it. A reserved file also reads as zeros, and a
 * write to it cannot run out of disk space. (A sparse file could run out in the middle of a write,
 * with an unknown result.)
 *
 * Many logs stay small, and one process may have a hundred logs. So the first segment of a log is
 * small, and each roll to a new segment doubles the size of the spares, up to the full segment
 * size.
 *
 * A spare has a numbered name in the spare directory until the log writes its header and renames
 * it. Files in that directory are never read, and opening the log removes them all.
 *
 * If there is not enough disk space for a spare, its file is removed. The log can still use the
 * rest of its last segment, which leaves time to report the shortage (segmented_log.ts). The same
 * happens if the process has no file descriptors left after opening the spare.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { SEGMENT_BYTES_MIN, SEGMENT_BYTES_STEP, SEGMENT_FIRST_PART } from "../../../base/limits.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
import { type File, FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { isShortage, NoRoomError } from "../storage_errors.ts";
import { syncFile, ZERO_SLICE_BYTES } from "../sync_file.ts";

/** A preallocated file that reads as zeros. Its contents are durable, but its name is not yet. */
interface SpareSegment {
  readonly file: File;
  readonly path: string;
  readonly bytes: number;
}

/** The number of file descriptors that must still be available after a spare is opened. */
const OPEN_FILES_SPARE = 2;

/** Thrown internally if the log is closed while a spare is being filled. */
class AbandonedError extends Error {}

export class SpareSegments {
  readonly #runtime: Runtime;
  readonly #directory: string;
  readonly #fullBytes: number;
  /** The size of the next spare. It grows up to `#fullBytes`. */
  #bytes: number;
  /** If true, spares are only reserved instead of filled with zeros, if the OS supports that. */
  areReserved = false;
  /** The disk space that spares must leave free, so that a snapshot can be written. */
  keptFreeBytes = 0;
  /**
   * True if `keptFreeBytes` is enforced. This starts once the disk has had that much free space.
   */
  #isRoomKept = false;
  /**
   * Called after each attempt to prepare a spare, with the error if it lacked space, or else null.
   */
  onPrepared: (error: NoRoomError | null) => void = () => {};
  #number = 0;
  /**
   * The spare that is ready or being prepared, if any. Resolves to null if the preparation fails.
   */
  #prepared: Promise<SpareSegment | null> | null = null;
  #isReady = false;
  #isUrgent = false;
  #isClosed = false;

  constructor(runtime: Runtime, directory: string, fullBytes: number) {
    assert(fullBytes % 512 === 0, () => `a segment has ${fullBytes} bytes, want whole sectors`);
    this.#runtime = runtime;
    this.#directory = directory;
    this.#fullBytes = fullBytes;
    this.#bytes = Math.min(fullBytes, SEGMENT_BYTES_MIN);
    this.growTo(fullBytes * SEGMENT_FIRST_PART);
  }

  /** Raises the size of future spares to at least `bytes`, but not above the full segment size. */
  growTo(bytes: number): void {
    const wholeBytes = Math.ceil(bytes / SEGMENT_BYTES_STEP) * SEGMENT_BYTES_STEP;
    this.#bytes = Math.min(this.#fullBytes, Math.max(this.#bytes, wholeBytes));
  }

  /** Resets the size of future spares to the minimum. The size can grow again afterwards. */
  shrink(): void {
    this.#bytes = Math.min(this.#fullBytes, SEGMENT_BYTES_MIN);
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  /** Removes the spare files that an earlier process left in the directory. */
  async clear(): Promise<void> {
    assert(this.#prepared === null, "a spare is being prepared");
    const { files } = this.#runtime;
    const names = await files.readDirectory(this.#directory);
    for (const name of names) await files.remove(`${this.#directory}/${name}`);
    assert(this.#number === 0, () => `${this.#number} spares were made before`);
  }

  /**
   * Starts preparing the next spare, unless one is ready or in progress. If this fails, `take`
   * tries again and throws the error.
   */
  prepare(): void {
    assert(!this.#isClosed, "the log is closed");
    if (this.#prepared !== null) return;
    this.#isUrgent = false;
    const prepared = this.#make(this.#bytes).then((spare) => {
      if (this.#prepared !== prepared) return spare;
      this.#isReady = true;
      this.onPrepared(null);
      return spare;
    }, (error) => {
      if (this.#prepared === prepared) this.#prepared = null;
      // Report only shortages. `take` tries again, and throws any other error.
      if (!this.#isClosed) this.onPrepared(error instanceof NoRoomError ? error : null);
      return null;
    });
    this.#prepared = prepared;
  }

  /**
   * Returns a spare of at least `bytes`. Uses the prepared spare if it is large enough, and
   * otherwise creates a new one.
   *
   * @throws {NoRoomError} If there is not enough disk space, or too many files are open.
   */
  async take(bytes: number): Promise<SpareSegment> {
    assert(!this.#isClosed, "the log is closed");
    this.#isUrgent = true;
    if (bytes > this.#fullBytes) return this.#make(bytes);
    // Grow first, so that later spares are large enough even if this attempt runs out of space.
    this.growTo(bytes);
    const prepared = this.#prepared;
    this.#prepared = null;
    this.#isReady = false;
    const spare = await prepared;
    if (spare !== null && spare.bytes >= bytes) return spare;
    // Discard a spare that is too small. Keeping it would block the preparation of a larger one.
    if (spare !== null) await this.discard(spare);
    return await this.#make(this.#bytes);
  }

  /** Stops any preparation and closes the prepared spare. */
  async close(): Promise<void> {
    assert(!this.#isClosed, "the spares are closed already");
    this.#isClosed = true;
    const spare = await this.#prepared;
    await spare?.file.close();
  }

  async #make(bytes: number): Promise<SpareSegment> {
    this.#number += 1;
    const path = `${this.#directory}/${this.#number}.spare`;
    const neededBytes = bytes + this.keptFreeBytes;
    try {
      if (this.keptFreeBytes > 0) await this.#checkFreeBytes(neededBytes);
      const file = await this.#runtime.files.open(path, "create");
      try {
        await this.#checkOpenFiles(path);
        await this.#fill(file, bytes);
      } catch (error) {
        await this.discard({ file, path });
        throw error;
      }
      return { file, path, bytes };
    } catch (error) {
      throw isShortage(error) ? new NoRoomError(neededBytes, error) : error;
    }
  }

  /**
   * Throws ENOSPC if a new spare would use the space that is kept free for a snapshot. The check is
   * skipped if the disk never had that space, or if less than half of it is left. The snapshot
   * would not fit then anyway, so the log may use the rest.
   */
  async #checkFreeBytes(neededBytes: number): Promise<void> {
    const path = this.#directory;
    const freeBytes = await this.#runtime.files.freeBytes(path).catch(() => null);
    if (freeBytes === null) return;
    if (freeBytes >= neededBytes) this.#isRoomKept = true;
    else if (freeBytes < this.keptFreeBytes / 2) this.#isRoomKept = false;
    if (freeBytes >= neededBytes || !this.#isRoomKept) return;
    const reason = "the remaining disk space is reserved for a snapshot";
    throw new FileError("ENOSPC", path, `Cannot write to "${path}": ${reason}`);
  }

  /** Closes and removes a spare file to free its disk space. */
  async discard({ file, path }: Pick<SpareSegment, "file" | "path">): Promise<void> {
    await file.close();
    // Ignore a failed removal, so that it does not hide the error that caused the discard.
    if (!this.#isClosed) await this.#runtime.files.remove(path).catch(() => {});
  }

  /**
   * Throws unless the process can open `OPEN_FILES_SPARE` more files. A roll opens directories to
   * sync them after its rename, and a failure at that point would stop the node. Writing a
   * snapshot, which lets the log free space, also needs a file descriptor.
   */
  async #checkOpenFiles(path: string): Promise<void> {
    const files: File[] = [];
    try {
      while (files.length < OPEN_FILES_SPARE) {
        files.push(await this.#runtime.files.open(path, "read"));
      }
    } finally {
      for (const file of files) await file.close();
    }
  }

  async #fill(file: File, bytes: number): Promise<void> {
    if (this.areReserved && await file.reserve(bytes)) await syncFile(file);
    else await this.#writeZeros(file, bytes);
    assert(await file.size() === bytes, () => `the spare has not ${bytes} bytes`);
  }

  async #writeZeros(file: File, bytes: number): Promise<void> {
    const zeros = new Uint8Array(Math.min(ZERO_SLICE_BYTES, bytes));
    for (let at = 0; at < bytes; at += zeros.length) {
      if (this.#isClosed) throw new AbandonedError("The log was closed");
      file.write([zeros.subarray(0, bytes - at)], at);
      await syncFile(file);
      if (!this.#isUrgent) await nextTurn(this.#runtime.clock);
    }
  }
}
