/**
 * Computes the `CREATE TABLE` text that results from `ALTER COLUMN … TO`, and detects a change that
 * would need another layout of the table or its indexes.
 *
 * SQLite creates the old and the new table in empty databases, and reports what they mean. The
 * resulting text comes from there too, so a client can store only what `CREATE TABLE` would store.
 *
 * @module
 */
import { queryNative } from "../../../../adapters/process/node_sqlite.ts";
import { quoteName, Tokenizer, unquote } from "../../text/tokenizer.ts";
import { openNative } from "../open_native.ts";
import { readList, type Span, wordsOf } from "../../text/read_tokens.ts";
import { SqlError } from "../../text/sql_error.ts";

/** How a column converts values. SQLite's INTEGER and NUMERIC affinities store the same values. */
export type Affinity = "text" | "numeric" | "real" | "none";

export interface Table {
  readonly schema: string;
  readonly name: string;
  readonly hasRowid: boolean;
}

interface Column {
  readonly name: string;
  readonly position: number;
  readonly type: string;
  readonly affinity: Affinity;
  /** Also null for `DEFAULT NULL`. */
  readonly defaultValue: string | null;
  readonly isRequired: boolean;
}

export interface ColumnChange {
  readonly oldCreateTable: string;
  readonly createTable: string;
  readonly before: Column;
  readonly after: Column;
  /** The columns of the new table that are not generated. */
  readonly storedColumns: readonly string[];
  /** The part of the change that needs a rebuild of the table, or null. */
  readonly unsupported: string | null;
  /** Returns the old text, in which the column has another default. */
  withDefault(value: string): string;
}

interface TableDescription {
  readonly createTable: string;
  readonly column: Column;
  readonly generatedPositions: readonly number[];
  readonly storedColumns: readonly string[];
  readonly collation: string;
  /** Equal texts mean equal keys. */
  readonly keys: string;
}

/** The types that `CREATE TABLE … AS` gives its columns. Any other type has no affinity. */
const AFFINITIES: Record<string, Affinity> = {
  "TEXT": "text",
  "INT": "numeric",
  "NUM": "numeric",
  "REAL": "real",
};
const FIND_TABLE = "SELECT name, sql FROM sqlite_schema WHERE rowid = 1";
const FIND_COLUMN = `SELECT name, cid, type, nullif(dflt_value COLLATE NOCASE, 'null'), "notnull"
  FROM pragma_table_xinfo(?) WHERE name = ? COLLATE NOCASE`;
/** An INTEGER PRIMARY KEY has no index, and AUTOINCREMENT adds a table to the schema. */
const DESCRIBE_KEYS = `SELECT
  (SELECT json_group_array(pk) FROM pragma_table_xinfo(item.name)),
  (SELECT json_group_array(json_array(list.name, origin, cid, "desc", coll))
    FROM pragma_index_list(item.name) list, pragma_index_xinfo(list.name))
  FROM sqlite_schema item WHERE type = 'table'`;

export function planColumnChange(
  createTable: string,
  { column, definition, extensions }: {
    readonly column: string;
    readonly definition: string;
    readonly extensions: readonly string[];
  },
): ColumnChange {
  const before = describeTable(createTable, column, extensions);
  const { position } = before.column;
  const items = itemsOf(createTable);
  const changed = replaceColumn(createTable, items[position]!, definition);
  const after = describeTable(changed, column, extensions);
  const { end } = items[position]!;
  return {
    oldCreateTable: createTable,
    createTable: after.createTable,
    before: before.column,
    after: after.column,
    storedColumns: after.storedColumns,
    unsupported: findUnsupportedChange(before, after),
    // If a column has several defaults, the last one applies.
    withDefault: (value) =>
      `${createTable.slice(0, end)} DEFAULT ${value}${createTable.slice(end)}`,
  };
}

