/** A small interface to the SQLite module that is built into Node, Deno and Bun. */
import { DatabaseSync } from "node:sqlite";

type Value = number | string | Uint8Array;

/** The SQLite operations that the stores in storage.ts need. All calls are synchronous. */
export interface Database {
  run(sql: string, ...values: Value[]): void;
  /** Returns all rows of a query. The caller supplies the type `Row`, which is not checked. */
  all<Row>(sql: string, ...values: Value[]): Row[];
  close(): void;
}

/**
 * Opens a database for exclusive use. The node's lock on the data directory guarantees that no
 * other process uses the file.
 */
export function openDatabase(path: string): Database {
  const database = connect(path);
  // With these settings, a commit costs one fsync and returns only after the data is durable.
  for (const setting of ["locking_mode = EXCLUSIVE", "journal_mode = WAL", "synchronous = FULL"]) {
    database.all(`PRAGMA ${setting}`);
  }
  // On macOS, a plain fsync leaves the data in the drive's cache. This setting flushes that cache.
  database.all("PRAGMA fullfsync = ON");
  return database;
}

function connect(path: string): Database {
  const database = new DatabaseSync(path);
  return {
    run: (sql, ...values) => void database.prepare(sql).run(...values),
    all: <Row>(sql: string, ...values: Value[]) => database.prepare(sql).all(...values) as Row[],
    close: () => database.close(),
  };
}
