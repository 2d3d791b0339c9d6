/**
 * The reader of a snapshot file: of its two ends, or of all of it. It changes nothing, so it serves
 * a node, a reader beside a running node, and a backup: a file that was copied elsewhere.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { DAMAGED_DIRECTORY_FIX } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { BadDataError, StorageError } from "../../../base/errors.ts";
import { crc32 } from "../../../base/runtime/checksum.ts";
import { type File, FileError, type Runtime } from "../../../base/runtime/runtime.ts";
import { CHECKED_HEADER_BYTES } from "../checked_message.ts";
import { newerFormatError } from "../storage_errors.ts";
import {
  decodeHeader,
  decodePartHeader,
  decodeTrailer,
  headerBytes,
  PART_HEADER_BYTES,
  partChecksum,
  SNAPSHOT_FORMAT_VERSION,
  SnapshotFault,
  type SnapshotMeta,
  type SnapshotName,
  TRAILER_BYTES,
} from "./snapshot_format.ts";
import type { StoredSnapshot } from "./snapshot_store.ts";

/** How much one read of a file that is verified takes. */
export const SNAPSHOT_READ_BYTES: number = 256 * 1024;

/**
 * Reads the header and the trailer of a snapshot; whether all of it is good,
 * {@linkcode readSnapshotState} says.
 *
 * @param name What the file's name says, where it is one of a data directory.
 * @throws {BadDataError} If the file is damaged, cut or of a newer version.
 * @throws {StorageError} If it cannot be read.
 */
export async function readSnapshotEnds(
  file: File,
  name: Pick<SnapshotName, "snapshotId" | "lastIncludedIndex"> | null,
): Promise<StoredSnapshot> {
  try {
    const totalBytes = await file.size();
    const meta = decodeHeader(await readHeader(file));
    await checkTrailer(file, totalBytes);
    const isRight = name === null || (meta.snapshotId === name.snapshotId &&
      meta.lastIncludedIndex === name.lastIncludedIndex);
    if (!isRight) {
      throw new SnapshotFault(0, "the file was renamed: its header identifies another snapshot");
    }
    return { meta, totalBytes };
  } catch (error) {
    throw snapshotError(file.path, error);
  }
}

/**
 * The state that a snapshot carries, each chunk verified before it is handed out. Whoever uses it
 * must draw it to the end: only then is it known to be whole.
 *
 * @param totalBytes The size of the file.
 * @throws {BadDataError} If it is damaged or cut.
 * @throws {StorageError} If it cannot be read.
 */
export async function* readSnapshotState(
  file: File,
  totalBytes: number,
): AsyncGenerator<Uint8Array, void> {
  const scanner = new SnapshotScanner();
  try {
    for (let at = 0; at < totalBytes;) {
      const bytes = new Uint8Array(Math.min(SNAPSHOT_READ_BYTES, totalBytes - at));
      const count = await file.read(bytes, at);
      if (count === 0) throw new SnapshotFault(at, "the file is truncated");
      yield* scanner.push(bytes.subarray(0, count));
      at += count;
    }
    if (!scanner.isComplete) {
      throw new SnapshotFault(scanner.verifiedBytes, "the trailer is missing");
    }
  } catch (error) {
    throw snapshotError(file.path, error);
  }
}

/** A snapshot file or a backup is damaged. */
export class DamagedSnapshotError extends BadDataError {
  /** The damaged file. */
  readonly path: string;

  /** Creates the error. */
  constructor(
    message: string,
    { path, fix, cause }: { path: string; fix: readonly Words[]; cause: unknown },
  ) {
    super(message, fix, { cause });
    this.path = path;
  }
}

/** The error for a file that cannot be trusted, or read; every other error as it is. */
export function snapshotError(path: string, error: unknown): unknown {
  if (!(error instanceof SnapshotFault)) return asStorageError(`Cannot read "${path}"`, error);
  const { newerVersion, offset, message } = error;
  if (newerVersion !== null) {
    return newerFormatError(path, { found: newerVersion, known: SNAPSHOT_FORMAT_VERSION });
  }
  return new DamagedSnapshotError(
    `The snapshot in "${path}" is damaged at offset ${offset}: ${message}`,
    { path, fix: DAMAGED_DIRECTORY_FIX, cause: error },
  );
}

