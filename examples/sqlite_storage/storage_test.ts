/**
 * Tests the stores in storage.ts with the storage contract tests from the `raft` package.
 *
 * Usage: node --test sqlite_storage/storage_test.ts (or deno test -A --no-check, or bun test)
 */
import { copyFileSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hardStateContract } from "raft/testing/hard_state_contract";
import { logContract } from "raft/testing/log_contract";
import { snapshotContract } from "raft/testing/snapshot_contract";
import { SqliteFile, SqliteHardState, SqliteLog, SqliteSnapshots } from "./storage.ts";

/**
 * Creates the fixture for one test: a temporary folder for database files, with functions that
 * simulate a crash or a failed statement.
 */
function createWorld<Store>(Store: new (file: SqliteFile) => Store) {
  const folder = mkdtempSync(join(tmpdir(), "sqlite-"));
  const files: SqliteFile[] = [];
  let number = 0;
  /** The next SQL statement that starts with this text fails. Null if no failure is pending. */
  let broken: string | null = null;
  const path = () => join(folder, `${number}.db`);
  const open = async () => {
    const file = await SqliteFile.open(path());
    files.push(file);
    const { run } = file.database;
    file.database.run = (sql, ...values) => {
      if (broken === null || !sql.startsWith(broken)) return run(sql, ...values);
      broken = null;
      throw new Error("Broken by a test");
    };
    return new Store(file);
  };
  return {
    open,
    /** Simulates a crash: copies the database files without closing them, and opens the copy. */
    restart: () => {
      const old = path();
      number += 1;
      for (const end of ["", "-wal"]) {
        if (existsSync(old + end)) copyFileSync(old + end, path() + end);
      }
      return open();
    },
    failNext: (word: string) => {
      broken = word;
    },
    dispose: async () => {
      for (const file of files) file.close();
      rmSync(folder, { recursive: true });
    },
  };
}

logContract({
  name: "SqliteLog",
  createWorld: async () => {
    const world = createWorld(SqliteLog);
    return { ...world, failNextSync: () => world.failNext("COMMIT") };
  },
});
hardStateContract({
  name: "SqliteHardState",
  createWorld: async () => {
    const world = createWorld(SqliteHardState);
    return { ...world, failNextSave: () => world.failNext("COMMIT") };
  },
});
snapshotContract({
  name: "SqliteSnapshots",
  createWorld: async () => {
    const world = createWorld(SqliteSnapshots);
    return { ...world, failNextPut: () => world.failNext("REPLACE") };
  },
});
