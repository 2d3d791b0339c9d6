/**
 * Stores the snapshots of a rehearsal. Large ones go to temporary files, so memory use does not
 * grow with their number or size.
 *
 * Equal contents are stored once and returned as the same object. Two values from one spool
 * therefore have the same bytes exactly if they are `===`.
 *
 * @module
 */
import { isSameBytes, joinBytes } from "../../base/bytes.ts";
import { StorageError } from "../../base/errors.ts";
import { REHEARSAL_MEMORY_BYTES_MAX } from "../../base/limits.ts";
import { crc32 } from "../../base/crypto/checksum.ts";
import type { TemporaryFile, TemporaryFiles } from "../../base/runtime/temporary_files.ts";

const BLOCK_BYTES = 256 * 1024;

/** Immutable bytes in a `Spool`. */
export interface SpooledBytes {
  readonly length: number;
  /** Fills `target`. The range must not exceed `length`. */
  read(target: Uint8Array, position: number): void;
}

interface SpoolWriter {
  /** The caller may reuse `chunk` afterwards. */
  append(chunk: Uint8Array): void;
  finish(): SpooledBytes;
}

interface Entry {
  file: TemporaryFile | null;
  /** Null until the writer has finished. */
  stored: { readonly bytes: SpooledBytes; readonly checksum: number } | null;
}

export class Spool {
  readonly #files: TemporaryFiles;
  readonly #entries = new Set<Entry>();
  #failure: StorageError | null = null;

  constructor(files: TemporaryFiles) {
    this.#files = files;
  }

  store(chunks: Iterator<Uint8Array, void>): SpooledBytes {
    const writer = this.openWriter();
    for (const chunk of { [Symbol.iterator]: () => chunks }) writer.append(chunk);
    return writer.finish();
  }

  async storeAsync(chunks: AsyncIterable<Uint8Array>): Promise<SpooledBytes> {
    const writer = this.openWriter();
    for await (const chunk of chunks) writer.append(chunk);
    return writer.finish();
  }

  openWriter(): SpoolWriter {
    const entry: Entry = { file: null, stored: null };
    this.#entries.add(entry);
    let pending: Uint8Array[] = [];
    let [length, pendingBytes, checksum] = [0, 0, 0];
    const flush = (): void => {
      this.#withStorageError(() =>
        (entry.file ??= this.#files.createFile()).append(joinBytes(pending))
      );
      [pending, pendingBytes] = [[], 0];
    };
    return {
      append: (chunk) => {
        for (let start = 0; start < chunk.length; start += BLOCK_BYTES) {
          const part = chunk.slice(start, start + BLOCK_BYTES);
          checksum = crc32(part, checksum);
          length += part.length;
          pendingBytes += part.length;
          pending.push(part);
          if (length > REHEARSAL_MEMORY_BYTES_MAX && pendingBytes >= BLOCK_BYTES) flush();
        }
      },
      finish: () => {
        if (entry.file !== null) flush();
        const read = entry.file === null
          ? asSpooledBytes(joinBytes(pending)).read
          : this.#createReader(entry.file);
        pending = [];
        return this.#deduplicateEntry(entry, { bytes: { length, read }, checksum });
      },
    };
  }

  /** Runs `work`, and then deletes everything that was first stored during that time. */
  async withCleanup<Result>(work: () => Promise<Result>): Promise<Result> {
    const before = new Set(this.#entries);
    try {
      return await work();
    } finally {
      for (const entry of this.#entries) if (!before.has(entry)) this.#delete(entry);
    }
  }

  /** Lets a caller tell a failure of the temporary files from a fault of the state machine. */
  throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  #deduplicateEntry(entry: Entry, own: NonNullable<Entry["stored"]>): SpooledBytes {
    for (const { stored } of this.#entries) {
      if (stored?.checksum !== own.checksum || stored.bytes.length !== own.bytes.length) continue;
      if (commonPrefixLength(stored.bytes, own.bytes) < own.bytes.length) continue;
      this.#delete(entry);
      return stored.bytes;
    }
    entry.stored = own;
    return own.bytes;
  }

  #delete(entry: Entry): void {
    this.#entries.delete(entry);
    entry.file?.close();
  }

  #createReader(file: TemporaryFile): SpooledBytes["read"] {
    return (target, position) => this.#withStorageError(() => file.read(target, position));
  }

  #withStorageError(call: () => void): void {
    try {
      call();
    } catch (cause) {
      const message = `Cannot store the rehearsal's snapshots: ${(cause as Error).message}`;
      const fix = ["set TMPDIR to a writable directory with space for about ten snapshots"];
      throw this.#failure ??= new StorageError(message, { cause, fix });
    }
  }
}

/** Wraps an array without copying it or adding it to a spool. */
export function asSpooledBytes(bytes: Uint8Array): SpooledBytes {
  return {
    length: bytes.length,
    read: (target, position) => target.set(bytes.subarray(position, position + target.length)),
  };
}

/**
 * Yields the bytes in blocks. Each is a new array, so that a state machine may retain or modify it.
 */
export async function* chunksOf(bytes: SpooledBytes): AsyncGenerator<Uint8Array, void> {
  for (const block of blocksOf(bytes)) yield block.slice();
}

/** Yields the bytes in blocks. Each block is valid only until the next one is read. */
export function* blocksOf(bytes: SpooledBytes): Generator<Uint8Array, void> {
  const buffer = new Uint8Array(Math.min(BLOCK_BYTES, bytes.length));
  for (let position = 0; position < bytes.length; position += BLOCK_BYTES) {
    const block = buffer.subarray(0, bytes.length - position);
    bytes.read(block, position);
    yield block;
  }
}

/** Returns the number of leading bytes that are equal. */
export function commonPrefixLength(one: SpooledBytes, other: SpooledBytes): number {
  const others = blocksOf(other);
  let length = 0;
  for (const block of blocksOf(one)) {
    const otherBlock = others.next().value ?? new Uint8Array(0);
    if (!isSameBytes(block, otherBlock)) {
      let at = 0;
      while (at < block.length && block[at] === otherBlock[at]) at += 1;
      return length + at;
    }
    length += block.length;
  }
  return length;
}
