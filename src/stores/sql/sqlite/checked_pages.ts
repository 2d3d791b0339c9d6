/**
 * Makes this process verify every block that SQLite reads from the database file or the WAL
 * (protocol/block_checksums.ts). After a wrong checksum, the process kills itself, so no code can
 * swallow the error.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { loadSqlite, type NativeDatabase } from "../../../adapters/process/node_sqlite.ts";
import { abort, scriptDescriptors } from "../../../adapters/process/script_host.ts";
import {
  type Block,
  type FileObserver,
  observeSqliteFiles,
} from "../../../adapters/sqlite_hook/file_hook.ts";
import { walBlockAt } from "../pages/wal_format.ts";
import {
  blockChecksum,
  type ChecksumTable,
  type Damage,
  describeDamage,
  isBlockIntact,
  SELF_TEST_INDEX,
} from "../protocol/block_checksums.ts";
import { PAGE_BYTES } from "../protocol/sql_limits.ts";
import { BUSY_TIMEOUT_MS } from "./child_limits.ts";
import { requiresPageCheck } from "./child_settings.ts";
import { inheritedTable } from "./shared_tables.ts";

/** SQLite reads this header without a lock when it opens the file, only to guess the page size. */
const DATABASE_HEADER_BYTES = 100;

/** Null except during the self-test, which reads every page with a flipped bit. */
let selfTest: { hasRejectedPage: boolean } | null = null;

/** The self-test's connection stays open, because SQLite checkpoints when the last one closes. */
let testConnection: NativeDatabase | undefined;

/** Returns true if the check is active. Call it once, before the first connection opens. */
export function startPageCheck(path: string): boolean {
  if (scriptDescriptors.length === 0) return false;
  const isActive = orElse(() => installAndTest(path), false);
  if (!isActive && requiresPageCheck) abort("SQLite did not pass the self-test of the page check");
  return isActive;
}

function installAndTest(path: string): boolean {
  const [database, wal] = scriptDescriptors.map(inheritedTable) as [ChecksumTable, ChecksumTable];
  // The first checksum can load a module, which must not happen within SQLite.
  blockChecksum(0, new Uint8Array(1));
  database.set(SELF_TEST_INDEX, Uint32Array.of(1));
  try {
    const uninstall = observeSqliteFiles(path, {
      database: observerOf("database", database),
      wal: observerOf("wal", wal),
    });
    const hasPassed = orElse(() => rejectsDamagedPage(path), false);
    if (!hasPassed) uninstall();
    return hasPassed;
  } finally {
    selfTest = null;
    database.set(SELF_TEST_INDEX, Uint32Array.of(0));
  }
}

/** Runs a statement on the real database, and returns true if a damaged page has made it fail. */
function rejectsDamagedPage(path: string): boolean {
  const test = selfTest = { hasRejectedPage: false };
  testConnection = new (loadSqlite()!.DatabaseSync)(path, {});
  try {
    testConnection.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}; PRAGMA user_version`);
    return false;
  } catch {
    return test.hasRejectedPage;
  }
}

function observerOf(file: Damage["file"], table: ChecksumTable): FileObserver {
  const checksum = new Uint32Array(new ArrayBuffer(Uint32Array.BYTES_PER_ELEMENT));
  return {
    unobservedBytes: file === "database" ? DATABASE_HEADER_BYTES : 0,
    blockAt: file === "database" ? pageAt : walBlockAt,
    acceptsRead(index, bytes): boolean {
      if (!isBlockIntact(table, index, bytes)) abort(describeDamage({ file, index }));
      if (selfTest === null || bytes.length !== PAGE_BYTES) return true;
      // SQLite itself would not notice this bit, which is in the page's cells or its free space.
      bytes[PAGE_BYTES - 1]! ^= 1;
      selfTest.hasRejectedPage = !isBlockIntact(table, index, bytes);
      return !selfTest.hasRejectedPage;
    },
    onWritten(index, bytes): void {
      checksum[0] = blockChecksum(index, bytes);
      table.set(index, checksum);
    },
  };
}

function pageAt(position: number): Block {
  const precedingPages = Math.floor(position / PAGE_BYTES);
  return { index: precedingPages + 1, start: precedingPages * PAGE_BYTES, length: PAGE_BYTES };
}
