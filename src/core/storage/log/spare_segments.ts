/**
 * Segment files that are prepared before they are needed. A sync is cheapest on a file whose blocks
 * are written already, so a segment is filled with zeros beforehand, in slices between which the
 * loop goes on, and synced. That writes every byte twice, so where units are so large that a
 * cheaper sync is not worth it, the room is only reserved, where the system can: the file reads as
 * zeros as well, and cannot run out of room either. (A sparse file could, in the middle of a write,
 * whose effect would be unknown.)
 *
 * Many logs never get much to hold, and a process may have a hundred. So the first segment of a log
 * is small, and each roll doubles the size of the spares until they have the full one.
 *
 * A spare lies in the spare directory under a number until it gets its header and its name. Nothing
 * in that directory is ever read: whatever is found there at opening is removed.
 *
 * Where there is no room for a spare its file is removed again: the log has the rest of its last
 * segment, and time to say so (segmented_log.ts). So it is where the process may open no file
 * beyond the spare.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { SEGMENT_BYTES_MIN, SEGMENT_BYTES_STEP, SEGMENT_FIRST_PART } from "../../../base/limits.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
import { type File, FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { isShortage, NoRoomError } from "../storage_errors.ts";
import { syncFile, ZERO_SLICE_BYTES } from "../sync_file.ts";

/** A file of zeros, written or reserved, durable but for its name. */
interface SpareSegment {
  readonly file: File;
  readonly path: string;
  readonly bytes: number;
}

/** How many files more than the spare must be allowed. */
const OPEN_FILES_SPARE = 2;

/** Thrown inside when the log closes while a spare is being filled. */
class AbandonedError extends Error {}

/** The maker of spare segments. */
export class SpareSegments {
  readonly #runtime: Runtime;
  readonly #directory: string;
  readonly #fullBytes: number;
  /** The size of the next spare; it grows up to the full one. */
  #bytes: number;
  /** Whether the room of a spare is reserved, where the system can, and not filled with zeros. */
  areReserved = false;
  /** The room on the disk that is somebody else's. */
  keptFreeBytes = 0;
  /** Whether there was enough of it, so that it can be kept. */
  #isRoomKept = false;
  /** Called when a spare was prepared, with why there is no room for it, or with null. */
  onPrepared: (error: NoRoomError | null) => void = () => {};
  #number = 0;
  /** What is being prepared, or is; resolves to null where that failed. */
  #prepared: Promise<SpareSegment | null> | null = null;
  #isReady = false;
  #isUrgent = false;
  #isClosed = false;

  /** Prepares segments in `directory` that grow to `fullBytes`. */
  constructor(runtime: Runtime, directory: string, fullBytes: number) {
    assert(fullBytes % 512 === 0, () => `a segment has ${fullBytes} bytes, want whole sectors`);
    this.#runtime = runtime;
    this.#directory = directory;
    this.#fullBytes = fullBytes;
    this.#bytes = Math.min(fullBytes, SEGMENT_BYTES_MIN);
    this.growTo(fullBytes * SEGMENT_FIRST_PART);
  }

  /** Has the spares that are begun from now on take at least `bytes`, or the full size. */
  growTo(bytes: number): void {
    const wholeBytes = Math.ceil(bytes / SEGMENT_BYTES_STEP) * SEGMENT_BYTES_STEP;
    this.#bytes = Math.min(this.#fullBytes, Math.max(this.#bytes, wholeBytes));
  }

  /** Has the spares that are begun from now on take the least size, from which they grow again. */
  shrink(): void {
    this.#bytes = Math.min(this.#fullBytes, SEGMENT_BYTES_MIN);
  }

  /** Whether a spare is prepared. */
  get isReady(): boolean {
    return this.#isReady;
  }

  /** Removes what an earlier process left in the directory. */
  async clear(): Promise<void> {
    assert(this.#prepared === null, "a spare is being prepared");
    const { files } = this.#runtime;
    const names = await files.readDirectory(this.#directory);
    for (const name of names) await files.remove(`${this.#directory}/${name}`);
    assert(this.#number === 0, () => `${this.#number} spares were made before`);
  }

  /** Starts to prepare the next segment, unless one is prepared. A failure shows at `take`. */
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
      // Any other failure shows where the segment is taken.
      if (!this.#isClosed) this.onPrepared(error instanceof NoRoomError ? error : null);
      return null;
    });
    this.#prepared = prepared;
  }

  /**
   * A segment of at least `bytes`: the prepared one where it is large enough, else a new one.
   *
   * @throws {NoRoomError} If there is no room for it.
   */
  async take(bytes: number): Promise<SpareSegment> {
    assert(!this.#isClosed, "the log is closed");
    this.#isUrgent = true;
    if (bytes > this.#fullBytes) return this.#make(bytes);
    // Where there is no room for it now, the spare that is prepared later is large enough.
    this.growTo(bytes);
    const prepared = this.#prepared;
    this.#prepared = null;
    this.#isReady = false;
    const spare = await prepared;
    if (spare !== null && spare.bytes >= bytes) return spare;
    // One that the log has outgrown would keep every further one from being prepared.
    if (spare !== null) await this.discard(spare);
    return await this.#make(this.#bytes);
  }

  /** Gives up what is prepared. */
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
   * Fails where a file would take what is kept free. Where that was never there, or much of it is
   * gone, there is nothing to keep: rather the log has the rest.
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

  /** Closes and removes a file of the directory, to give its room back. */
  async discard({ file, path }: Pick<SpareSegment, "file" | "path">): Promise<void> {
    await file.close();
    // That the room could not be given back matters less than why it is.
    if (!this.#isClosed) await this.#runtime.files.remove(path).catch(() => {});
  }

  /**
   * Fails where no further files may be opened. A roll syncs directories behind its rename, where a
   * failure would end the node, and a snapshot, which makes room, is a file as well.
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
