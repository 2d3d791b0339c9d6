import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { buildDatabase } from "../../../../../src/cli/commands/sql/database/build_database.ts";
import { temporaryFolder } from "../../../../kit/temporary_folder.ts";
import { skip } from "../../../../stores/sql/sqlite/child_kit.ts";

const NOTES = "CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT);";

/** Returns the names of the new tables. */
async function build(script: string): Promise<string[]> {
  using folder = temporaryFolder();
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield new TextEncoder().encode(script);
  }
  return await buildDatabase(chunks(), { path: join(folder.path, "built"), extensions: [] });
}

describe("buildDatabase", () => {
  it("skips the definitions of the tables that SQLite creates itself", { skip }, async () => {
    const definitions = [
      "CREATE TABLE sqlite_sequence(name,seq);",
      'CREATE TABLE IF NOT EXISTS "sqlite_sequence" (name, seq);',
      "CREATE TABLE sqlite_stat1(tbl,idx,stat);",
      "CREATE TABLE sqlite_stat4(tbl,idx,neq,nlt,ndlt,sample);",
    ];
    for (const definition of definitions) {
      assert.deepEqual(await build(NOTES + definition), ["notes"], definition);
      assert.deepEqual(await build(definition + NOTES), ["notes"], definition);
    }
  });

  it("fails for any other use of a reserved name", { skip }, async () => {
    const statements = [
      "CREATE TABLE sqlite_notes (a);",
      "CREATE VIEW sqlite_stat1 AS SELECT 1;",
      "ALTER TABLE notes RENAME TO sqlite_stat1;",
    ];
    for (const statement of statements) await assert.rejects(build(NOTES + statement), statement);
  });
});
