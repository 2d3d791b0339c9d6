/**
 * The checksums with which a SQLite process verifies what it reads from the database file and the WAL.
 *
 * Each file consists of _blocks_, and has a _table_ with a checksum for each. The node and its SQLite
 * processes share the tables. The process that writes a block also writes its checksum. A reader never
 * uses a block that is being written, so it never uses that checksum either.
 *
 * @module
 */
import { crc32 } from "../../../base/crypto/checksum.ts";

export interface ChecksumTable {
  /** The descriptor that a process must inherit. */
  readonly descriptor: number;
  /** Returns 0 for an entry that was never set. */
  get(index: number): number;
  set(firstIndex: number, checksums: Uint32Array): void;
  close(): void;
}

export interface ChecksumTables {
  readonly database: ChecksumTable;
  readonly wal: ChecksumTable;
}

/** What a new process needs to check its pages. */
export interface PageCheckSettings {
  readonly tables: ChecksumTables;
  /** True if other processes rely on the tables. The process then ends if its self-test fails. */
  readonly isRequired: boolean;
}

/** No page has the number 0. This entry of the database's table is 1 during a self-test. */
export const SELF_TEST_INDEX = 0;

/** For a page of the database file, this equals `pageChecksum`. */
export function blockChecksum(index: number, bytes: Uint8Array): number {
  return crc32(bytes, index);
}

/** A block that was never written must consist of zeros, so no content passes without a checksum. */
export function isBlockIntact(table: ChecksumTable, index: number, bytes: Uint8Array): boolean {
  const expected = table.get(index);
  if (expected === blockChecksum(index, bytes)) return true;
  return expected === 0 && bytes.every((byte) => byte === 0);
}

/** A block that has failed its check. In the database file, the index is the page's number. */
export interface Damage {
  readonly file: keyof ChecksumTables;
  readonly index: number;
}

/** Returns the reason with which a process ends after it has read a damaged block. */
export function describeDamage({ file, index }: Damage): string {
  return `SQLite has read a damaged page (${file} file, block ${index})`;
}

/** Returns null if a process has ended for another reason. */
export function parseDamage(reason: string): Damage | null {
  const match = /damaged page \((database|wal) file, block (\d+)\)/.exec(reason);
  return match && { file: match[1] as Damage["file"], index: Number(match[2]) };
}
