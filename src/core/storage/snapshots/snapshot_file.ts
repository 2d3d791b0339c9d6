/**
 * Reads and verifies snapshot files and backups, which have the same format. This code modifies
 * nothing, so tools can use it next to a running node.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { DAMAGED_DIRECTORY_FIX, encryptedSnapshotFix } from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { joinBytes } from "../../../base/bytes.ts";
import { BadDataError, RefusedError, StorageError } from "../../../base/errors.ts";
import { crc32 } from "../../../base/crypto/checksum.ts";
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

export const SNAPSHOT_READ_BYTES: number = 1024 * 1024;

const AGE_MAGIC = "age-encryption.org/";

export interface SequentialFile {
  /**
   * True if reading the end requires reading the whole file, as with an encrypted backup. Such a
   * file checks its own length at the first read.
   */
  readonly isSequential?: boolean;
  /** Yields the whole file, without the copy that `read` makes. It must not reuse a buffer. */
  blocks?(): AsyncIterable<Uint8Array>;
}

/**
 * Reads and checks only the header and the trailer of a snapshot.
 *
 * @param name The id and index from the file name, which the header must match. Null for a file
 * outside a data directory.
 * @throws {BadDataError} If the file is damaged, truncated or has a newer format.
 * @throws {StorageError} If the file cannot be read.
 */
export async function readSnapshotInfo(
  file: File & SequentialFile,
  name: Pick<SnapshotName, "snapshotId" | "lastIncludedIndex"> | null,
): Promise<StoredSnapshot> {
  try {
    const totalBytes = await file.size();
    const meta = decodeHeader(await readHeader(file));
    if (!file.isSequential) await checkTrailer(file, totalBytes);
    const isMatch = name === null || (meta.snapshotId === name.snapshotId &&
      meta.lastIncludedIndex === name.lastIncludedIndex);
    if (!isMatch) {
      throw new SnapshotFault(0, "the file was renamed: its header identifies another snapshot");
    }
    return { meta, totalBytes };
  } catch (error) {
    throw snapshotError(file.path, error);
  }
}

/**
 * Yields the state machine data of a snapshot, verifying each chunk first. The snapshot is known to
 * be complete only after the caller has iterated to the end.
 *
 * @throws {BadDataError} If the file is damaged or truncated.
 * @throws {StorageError} If the file cannot be read.
 */
export async function* readSnapshotState(
  file: File & SequentialFile,
  totalBytes: number,
): AsyncGenerator<Uint8Array, void> {
  const scanner = new SnapshotScanner();
  try {
    for await (const block of file.blocks?.() ?? readBlocks(file, totalBytes)) {
      yield* scanner.scan(block);
    }
    if (!scanner.isComplete) {
      throw new SnapshotFault(scanner.verifiedBytes, "the trailer is missing");
    }
  } catch (error) {
    throw snapshotError(file.path, error);
  }
}

async function* readBlocks(file: File, totalBytes: number): AsyncGenerator<Uint8Array, void> {
  for (let at = 0; at < totalBytes;) {
    const bytes = new Uint8Array(Math.min(SNAPSHOT_READ_BYTES, totalBytes - at));
    const count = await file.read(bytes, at);
    if (count === 0) throw new SnapshotFault(at, "the file is truncated");
    yield bytes.subarray(0, count);
    at += count;
  }
}

export class DamagedSnapshotError extends BadDataError {
  readonly path: string;

  constructor(
    message: string,
    { path, fix, cause }: { path: string; fix: readonly Words[]; cause: unknown },
  ) {
    super(message, fix, { cause });
    this.path = path;
  }
}

/** Converts a fault or a file error to an error for the user. Returns other errors unchanged. */
export function snapshotError(path: string, error: unknown): unknown {
  if (!(error instanceof SnapshotFault)) return asStorageError(`Cannot read "${path}"`, error);
  const { newerVersion, offset, message } = error;
  if (newerVersion !== null) return newerFormatError(path, newerVersion, SNAPSHOT_FORMAT_VERSION);
  return new DamagedSnapshotError(
    `The snapshot in "${path}" is damaged at offset ${offset}: ${message}`,
    { path, fix: DAMAGED_DIRECTORY_FIX, cause: error },
  );
}

/** Wraps a FileError in a StorageError, prefixed with `what`. Returns other errors unchanged. */
export function asStorageError(what: string, error: unknown): unknown {
  if (!(error instanceof FileError)) return error;
  const message = error.message.startsWith(what) ? error.message : `${what}: ${error.message}`;
  return new StorageError(message, { cause: error });
}