/** A StorageError around a failed call to a file; every other error as it is. */
export function asStorageError(what: string, error: unknown): unknown {
  if (!(error instanceof FileError)) return error;
  // Where the call says the same, once is enough.
  const message = error.message.startsWith(what) ? error.message : `${what}: ${error.message}`;
  return new StorageError(message, { cause: error });
}

/** The bytes of the header, as far as the file has them. */
async function readHeader(file: File): Promise<Uint8Array> {
  const first = new Uint8Array(CHECKED_HEADER_BYTES);
  const count = await file.read(first, 0);
  const bytes = new Uint8Array(headerBytes(first.subarray(0, count)));
  return bytes.subarray(0, await file.read(bytes, 0));
}

/** Judges the trailer by itself. */
async function checkTrailer(file: File, totalBytes: number): Promise<void> {
  const offset = Math.max(0, totalBytes - TRAILER_BYTES);
  const bytes = new Uint8Array(TRAILER_BYTES);
  const count = await file.read(bytes, offset);
  const header = count === TRAILER_BYTES ? decodePartHeader(bytes) : null;
  const trailer = decodeTrailer(bytes);
  const isGood = header?.kind === "trailer" && trailer.totalBytes === totalBytes &&
    partChecksum(bytes, trailer.previousChecksum) === header.checksum;
  if (!isGood) throw new SnapshotFault(offset, "the file does not end with its trailer");
}

/**
 * Verifies a snapshot as its bytes come along, from a file or from a connection, and hands out the
 * state that it carries. It holds at most one part that is not complete.
 */
export class SnapshotScanner {
  #meta: SnapshotMeta | null = null;
  /** Where the first part that is not verified starts. */
  #offset = 0;
  #isComplete = false;
  #checksum = 0;
  #chunkCount = 0;
  #stateBytes = 0;
  /** The bytes from #offset on. */
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  /** How many of them the next step needs. */
  #needed: number = CHECKED_HEADER_BYTES;

  /** What the snapshot covers, once its header is there. */
  get meta(): SnapshotMeta | null {
    return this.#meta;
  }

  /** How many bytes from the start are whole parts, and verified. */
  get verifiedBytes(): number {
    return this.#offset;
  }

