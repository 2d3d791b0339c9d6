/**
 * Runs a SQL script, usually a dump, in a new database file. The script can open no other file,
 * because its statements pass the same checks as those of a client.
 *
 * @module
 */
import { type NativeDatabase, prepareNative } from "../../../../adapters/process/node_sqlite.ts";
import { unquote } from "../../../../stores/sql/text/tokenizer.ts";
import { alterColumn, isAlterColumn } from "../../../../stores/sql/sqlite/columns/alter_column.ts";
import { VALUE_BYTES_MAX } from "../../../../stores/sql/sqlite/child_limits.ts";
import type { Connection } from "../../../../stores/sql/sqlite/connection.ts";
import { dropTable } from "../../../../stores/sql/sqlite/drop_table.ts";
import { openNative } from "../../../../stores/sql/sqlite/open_native.ts";
import { classifyStatement } from "../../../../stores/sql/text/statement.ts";
import { allowVectorIndexes } from "./libsql_file.ts";
import { readStatements, type Statement } from "../statement_reader.ts";

/** A blob doubles its size in hex. */
const STATEMENT_LENGTH_MAX = 2 * VALUE_BYTES_MAX;
const NEW_TABLE = /^create\s+table\s+(?!if\s)("[^"]*"|[^\s(]+)/i;
const FIND_TABLE = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*'";
/** sqlite-vec does not declare all of its storage. */
const FIND_SHADOW_TABLE = `SELECT 1 FROM pragma_table_list(?)
  WHERE type = 'shadow' OR name GLOB '*_vector_chunks[0-9][0-9]'`;

const RESERVED_TABLE = /^object name reserved for internal use: sqlite_(sequence|stat\d)$/;
const INSERTS_COUNTER = /^(?:insert|replace)[\sa-z]*\sinto\s*(?:main\.)?["'`[]?sqlite_sequence\b/i;

/** A prepared statement ignores any text after its end, which the checks may not have seen. */
type Query = Connection["queryRows"];

export class NoTableError extends Error {}

/**
 * Runs a SQL script to create a database file at `path`. Rejects if the script fails, ends inside a
 * transaction or creates no table. Returns the names of the tables that the script creates without
 * `IF NOT EXISTS`.
 */
export async function buildDatabase(
  script: AsyncIterable<Uint8Array>,
  { path, extensions }: { readonly path: string; readonly extensions: readonly string[] },
): Promise<string[]> {
  // A dump writes the schema and the storage of virtual tables directly, and has rows in any order.
  const options = { defensive: false, enableForeignKeyConstraints: false };
  const database = openNative(path, extensions, options);
  const query: Query = (sql, args = []) => prepareNative(database, sql).all(...args);
  const newTables: string[] = [];
  try {
    database.exec("PRAGMA journal_mode = MEMORY; PRAGMA synchronous = OFF");
    allowVectorIndexes(database);
    for await (const statements of readStatements(script, { lengthMax: STATEMENT_LENGTH_MAX })) {
      for (const statement of statements) {
        try {
          runStatement(database, statement, { query, extensions });
          const name = NEW_TABLE.exec(statement.text)?.[1];
          if (name !== undefined) newTables.push(unquote(name));
        } catch (cause) {
          if (recover(query, statement, cause as Error)) continue;
          throw new Error(`line ${statement.line}: ${(cause as Error).message}`, { cause });
        }
      }
    }
    if (database.isTransaction) throw new Error("the script ends inside a transaction");
    if (query(FIND_TABLE).length === 0) throw new NoTableError("the script creates no table");
    return newTables;
  } finally {
    database.close();
  }
}

function runStatement(
  database: NativeDatabase,
  input: Statement,
  { query, extensions }: { readonly query: Query; readonly extensions: readonly string[] },
): unknown {
  // The output of `.recover` starts with this command. The setting is already off.
  if (/^\.dbconfig\s+defensive\s+off\s*$/.test(input.text)) return;
  if (input.keyword.startsWith(".")) throw new Error("a script cannot have dot commands");
  if (INSERTS_COUNTER.test(input.text)) createCountersIfMissing(query);
  // An insert cannot name a file, and may exceed the size limit of a client's statement.
  if (/^(INSERT|REPLACE)$/.test(input.keyword)) return prepareNative(database, input.text).run();
  if (/^pragma\s+writable_schema\s*=\s*\w+$/i.test(input.text)) {
    // Unlike OFF, RESET also loads the virtual tables that the script has added to the schema.
    return query(input.text.replace(/\b(off|0|no|false)$/i, "RESET"));
  }
  const statement = classifyStatement(input.text);
  const { sql, leadingTokens } = statement;
  // On Deno, a query never returns if this function throws its own refusal.
  if (/fts3_tokenizer\W*\(/i.test(sql)) throw new Error("a script cannot call fts3_tokenizer()");
  if (isAlterColumn(statement)) {
    alterColumn(database, sql, extensions);
    return database.enableDefensive(false);
  }
  if (!leadingTokens.startsWith("drop table ")) return query(sql);
  const state = { isWritable: true, isInTransaction: database.isTransaction, queryRows: query };
  return dropTable({ ...state, hasSetForeignKeys: false }, sql, () => query(sql));
}

/**
 * A dump that is sorted by table name, such as rqlite's, can have the counters of AUTOINCREMENT
 * before their tables. SQLite creates `sqlite_sequence` only with such a table, and never drops it.
 */
function createCountersIfMissing(query: Query): void {
  if (query("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").length > 0) return;
  query("CREATE TABLE _raft_counter (id INTEGER PRIMARY KEY AUTOINCREMENT)");
  query("DROP TABLE _raft_counter");
}

/** Handles the errors that an intact dump can cause. Returns false for any other error. */
function recover(query: Query, { text }: Statement, { message }: Error): boolean {
  const [, existing] = /^table (['"].*) already exists$/.exec(message) ?? [];
  if (existing !== undefined && query(FIND_SHADOW_TABLE, [unquote(existing)]).length > 0) {
    // Older Python versions fill a virtual table, and then dump its storage. Only that has the
    // original rowids. The savepoint makes the virtual table write its buffered rows first.
    for (const sql of ["SAVEPOINT s", "RELEASE s", `DELETE FROM ${existing}`]) query(sql);
    return true;
  }
  // The output of `.schema` lists the tables that SQLite creates itself.
  if (RESERVED_TABLE.test(message)) return /^create\s+table\b/i.test(text);
  const [, missing = ""] = /^no such table: (.*)/.exec(message) ?? [];
  // Only some builds of SQLite have these samples. The counters exist only with AUTOINCREMENT.
  if (/^sqlite_stat[234]$/.test(missing)) return /^INSERT INTO "?sqlite_stat/i.test(text);
  if (missing === "sqlite_sequence") return /^DELETE FROM "?sqlite_sequence/i.test(text);
  // Newer Python versions dump the rows of a virtual table that is not loaded, and then its storage.
  return text.startsWith(`INSERT INTO "${missing}" VALUES(`) &&
    query(`${FIND_TABLE} AND rootpage = 0 AND name = ?`, [missing]).length > 0;
}