/** The result is shorter than the header if the file is truncated. */
async function readHeader(file: File): Promise<Uint8Array> {
  const first = new Uint8Array(CHECKED_HEADER_BYTES);
  const count = await file.read(first, 0);
  const bytes = new Uint8Array(headerBytes(first.subarray(0, count)));
  return bytes.subarray(0, await file.read(bytes, 0));
}

/** Validates the trailer without reading the chunks before it. */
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
 * Incrementally verifies the bytes of a snapshot, and extracts the state machine data. Buffers at
 * most one incomplete part (header, chunk or trailer).
 */
export class SnapshotScanner {
  #meta: SnapshotMeta | null = null;
  /** The file offset of the first part that is not verified yet. */
  #offset = 0;
  #isComplete = false;
  #checksum = 0;
  #chunkCount = 0;
  #stateBytes = 0;
  /** The buffered bytes, which start at `#offset`. */
  #buffers: Uint8Array[] = [];
  #bufferedBytes = 0;
  #neededBytes: number = CHECKED_HEADER_BYTES;

  /** Null until the header has been parsed. */
  get meta(): SnapshotMeta | null {
    return this.#meta;
  }

  /** The length of the prefix that consists of complete, verified parts. */
  get verifiedBytes(): number {
    return this.#offset;
  }

  get isComplete(): boolean {
    return this.#isComplete;
  }

  /**
   * Consumes the next bytes, and returns the state chunks that are now complete. The bytes are not
   * copied, so the caller must not modify them afterwards.
   *
   * @throws {SnapshotFault} If the bytes are invalid. The scanner cannot be used after that.
   */
  push(bytes: Uint8Array): Uint8Array[] {
    return [...this.scan(bytes)];
  }

