/**
 * Keeps the tables of checksums in memory that the node shares with its SQLite processes. An entry
 * has 4 bytes, so the table of a database of 1 GiB takes 1 MiB.
 *
 * @module
 */
import { MemoryFile } from "../../../adapters/memory_file.ts";
import { allocate, copyMemory } from "../../../adapters/sqlite_hook/native_memory.ts";
import type { ChecksumTable, ChecksumTables } from "../protocol/block_checksums.ts";

const ENTRY_BYTES = Uint32Array.BYTES_PER_ELEMENT;
/** This much address space covers a database of 64 GiB. Later entries need a system call. */
const MAPPED_BYTES = 64 * 1024 * 1024;
const GROWTH_BYTES = 16 * 1024;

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

  close(): void {
    this.#file.close();
  }
}

/**
 * Reads and writes its entries through a memory mapping, because a system call for each page slows
 * a scan and a large transaction.
 *
 * It copies each entry instead of viewing the mapping as an array. The garbage collector would count
 * the whole array as live memory, and let the garbage grow by as much.
 */
class MappedTable extends SharedTable {
  readonly #file: MemoryFile;
  readonly #mappingAddress: number;
  readonly #copy = allocate(ENTRY_BYTES);
  readonly #copiedEntry = new Uint32Array(this.#copy.bytes.buffer);
  /** The mapped entries that are known to be within the file, which never shrinks. */
  #mappedCount = 0;

  constructor(file: MemoryFile) {
    super(file);
    this.#file = file;
    this.#mappingAddress = file.map(MAPPED_BYTES);
  }

  override get(index: number): number {
    if (index < this.#mappedCount) {
      copyMemory(this.#copy.address, this.#mappingAddress + index * ENTRY_BYTES, ENTRY_BYTES);
      return this.#copiedEntry[0]!;
    }
    this.#countMappedEntries();
    return super.get(index);
  }

  override set(firstIndex: number, checksums: Uint32Array): void {
    const position = firstIndex * ENTRY_BYTES;
    if (firstIndex >= this.#mappedCount && position < MAPPED_BYTES) {
      this.#file.tryExtend(position, GROWTH_BYTES);
      this.#countMappedEntries();
    }
    const isMappedEntry = checksums.length === 1 && firstIndex < this.#mappedCount;
    if (!isMappedEntry) return super.set(firstIndex, checksums);
    this.#copiedEntry[0] = checksums[0]!;
    copyMemory(this.#mappingAddress + position, this.#copy.address, ENTRY_BYTES);
  }

  #countMappedEntries(): void {
    this.#mappedCount = Math.min(this.#file.size, MAPPED_BYTES) / ENTRY_BYTES;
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
  return new MappedTable(new MemoryFile(descriptor));
}
