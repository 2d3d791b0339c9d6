/**
 * Finds the functions that a database's defaults, triggers and views call, but that the server
 * lacks. SQLite accepts such a schema, and fails only when a statement uses it. This module
 * therefore prepares each kind of statement for each table and view, without running it.
 *
 * @module
 */
import { orElse } from "../../../../base/or_else.ts";
import { type NativeDatabase, queryNative } from "../../../../adapters/process/node_sqlite.ts";
import { openNative } from "../../../../stores/sql/sqlite/open_native.ts";
import { quoteName } from "../../../../stores/sql/text/tokenizer.ts";

const LIST_TABLES = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view')";
const LIST_COLUMNS = "SELECT name FROM pragma_table_info(?)";
const MISSING_FUNCTION = /(?:no such|unknown) function: ([^\s(]+)/;
/** SQLite reports a table-valued function as a table. These are the ones that Turso has. */
const MISSING_TABLE_FUNCTION = /no such table: (?:main\.)?(generate_series|vector_top_k)$/i;

/**
 * Returns each function that a database uses but SQLite lacks, with the first table or view whose
 * statements need it.
 */
export function findMissingFunctions(
  path: string,
  extensions: readonly string[],
): Map<string, string> {
  const database = openNative(path, extensions, { enableForeignKeyConstraints: false });
  const missing = new Map<string, string>();
  try {
    for (const [table] of queryNative(database, LIST_TABLES) as [string][]) {
      for (const sql of statementsOn(database, table)) {
        let name = firstMissingFunction(database, sql);
        while (name !== undefined && !missing.has(name)) {
          missing.set(name, table);
          // A placeholder lets SQLite continue to the next missing function.
          database.function(name, { deterministic: true, varargs: true }, () => null);
          name = firstMissingFunction(database, sql);
        }
      }
    }
    return missing;
  } finally {
    database.close();
  }
}

/** The `SELECT` comes first, because a view has no columns while it lacks a function. */
function* statementsOn(database: NativeDatabase, name: string): Generator<string, void> {
  const table = quoteName(name);
  yield `SELECT * FROM ${table}`;
  yield `INSERT INTO ${table} DEFAULT VALUES`;
  yield `DELETE FROM ${table}`;
  const columns = orElse(() => queryNative(database, LIST_COLUMNS, name).flat() as string[], []);
  yield `UPDATE ${table} SET ${columns.map((column) => `${quoteName(column)} = NULL`).join()}`;
}

/** Ignores other errors, such as a write to a view. */
function firstMissingFunction(database: NativeDatabase, sql: string): string | undefined {
  try {
    database.prepare(sql).close?.();
    return undefined;
  } catch (error) {
    const { message } = error as Error;
    const match = MISSING_FUNCTION.exec(message) ?? MISSING_TABLE_FUNCTION.exec(message);
    return match?.[1]?.toLowerCase();
  }
}