  /**
   * Like `push`, but verifies each chunk only when it is requested. A caller that stops early is
   * therefore unaffected by later damage. Only a part that spans several buffers is copied.
   */
  *scan(bytes: Uint8Array): Generator<Uint8Array, void> {
    let rest = bytes;
    while (!this.#isComplete && this.#bufferedBytes + rest.length >= this.#neededBytes) {
      const taken = rest.subarray(0, this.#neededBytes - this.#bufferedBytes);
      const part = this.#bufferedBytes === 0 ? taken : joinBytes([...this.#buffers, taken]);
      this.#neededBytes = this.#partBytes(part);
      const hasOnlyItsStart = part.length < this.#neededBytes;
      if (hasOnlyItsStart) continue;
      if (this.#meta === null) this.#readHeader(part);
      else if (this.#readPart(part)) yield part.subarray(PART_HEADER_BYTES);
      rest = rest.subarray(taken.length);
      this.dropUnverified();
    }
    if (rest.length === 0) return;
    if (this.#isComplete) {
      throw new SnapshotFault(this.#offset, "there is unexpected data after the trailer");
    }
    this.#buffers.push(rest);
    this.#bufferedBytes += rest.length;
  }

  /** Discards the buffered bytes after `verifiedBytes`. The caller must push them again. */
  dropUnverified(): void {
    this.#buffers = [];
    this.#bufferedBytes = 0;
    this.#neededBytes = this.#meta === null ? CHECKED_HEADER_BYTES : PART_HEADER_BYTES;
  }

  /** Reads the length of the next part from its first bytes. */
  #partBytes(start: Uint8Array): number {
    if (this.#meta === null) return headerBytes(start);
    const header = decodePartHeader(start);
    if (header === null) throw new SnapshotFault(this.#offset, "expected a chunk or the trailer");
    return PART_HEADER_BYTES + header.length;
  }

  #readHeader(bytes: Uint8Array): void {
    assert(this.#offset === 0, () => `the header is at offset ${this.#offset}, expected 0`);
    this.#meta = decodeHeader(bytes);
    this.#checksum = crc32(bytes);
    this.#offset = bytes.length;
  }

  /** Verifies a complete part. Returns true for a chunk and false for the trailer. */
  #readPart(part: Uint8Array): boolean {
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
    if (!isChunk) this.#readTrailer(part);
    this.#checksum = header.checksum;
    this.#offset += part.length;
    if (isChunk) {
      this.#chunkCount += 1;
      this.#stateBytes += header.length;
    }
    return isChunk;
  }

  #readTrailer(part: Uint8Array): void {
    const { chunkCount, stateBytes, totalBytes, previousChecksum } = decodeTrailer(part);
    const isMatch = chunkCount === this.#chunkCount && stateBytes === this.#stateBytes &&
      totalBytes === this.#offset + part.length && previousChecksum === this.#checksum;
    if (!isMatch) {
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

export interface BackupProgress {
  readonly bytes: number;
  readonly totalBytes: number;
}

export type BackupListener = (progress: BackupProgress) => void;

const BACKUP_FIX = ["use another copy of this file, or one that was saved at another time"];

/**
 * Yields the verified state machine data of the snapshot file at `path`, like
 * {@linkcode readSnapshotState}.
 *
 * @throws {FileError} If the file cannot be opened.
 */
export async function* readBackup(
  runtime: Runtime,
  path: string,
  onProgress: BackupListener = () => {},
): AsyncGenerator<Uint8Array, void> {
  const file = await runtime.files.open(path, "read");
  let bytes = 0;
  try {
    const totalBytes = await file.size();
    for await (const chunk of readSnapshotState(file, totalBytes)) {
      bytes += chunk.length;
      onProgress({ bytes, totalBytes });
      yield chunk;
    }
    onProgress({ bytes: totalBytes, totalBytes });
  } catch (error) {
    throw withBackupAdvice(error);
  } finally {
    await file.close();
  }
}

/**
 * Reads the header and the trailer of the snapshot file at `path`.
 *
 * @throws {BadDataError} If either is damaged, or the file has a newer format.
 * @throws {RefusedError} If the file is encrypted.
 */
export async function readBackupInfo(runtime: Runtime, path: string): Promise<StoredSnapshot> {
  const file = await runtime.files.open(path, "read");
  try {
    return await readSnapshotInfo(file, null);
  } catch (error) {
    if (error instanceof DamagedSnapshotError) await refuseEncrypted(file);
    throw withBackupAdvice(error);
  } finally {
    await file.close();
  }
}

/** True if `head` is the start of a file that is encrypted in the age format. */
export function isAgeFile(head: Uint8Array): boolean {
  return new TextDecoder().decode(head.subarray(0, AGE_MAGIC.length)) === AGE_MAGIC;
}

async function refuseEncrypted(file: File): Promise<void> {
  const head = new Uint8Array(AGE_MAGIC.length);
  // If this read fails, the caller reports its own error.
  await file.read(head, 0).catch(() => {});
  if (!isAgeFile(head)) return;
  throw new RefusedError(`Cannot read "${file.path}" as a snapshot: it is encrypted`, [], {
    fix: encryptedSnapshotFix(file.path),
  });
}

/**
 * Verifies every byte of the snapshot file at `path`.
 *
 * @throws {BadDataError} If the file is damaged, incomplete or has a newer format.
 */
export async function verifyBackup(
  runtime: Runtime,
  path: string,
  onProgress: BackupListener = () => {},
): Promise<StoredSnapshot> {
  const snapshot = await readBackupInfo(runtime, path);
  for await (const _ of readBackup(runtime, path, onProgress));
  return snapshot;
}

/**
 * Passes `state` to `inspect`, and then reads it to its end. It rejects on any damage, even if
 * `inspect` has caught that error or has closed its input early.
 */
export async function verifyWhileReading<Result>(
  state: AsyncGenerator<Uint8Array, void>,
  inspect: (state: AsyncIterable<Uint8Array>) => Promise<Result>,
): Promise<Result> {
  // A failed generator looks complete to the next call, so its error is kept.
  let failure: { readonly error: unknown } | undefined;
  const next = async (): Promise<IteratorResult<Uint8Array, void>> => {
    if (failure !== undefined) throw failure.error;
    return await state.next().catch((error) => {
      failure = { error };
      throw error;
    });
  };
  const unclosable = { [Symbol.asyncIterator]: () => ({ next }) };
  try {
    const result = await inspect(unclosable);
    for await (const _ of unclosable);
    return result;
  } finally {
    await state.return();
  }
}

/** Replaces the advice for a damaged data directory with the advice for a damaged backup. */
function withBackupAdvice(error: unknown): unknown {
  if (!(error instanceof DamagedSnapshotError)) return error;
  return new DamagedSnapshotError(error.message, {
    path: error.path,
    fix: BACKUP_FIX,
    cause: error,
  });
}