function findUnsupportedChange(before: TableDescription, after: TableDescription): string | null {
  const { createTable, column: { name, position, affinity } } = before;
  if ([...before.generatedPositions, ...after.generatedPositions].includes(position)) {
    return "a generated column";
  }
  if (before.collation !== after.collation) return "a collation";
  if (before.keys !== after.keys) return "a PRIMARY KEY or UNIQUE constraint";
  if (affinity === after.column.affinity) return null;
  // A comparison such as `a = '1'` has a result that depends on the affinity of its column.
  const items = itemsOf(createTable);
  const isInGeneratedColumn = before.generatedPositions.some((generated) => {
    const { start, end } = items[generated]!;
    return wordsOf(createTable.slice(start, end)).includes(name.toLowerCase());
  });
  return isInGeneratedColumn ? "the type of a column that a generated column uses" : null;
}

/** Returns the columns of a table, followed by its constraints. */
function itemsOf(createTable: string): Span[] {
  const tokens = new Tokenizer(createTable);
  let token = tokens.next();
  while (token !== "(" && token !== "") token = tokens.next();
  return readList(tokens);
}

function replaceColumn(createTable: string, { start, end }: Span, definition: string): string {
  const oldName = new Tokenizer(createTable.slice(start, end)).next();
  const tokens = new Tokenizer(definition);
  const newName = unquote(tokens.next());
  if (newName.toLowerCase() !== unquote(oldName).toLowerCase()) {
    const message = `The definition after TO must start with the column's name, ${oldName}. ` +
      "To rename a column, use ALTER TABLE … RENAME COLUMN";
    throw new SqlError("SQLITE_ERROR", message);
  }
  const column = `${oldName} ${definition.slice(tokens.end).trimStart()}`.trimEnd();
  // A comma, a parenthesis or an open quote could otherwise change the other parts of the table.
  const [first] = itemsOf(`(${column})`);
  if (first!.end !== column.length + 1) {
    throw new SqlError("SQLITE_ERROR", "Syntax error: expected one column definition after TO");
  }
  return createTable.slice(0, start) + column + createTable.slice(end);
}

function describeTable(
  sql: string,
  column: string,
  extensions: readonly string[],
): TableDescription {
  const scratch = openNative(":memory:", extensions);
  try {
    queryNative(scratch, sql);
    const [table, createTable] = queryNative(scratch, FIND_TABLE)[0] as [string, string];
    const [found] = queryNative(scratch, FIND_COLUMN, table, column);
    if (found === undefined) throw new SqlError("SQLITE_ERROR", `no such column: "${column}"`);
    const [name, position, type, defaultValue] = found as [string, bigint, string, string | null];
    const isRequired = found[4] === 1n;
    const keys = JSON.stringify(queryNative(scratch, DESCRIBE_KEYS));
    const findGenerated = "SELECT cid FROM pragma_table_xinfo(?) WHERE hidden";
    const findStored = "SELECT name FROM pragma_table_info(?)";
    // Only an index reveals the collation of a column.
    scratch.exec(`CREATE INDEX _raft_probe ON ${quoteName(table)} (${quoteName(name)})`);
    const findCollation = "SELECT lower(coll) FROM pragma_index_xinfo('_raft_probe')";
    // Only a copy reveals its affinity.
    scratch.exec(`CREATE TABLE _raft_copy AS SELECT ${quoteName(name)} FROM ${quoteName(table)}`);
    const [copiedType] = queryNative(
      scratch,
      "SELECT type FROM pragma_table_info('_raft_copy')",
    )[0]!;
    const affinity = AFFINITIES[copiedType as string] ?? "none";
    return {
      createTable,
      column: { name, position: Number(position), type, affinity, defaultValue, isRequired },
      storedColumns: queryNative(scratch, findStored, table).flat() as string[],
      generatedPositions: queryNative(scratch, findGenerated, table).flat().map(Number),
      collation: queryNative(scratch, findCollation)[0]![0] as string,
      keys,
    };
  } finally {
    scratch.close();
  }
}
