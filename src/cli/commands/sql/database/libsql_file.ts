/**
 * Prepares the private copy of a database that libSQL or Turso has written.
 *
 * @module
 */
import { type NativeDatabase, queryNative } from "../../../../adapters/process/node_sqlite.ts";
import { quoteName, Tokenizer } from "../../../../stores/sql/text/tokenizer.ts";
import { checksIn, readList, skipToken } from "../../../../stores/sql/text/read_tokens.ts";
import {
  type QueryRows,
  readVectorIndex,
  translateVectorIndex,
  withoutJsonPath,
} from "../../../../stores/sql/sqlite/vector_index.ts";

const LIST_INDEXES = `SELECT name, sql FROM sqlite_schema
  WHERE type = 'index' AND sql LIKE '%libsql_vector_idx%'`;
const FIND_FUNCTION = "SELECT 1 FROM pragma_function_list WHERE name = 'libsql_vector_idx'";
const LIST_COLUMNS = "SELECT group_concat(name) FROM pragma_table_info(?)";
/** The columns of the table `INDEX_shadow`, which has the graph of one index. */
const GRAPH_COLUMNS = /^(rowid,)?index_key,data$/;
/** This table has one row for each index. */
const SETTINGS_TABLE = "libsql_vector_meta_shadow";

/** Lets a dump create its vector indexes as libSQL stores them, for `convertVectorIndexes`. */
export function allowVectorIndexes(database: NativeDatabase): void {
  if (queryNative(database, FIND_FUNCTION).length > 0) return;
  database.function("libsql_vector_idx", { deterministic: true, varargs: true }, () => null);
}

/** Replaces each vector index and its shadow tables. Returns false if there is none. */
export function convertVectorIndexes(database: NativeDatabase): boolean {
  const query: QueryRows = (sql, args = []) => queryNative(database, sql, ...args);
  // An extension that defines the function also maintains its indexes.
  if (query(FIND_FUNCTION).length > 0) return false;
  const columnsOf = (table: string): string => String(query(LIST_COLUMNS, [table])[0]![0]);
  let hasConverted = false;
  for (const [name, sql] of query(LIST_INDEXES) as [string, string][]) {
    const translated = translateVectorIndex(sql, query);
    if (translated === null) continue;
    query(`DROP INDEX ${quoteName(name)}`);
    const graph = `${name}_shadow`;
    if (GRAPH_COLUMNS.test(columnsOf(graph))) query(`DROP TABLE ${quoteName(graph)}`);
    if (columnsOf(SETTINGS_TABLE) === "name,metadata") {
      query(`DELETE FROM ${SETTINGS_TABLE} WHERE name = ?`, [name]);
      const isEmpty = query(`SELECT 1 FROM ${SETTINGS_TABLE} LIMIT 1`).length === 0;
      if (isEmpty) query(`DROP TABLE ${SETTINGS_TABLE}`);
    }
    try {
      query(translated);
    } catch (cause) {
      const { table, column } = readVectorIndex(translated)!;
      const reason = withoutJsonPath((cause as Error).message);
      throw new Error(`cannot index the vectors in ${table}.${column}: ${reason}`, { cause });
    }
    hasConverted = true;
  }
  return hasConverted;
}

/**
 * Adds the column or constraint with the violated `CHECK` to SQLite's report, which names only the
 * table. libSQL can add a `CHECK` that existing rows violate.
 */
export function withFailedCheck(database: NativeDatabase, verdict: string): string {
  const table = /^CHECK constraint failed in (.*)$/.exec(verdict)?.[1];
  if (table === undefined) return verdict;
  const findText = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?";
  const sql = queryNative(database, findText, table)[0]![0] as string;
  const tokens = new Tokenizer(sql);
  while (!skipToken(tokens, "(")) tokens.next();
  const failed = readList(tokens).map(({ start, end }) => sql.slice(start, end)).find((item) =>
    checksIn(item).some((check) => {
      const findRow = `SELECT 1 FROM ${quoteName(table)} WHERE NOT (${check}) LIMIT 1`;
      return queryNative(database, findRow).length > 0;
    })
  );
  return failed === undefined ? verdict : `${verdict}, at ${failed.replaceAll(/\s+/g, " ")}`;
}
