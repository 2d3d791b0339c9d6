/**
 * Preallocates segment files ("spares") before the log needs them.
 *
 * An fsync is cheapest on a file whose blocks are already written, so each spare is filled with
 * zeros in advance. This writes every byte twice. For large write units that is not worth the cost,
 * and the space is only reserved if the OS supports that. A sparse file would be unsafe, because it
 * could run out of disk space in the middle of a write.
 *
 * One process may have a hundred small logs. So the first segment is small, and each roll doubles
 * the size of the spares, up to the full segment size.
 *
 * A spare is removed if disk space or file descriptors run out. The log can still use the rest of
 * its last segment, which leaves time to report the shortage.
 */
import { assert } from "../../../base/assert.ts";
import { SEGMENT_BYTES_MIN, SEGMENT_BYTES_STEP, SEGMENT_FIRST_PART } from "../../../base/limits.ts";
import { nextTurn } from "../../../base/runtime/next_turn.ts";
import { type File, FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { isResourceShortage, NoSpaceError } from "../storage_errors.ts";
import {
  createPlaceCheck,
  openInFolder,
  type PlaceCheck,
  syncFile,
  ZERO_SLICE_BYTES,
} from "../sync_file.ts";

/** A file that reads as zeros. Its contents are durable, but its name is not yet. */
interface SpareSegment {
  readonly file: File;
  readonly path: string;
  readonly bytes: number;
  readonly isInPlace: PlaceCheck;
}

/** The number of file descriptors that must still be available after a spare is opened. */
const OPEN_FILES_SPARE = 2;

/** Thrown internally if the log is closed while a spare is being filled. */
class AbandonedError extends Error {}

export class SpareSegments {
  readonly #runtime: Runtime;
  readonly #directory: string;
  readonly fullSegmentBytes: number;
  #nextSpareBytes: number;
  /** If true, spares are reserved instead of filled with zeros. */
  skipsZeroFill = false;
  /** The disk space that spares must leave free, so that a snapshot can be written. */
  keptFreeBytes = 0;
  /** Awaited before each spare is created, so that `keptFreeBytes` is current. */
  updateKeptFreeBytes: (() => Promise<void>) | null = null;
  /** Called after each attempt to prepare a spare, with the error if it lacked space. */
  onPrepared: (error: NoSpaceError | null) => void = () => {};
  #lastFileNumber = 0;
  /** The spare that is ready or being prepared. Resolves to null on failure. */
  #nextSpare: Promise<SpareSegment | null> | null = null;
  #isReady = false;
  #isUrgent = false;
  #isClosed = false;

  constructor(runtime: Runtime, directory: string, fullBytes: number) {
    assert(fullBytes % 512 === 0, () => `segment size ${fullBytes} is not a multiple of 512`);
    this.#runtime = runtime;
    this.#directory = directory;
    this.fullSegmentBytes = fullBytes;
    this.#nextSpareBytes = Math.min(fullBytes, SEGMENT_BYTES_MIN);
    this.growTo(fullBytes * SEGMENT_FIRST_PART);
  }

  growTo(bytes: number): void {
    const roundedBytes = Math.ceil(bytes / SEGMENT_BYTES_STEP) * SEGMENT_BYTES_STEP;
    this.#nextSpareBytes = Math.min(
      this.fullSegmentBytes,
      Math.max(this.#nextSpareBytes, roundedBytes),
    );
  }

  shrink(): void {
    this.#nextSpareBytes = Math.min(this.fullSegmentBytes, SEGMENT_BYTES_MIN);
  }

  get isReady(): boolean {
    return this.#isReady;
  }

  async clear(): Promise<void> {
    assert(this.#nextSpare === null, "another spare segment is being prepared");
    const { files } = this.#runtime;
    const names = (await files.readDirectory(this.#directory)).filter(isSpareName);
    for (const name of names) await files.remove(`${this.#directory}/${name}`);
    assert(
      this.#lastFileNumber === 0,
      () => `${this.#lastFileNumber} spare segments were already created`,
    );
  }

  /** Starts preparing the next spare. If this fails, `take` tries again and throws the error. */
  prepare(): void {
    assert(!this.#isClosed, "the log is closed");
    if (this.#nextSpare !== null) return;
    this.#isUrgent = false;
    const prepared = this.#createSpare(this.#nextSpareBytes).then((spare) => {
      if (this.#nextSpare !== prepared) return spare;
      this.#isReady = true;
      this.onPrepared(null);
      return spare;
    }, (error) => {
      if (this.#nextSpare === prepared) this.#nextSpare = null;
      if (!this.#isClosed) this.onPrepared(error instanceof NoSpaceError ? error : null);
      return null;
    });
    this.#nextSpare = prepared;
  }

  /** Returns a spare of at least `bytes`. Throws a NoSpaceError during a shortage. */
  async take(bytes: number): Promise<SpareSegment> {
    assert(!this.#isClosed, "the log is closed");
    this.#isUrgent = true;
    if (bytes > this.fullSegmentBytes) return this.#createSpare(bytes);
    // Grow first, so that later spares are large enough even if this attempt runs out of space.
    this.growTo(bytes);
    const prepared = this.#nextSpare;
    this.#nextSpare = null;
    this.#isReady = false;
    const spare = await prepared;
    if (spare !== null && spare.bytes >= bytes) return spare;
    // A spare that is too small would block the preparation of a larger one.
    if (spare !== null) await this.discard(spare);
    return await this.#createSpare(this.#nextSpareBytes);
  }

  async close(): Promise<void> {
    assert(!this.#isClosed, "the spare segments are already closed");
    this.#isClosed = true;
    const spare = await this.#nextSpare;
    await spare?.file.close();
  }

  async #createSpare(bytes: number): Promise<SpareSegment> {
    this.#lastFileNumber += 1;
    const path = `${this.#directory}/${this.#lastFileNumber}.spare`;
    try {
      if (this.updateKeptFreeBytes !== null) await this.updateKeptFreeBytes();
      if (this.keptFreeBytes > 0) await this.#checkFreeBytes(bytes);
      const file = await openInFolder(this.#runtime.files, path, "create");
      const isInPlace = await createPlaceCheck(this.#runtime.files, file);
      try {
        await this.#checkFreeDescriptors(path);
        await this.#preallocateFile(file, bytes);
      } catch (error) {
        await this.discard({ file, path });
        throw error;
      }
      return { file, path, bytes, isInPlace };
    } catch (error) {
      const neededBytes = bytes + this.keptFreeBytes;
      throw isResourceShortage(error) ? new NoSpaceError(neededBytes, error) : error;
    }
  }

  /** Throws ENOSPC if a spare of `bytes` would use the space that is kept free for a snapshot. */
  async #checkFreeBytes(bytes: number): Promise<void> {
    const path = this.#directory;
    const freeBytes = await this.#runtime.files.freeBytes(path).catch(() => null);
    if (freeBytes === null || freeBytes >= bytes + this.keptFreeBytes) return;
    const reason = "the remaining disk space is reserved for a snapshot";
    throw new FileError("ENOSPC", path, `Cannot write to "${path}": ${reason}`);
  }

  async discard({ file, path }: Pick<SpareSegment, "file" | "path">): Promise<void> {
    await file.close();
    // A failed removal must not hide the error that caused the discard.
    if (!this.#isClosed) await this.#runtime.files.remove(path).catch(() => {});
  }

  /**
   * A roll opens directories after its rename, and a failure at that point would stop the node. A
   * snapshot, which lets the log free space, also needs a file descriptor.
   */
  async #checkFreeDescriptors(path: string): Promise<void> {
    const files: File[] = [];
    try {
      while (files.length < OPEN_FILES_SPARE) {
        files.push(await this.#runtime.files.open(path, "read"));
      }
    } finally {
      for (const file of files) await file.close();
    }
  }

  async #preallocateFile(file: File, bytes: number): Promise<void> {
    if (this.skipsZeroFill && await file.reserve(bytes)) await syncFile(file);
    else await this.#writeZeros(file, bytes);
    assert(await file.size() === bytes, () => `the spare segment does not have ${bytes} bytes`);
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

/** True for the files that a node creates in `spare/`: segments, and the write probe. */
export function isSpareName(name: string): boolean {
  return /^(?:\d+\.spare|write_probe)$/.test(name);
}
