/**
 * A common SQLite interface for all supported runtimes. It uses the built-in SQLite module of Node
 * 22.5 or later, Deno or Bun. On older Node versions it uses a WebAssembly build, which needs no
 * compiler.
 */
import { rmSync } from "node:fs";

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
export async function openDatabase(path: string): Promise<Database> {
  const database = await connect(path);
  // With these settings, a commit costs one fsync and returns only after the data is durable.
  for (const setting of ["locking_mode = EXCLUSIVE", "journal_mode = WAL", "synchronous = FULL"]) {
    database.all(`PRAGMA ${setting}`);
  }
  // On macOS, a plain fsync leaves the data in the drive's cache. This setting flushes that cache.
  database.all("PRAGMA fullfsync = ON");
  return database;
}

async function connect(path: string): Promise<Database> {
  // The module names are in variables so that TypeScript does not resolve them. A project usually
  // has the type declarations of at most one of the two modules.
  const [builtInName, packageName] = ["node:sqlite", "node-sqlite3-wasm"];
  const builtIn = await import(builtInName).catch(() => null);
  if (builtIn !== null) {
    const database = new builtIn.DatabaseSync(path);
    return {
      run: (sql, ...values) => database.prepare(sql).run(...values),
      all: (sql, ...values) => database.prepare(sql).all(...values),
      close: () => database.close(),
    };
  }
  const { default: { Database } } = await import(packageName).catch((cause) => {
    throw new Error(`This runtime has no SQLite: npm install ${packageName}`, { cause });
  });
  // Remove the stale lock that remains if the previous process was killed.
  rmSync(`${path}.lock`, { recursive: true, force: true });
  const database = new Database(path);
  return {
    run: (sql, ...values) => void database.run(sql, values),
    all: (sql, ...values) => database.all(sql, values),
    close: () => database.close(),
  };
}
