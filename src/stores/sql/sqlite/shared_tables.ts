/**
 * Keeps the tables of checksums in memory that the node shares with its SQLite processes. An entry
 * has 4 bytes, so the table of a database of 1 GiB takes 1 MiB.
 *
 * @module
 */
import { MemoryFile } from "../../../base/runtime/shared/memory_file.ts";
import type { ChecksumTable, ChecksumTables } from "../protocol/block_checksums.ts";

const ENTRY_BYTES = Uint32Array.BYTES_PER_ELEMENT;

class SharedTable implements ChecksumTable {
  readonly #file: MemoryFile;
  readonly #entry = new Uint32Array(new ArrayBuffer(ENTRY_BYTES));
  readonly #entryBytes = new Uint8Array(this.#entry.buffer);

  constructor(file: MemoryFile) {
    this.#file = file;
  }

  get descriptor(): number {
    return this.#file.descriptor;
  }

  get(index: number): number {
    this.#file.read(this.#entryBytes, index * ENTRY_BYTES);
    return this.#entry[0]!;
  }

  set(firstIndex: number, { buffer, byteOffset, byteLength }: Uint32Array): void {
    if (byteLength === 0) return;
    this.#file.write(new Uint8Array(buffer, byteOffset, byteLength), firstIndex * ENTRY_BYTES);
  }

  truncate(index: number): void {
    this.#file.truncate(index * ENTRY_BYTES);
  }

  close(): void {
    this.#file.close();
  }
}

/** Throws without Linux or FFI. */
export function createSharedTables(): ChecksumTables {
  const database = new SharedTable(MemoryFile.create("raft-checksums-database"));
  try {
    return { database, wal: new SharedTable(MemoryFile.create("raft-checksums-wal")) };
  } catch (error) {
    database.close();
    throw error;
  }
}

/** Returns the table that a process has inherited from the node. */
export function inheritedTable(descriptor: number): ChecksumTable {
  return new SharedTable(new MemoryFile(descriptor));
}
