import assert from "node:assert/strict";
import process from "node:process";
import { it } from "node:test";
import {
  loadSqlite,
  type NativeDatabase,
  prepareNative,
} from "../../../../src/adapters/process/node_sqlite.ts";
import { openNative } from "../../../../src/stores/sql/sqlite/open_native.ts";
import { skip } from "./child_kit.ts";

const PRAGMAS = [
  { name: "legacy_alter_table", standard: 0n, other: "ON" },
  { name: "recursive_triggers", standard: 0n, other: "ON" },
  { name: "trusted_schema", standard: 1n, other: "OFF" },
  { name: "automatic_index", standard: 1n, other: "OFF" },
  { name: "locking_mode", standard: "normal", other: "EXCLUSIVE" },
];

/** Calls `openNative` with a library that has other defaults, as Apple's SQLite does. */
function openWithOtherDefaults(): NativeDatabase {
  const sqlite = loadSqlite()!;
  let wasUsed = false;
  function DatabaseSync(path: string, options: object): NativeDatabase {
    wasUsed = true;
    const database = new sqlite.DatabaseSync(path, options);
    for (const { name, other } of PRAGMAS) database.exec(`PRAGMA ${name} = ${other}`);
    return database;
  }
  const { getBuiltinModule } = process;
  Object.assign(process, { getBuiltinModule: () => ({ ...sqlite, DatabaseSync }) });
  try {
    const database = openNative(":memory:", []);
    assert.ok(wasUsed, "openNative has not used the altered library");
    return database;
  } finally {
    Object.assign(process, { getBuiltinModule });
  }
}

it("openNative sets the standard pragmas if the library has other defaults", { skip }, () => {
  const database = openWithOtherDefaults();
  try {
    for (const { name, standard } of PRAGMAS) {
      assert.deepEqual(prepareNative(database, `PRAGMA ${name}`).all(), [[standard]], name);
    }
  } finally {
    database.close();
  }
});

// Deno's SQLite calls deterministic functions while it plans a query with statistics.
it("reports a function's error for its own query, and not for the next", { skip }, () => {
  const database = openNative(":memory:", []);
  database.exec("CREATE TABLE t (a); CREATE INDEX i ON t (a); INSERT INTO t VALUES (1); ANALYZE");
  const query = "SELECT * FROM t WHERE a = vector32('bad')";
  assert.throws(() => prepareNative(database, query).all(), /vector/);
  assert.deepEqual(prepareNative(database, "SELECT 1").all(), [[1n]]);
  database.close();
});