  /** Whether everything is there, up to a trailer that fits. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /**
   * Takes the next bytes, of which it keeps views, and returns the chunks of the state that they
   * complete.
   *
   * @throws {SnapshotFault} If they do not go on as a snapshot; the scanner is of no use then.
   */
  push(bytes: Uint8Array): Uint8Array[] {
    this.#held.push(bytes);
    this.#heldBytes += bytes.length;
    const chunks: Uint8Array[] = [];
    if (this.#heldBytes >= this.#needed && !this.#isComplete) {
      let rest = this.#held.length === 1 ? this.#held[0]! : joinBytes(this.#held);
      this.#needed = this.#partBytes(rest);
      while (rest.length >= this.#needed && !this.#isComplete) {
        const part = rest.subarray(0, this.#needed);
        rest = rest.subarray(this.#needed);
        if (this.#meta === null) this.#takeHeader(part);
        else if (this.#takePart(part)) chunks.push(part.subarray(PART_HEADER_BYTES));
        this.#needed = this.#partBytes(rest);
      }
      this.#held = [rest];
      this.#heldBytes = rest.length;
    }
    if (this.#isComplete && this.#heldBytes > 0) {
      throw new SnapshotFault(this.#offset, "there is unexpected data after the trailer");
    }
    return chunks;
  }

  /** Forgets the bytes behind what is verified: they are to come again. */
  dropRest(): void {
    this.#held = [];
    this.#heldBytes = 0;
    this.#needed = this.#meta === null ? CHECKED_HEADER_BYTES : PART_HEADER_BYTES;
  }

  /** The length of the part at the start of `rest`, or of what tells it. */
  #partBytes(rest: Uint8Array): number {
    if (this.#meta === null) {
      return rest.length < CHECKED_HEADER_BYTES ? CHECKED_HEADER_BYTES : headerBytes(rest);
    }
    if (rest.length < PART_HEADER_BYTES || this.#isComplete) return PART_HEADER_BYTES;
    const header = decodePartHeader(rest);
    if (header === null) throw new SnapshotFault(this.#offset, "expected a chunk or the trailer");
    return PART_HEADER_BYTES + header.length;
  }

  #takeHeader(bytes: Uint8Array): void {
    assert(this.#offset === 0, () => `the header is at ${this.#offset}`);
    this.#meta = decodeHeader(bytes);
    this.#checksum = crc32(bytes);
    this.#offset = bytes.length;
  }

  /** Verifies a whole part; true for a chunk. */
  #takePart(part: Uint8Array): boolean {
    const header = decodePartHeader(part);
    assert(header !== null, () => `the part at ${this.#offset} has changed`);
    if (partChecksum(part, this.#checksum) !== header.checksum) {
      throw new SnapshotFault(this.#offset, `the checksum of the ${header.kind} is wrong`);
    }
    if (header.number !== this.#chunkCount) {
      const fault = `found part ${header.number}, expected part ${this.#chunkCount}`;
      throw new SnapshotFault(this.#offset, fault);
    }
    const isChunk = header.kind === "chunk";
    if (!isChunk) this.#takeTrailer(part);
    this.#checksum = header.checksum;
    this.#offset += part.length;
    if (isChunk) {
      this.#chunkCount += 1;
      this.#stateBytes += header.length;
    }
    return isChunk;
  }

  #takeTrailer(part: Uint8Array): void {
    const { chunkCount, stateBytes, totalBytes, previousChecksum } = decodeTrailer(part);
    const isRight = chunkCount === this.#chunkCount && stateBytes === this.#stateBytes &&
      totalBytes === this.#offset + part.length && previousChecksum === this.#checksum;
    if (!isRight) {
      throw new SnapshotFault(
        this.#offset,
        `the trailer records ${chunkCount} chunks with ${stateBytes} bytes and a file size of ` +
          `${totalBytes} bytes, but the file has ${this.#chunkCount} chunks with ` +
          `${this.#stateBytes} bytes`,
      );
    }
    this.#isComplete = true;
  }
}

/** How far the reading of a file is, in bytes. */
export interface BackupProgress {
  readonly bytes: number;
  readonly totalBytes: number;
}

/** Hears how far the reading of a file is. */
export type BackupListener = (progress: BackupProgress) => void;

/** What can be done about a backup that is damaged. */
const FIX = ["use another copy of this file, or one that was saved at another time"];

/**
 * The state that the snapshot file at `path` carries, in chunks, each verified before it is handed
 * out. Only whoever draws it to its end knows that the file is whole.
 *
 * @throws {BadDataError} If the file is no whole snapshot, or one of a newer program.
 * @throws {FileError} If it cannot be opened; what fails later is a StorageError.
 */
export async function* readBackup(
  runtime: Runtime,
  path: string,
  progressed: BackupListener = () => {},
): AsyncGenerator<Uint8Array, void> {
  const file = await runtime.files.open(path, "read");
  let bytes = 0;
  try {
    const totalBytes = await file.size();
    for await (const chunk of readSnapshotState(file, totalBytes)) {
      bytes += chunk.length;
      progressed({ bytes, totalBytes });
      yield chunk;
    }
    progressed({ bytes: totalBytes, totalBytes });
  } catch (error) {
    throw backupError(error);
  } finally {
    await file.close();
  }
}

/**
 * Reads header and trailer of the snapshot file at `path`.
 *
 * @throws {BadDataError} If one of them is bad, or of a newer program.
 */
export async function readBackupEnds(runtime: Runtime, path: string): Promise<StoredSnapshot> {
  const file = await runtime.files.open(path, "read");
  try {
    return await readSnapshotEnds(file, null);
  } catch (error) {
    throw backupError(error);
  } finally {
    await file.close();
  }
}

/**
 * Verifies every byte of the snapshot file at `path`.
 *
 * @returns What it covers, and its length.
 * @throws {BadDataError} If it is no whole snapshot, or one of a newer program.
 */
export async function verifyBackup(
  runtime: Runtime,
  path: string,
  progressed: BackupListener = () => {},
): Promise<StoredSnapshot> {
  const snapshot = await readBackupEnds(runtime, path);
  for await (const _ of readBackup(runtime, path, progressed));
  return snapshot;
}

/** A backup is not a part of a data directory, so other things help. */
function backupError(error: unknown): unknown {
  if (!(error instanceof DamagedSnapshotError)) return error;
  return new DamagedSnapshotError(error.message, { path: error.path, fix: FIX, cause: error });
}
