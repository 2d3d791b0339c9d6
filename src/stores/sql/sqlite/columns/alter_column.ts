/**
 * Runs libSQL's `ALTER TABLE t ALTER COLUMN c TO definition`, which SQLite lacks.
 *
 * As in libSQL, the statement replaces the column's text in `sqlite_schema`, and copies no rows.
 * That is only correct if the new text describes the same stored data. column_change.ts therefore
 * checks the new definition, and this file checks the existing rows.
 *
 * @module
 */
import {
  type NativeDatabase,
  queryNative,
  type SqlValue,
} from "../../../../adapters/process/node_sqlite.ts";
import { quoteName, Tokenizer, unquote } from "../../text/tokenizer.ts";
import { checkAdvice, fillAdvice, rebuildAdvice } from "./column_advice.ts";
import { type Affinity, type ColumnChange, planColumnChange, type Table } from "./column_change.ts";
import { listFullTextIndexes } from "./full_text_indexes.ts";
import { readList, readQualifiedName, readRest, skipToken } from "../../text/read_tokens.ts";
import { MigrationError, refusal, SqlError, sqlErrorCode } from "../../text/sql_error.ts";
import type { Statement } from "../../text/statement.ts";
import { dimensionsOf, readVectorIndex } from "../vector_index.ts";

/** A temporary table hides a table of the same name in the database. */
const FIND_TABLE = `SELECT schema, name, type, wr FROM pragma_table_list(?)
  WHERE schema = coalesce(lower(?), schema) ORDER BY schema = 'main' LIMIT 1`;
/**
 * SQLite reports a shadow table as an ordinary one if the extension of its virtual table is not
 * loaded. That virtual table then has no columns. sqlite-vec does not declare all of its storage.
 */
const FIND_OWNER = `SELECT 1 FROM pragma_table_list owner, (SELECT lower(?) AS name) target
  WHERE type = 'virtual' AND instr(target.name, lower(owner.name) || '_') = 1
    AND (ncol = 0 OR target.name GLOB '*_vector_chunks[0-9][0-9]')`;
const FIND_CLUSTERED_KEY = `SELECT list.name FROM pragma_index_list(?, ?) list
  WHERE origin = 'pk' AND (SELECT wr FROM pragma_table_list(?) WHERE schema = ?)`;
const INTERNAL_TABLE = /^(sqlite|_raft)_/i;
/** If a row happens to store this value, the table is merely rewritten without need. */
const MISSING_VALUE = "x'9f3c61d2a87b4e05b6d1c0e47a58f293'";
/** The indexes with a condition or an expression (-2), or with a column from a position onwards. */
const LIST_AFFECTED_INDEXES = `SELECT DISTINCT list.name
  FROM pragma_index_list(?, ?) list, pragma_index_xinfo(list.name, list.schema) info
  WHERE origin = 'c' AND (partial OR cid = -2 OR cid >= ?)`;
const FIND_DANGLING_ROW = `SELECT 1 FROM pragma_foreign_key_list(?, ?) link
  CROSS JOIN pragma_foreign_key_check(link.arg, link.schema) ON fkid = link.id
  WHERE link."from" = ? LIMIT 1`;

interface Problem {
  readonly detail: string;
  /** Missing if only a rebuild of the table helps. */
  readonly advice?: string;
}

interface PartialIndex {
  readonly name: string;
  readonly condition: string;
  /** The number of rows that meet the condition before the change. */
  readonly rowCount: bigint;
}

export function isAlterColumn({ verb, sql }: Statement): boolean {
  return verb === "alter" && parseAlterColumn(sql) !== null;
}

function parseAlterColumn(
  sql: string,
): { schema: string | null; name: string; column: string; definition: string } | null {
  const tokens = new Tokenizer(sql);
  if (!skipToken(tokens, "alter") || !skipToken(tokens, "table")) return null;
  const table = readQualifiedName(tokens);
  if (!skipToken(tokens, "alter") || !skipToken(tokens, "column")) return null;
  const column = unquote(tokens.next());
  if (!skipToken(tokens, "to")) return null;
  return { ...table, column, definition: sql.slice(tokens.end) };
}

/**
 * Runs an `ALTER COLUMN` statement. Changes nothing if it throws. Leaves the connection in SQLite's
 * defensive mode.
 *
 * @param extensions The files that `native` has loaded. The table may use their functions.
 */
export function alterColumn(
  native: NativeDatabase,
  sql: string,
  extensions: readonly string[],
): void {
  const { schema, name, column, definition } = parseAlterColumn(sql)!;
  const isInTransaction = native.isTransaction;
  native.exec("SAVEPOINT _raft_alter");
  try {
    const table = findTable(native, schema, name);
    const findText =
      `SELECT sql FROM ${table.schema}.sqlite_master WHERE type = 'table' AND name = ?`;
    const createTable = queryNative(native, findText, table.name)[0]![0] as string;
    const change = planColumnChange(createTable, { column, definition, extensions });
    requireSameVectorSize(native, table, change);
    const rebuild = (): string => rebuildAdvice(native, table, { change, isInTransaction });
    if (change.unsupported !== null) {
      const why = `ALTER COLUMN cannot change ${change.unsupported}. The new definition replaces ` +
        "all of the old one, so repeat the parts that must stay";
      throw cannotAlter("SQLITE_ERROR", table, change, `${why}. ${rebuild()}`);
    }
    const problem = findConvertedValue(native, table, change) ?? applyChange(native, table, change);
    if (problem !== null) {
      const why = `an existing row contradicts the new definition: ${problem.detail}`;
      throw cannotAlter(
        "SQLITE_CONSTRAINT",
        table,
        change,
        `${why}. ${problem.advice ?? rebuild()}`,
      );
    }
    native.exec("RELEASE _raft_alter");
  } catch (error) {
    if (native.isTransaction) native.exec("ROLLBACK TO _raft_alter; RELEASE _raft_alter");
    throw error;
  }
}

/** Writes the new definition, and checks the rows against it. After a problem, roll back. */
function applyChange(native: NativeDatabase, table: Table, change: ColumnChange): Problem | null {
  const { before, after } = change;
  // A new affinity can change the entries of an index, through an expression or a condition.
  const changesAffinity = before.affinity !== after.affinity;
  const becomesReal = changesAffinity && after.affinity === "real";
  const changesDefault = before.defaultValue !== after.defaultValue ||
    (changesAffinity && before.defaultValue !== null);
  const partialIndexes = changesAffinity ? listPartialIndexes(native, table) : [];
  const affectsShortRows = changesDefault && hasShortRow(native, table, change);
  // These rows stay short. Rewriting them would store NULL in the other added columns, which could
  // then not become required in the same way.
  const takesDefault = affectsShortRows && before.defaultValue === null && after.isRequired;
  if (affectsShortRows && !takesDefault) storeDefaults(native, table, change);
  writeDefinition(native, table, change.createTable);

  if (takesDefault) {
    const [fullText] = listFullTextIndexes(native, table, after.name);
    // An empty text has no words, just like NULL.
    if (fullText !== undefined && after.defaultValue !== "''") {
      const detail = `the full-text index ${fullText.name} has NULL for it`;
      return { detail, advice: fillAdvice(table, change, after.defaultValue) };
    }
    // The later columns include any generated column that uses this one.
    const detail = refillIndexes(native, table, after.position) ??
      findDanglingRow(native, table, after.name);
    if (detail !== null) return { detail, advice: fillAdvice(table, change, null) };
  } else if (becomesReal) {
    // An index of plain columns stays valid, because a REAL column also stores 1.0 as an integer.
    const detail = refillIndexes(native, table, Infinity);
    if (detail !== null) return { detail };
  }
  const hasRefilled = takesDefault || becomesReal;
  const detail = findProblem(native, table, affectsShortRows || changesAffinity) ??
    (hasRefilled ? null : findSurplusEntries(native, table, partialIndexes));
  if (detail === null) return null;
  if (detail.startsWith("CHECK")) return { detail, advice: checkAdvice(table, change) };
  if (!detail.startsWith("NULL value")) return { detail };
  return { detail, advice: fillAdvice(table, change, after.defaultValue) };
}

/** Computes the entries of `LIST_AFFECTED_INDEXES` again. Returns null if they are still unique. */
function refillIndexes(native: NativeDatabase, table: Table, position: number): string | null {
  const { schema, name } = table;
  try {
    for (const [index] of queryNative(native, LIST_AFFECTED_INDEXES, name, schema, position)) {
      queryNative(native, `REINDEX ${schema}.${quoteName(index as string)}`);
    }
    return null;
  } catch (error) {
    if (sqlErrorCode(error) !== "SQLITE_CONSTRAINT") throw error;
    return (error as Error).message;
  }
}

function findDanglingRow(native: NativeDatabase, table: Table, column: string): string | null {
  if (!readPragma(native, "foreign_keys")) return null;
  const rows = queryNative(native, FIND_DANGLING_ROW, table.name, table.schema, column);
  return rows.length === 0 ? null : "FOREIGN KEY constraint failed";
}

function findTable(native: NativeDatabase, inSchema: string | null, wanted: string): Table {
  const [schema, name, type, lacksRowid] =
    (queryNative(native, FIND_TABLE, wanted, inSchema)[0] ?? []) as string[];
  const what = `Altering a column of "${wanted}"`;
  if (INTERNAL_TABLE.test(wanted)) throw refusal(what, "it is an internal table");
  if (schema === undefined || name === undefined) {
    throw new SqlError("SQLITE_ERROR", `no such table: ${wanted}`);
  }
  if (type === "view") throw new SqlError("SQLITE_ERROR", `view ${name} may not be altered`);
  if (type !== "table" || queryNative(native, FIND_OWNER, name).length > 0) {
    throw refusal(what, "it is a virtual table, or the storage of one");
  }
  return { schema, name, hasRowid: !lacksRowid };
}

/** Returns the name and the text of each index from `CREATE INDEX`. */
function listIndexes(native: NativeDatabase, { schema, name }: Table): [string, string][] {
  const sql = `SELECT name, sql FROM ${schema}.sqlite_master
    WHERE type = 'index' AND tbl_name = ? COLLATE NOCASE AND sql NOTNULL`;
  return queryNative(native, sql, name) as [string, string][];
}

/** A vector index has its own record of the size. */
function requireSameVectorSize(native: NativeDatabase, table: Table, change: ColumnChange): void {
  const { before, after } = change;
  if (dimensionsOf(before.type) === dimensionsOf(after.type)) return;
  for (const [index, sql] of listIndexes(native, table)) {
    if (readVectorIndex(sql)?.column.toLowerCase() !== before.name.toLowerCase()) continue;
    const why = "a vector index has its size. Drop the index before this statement: " +
      `DROP INDEX ${quoteName(index)}`;
    throw cannotAlter("SQLITE_ERROR", table, change, why);
  }
}

/** Returns a condition for the values that a column would store or read differently. */
function isConverted(column: string, from: Affinity, to: Affinity): string {
  const isNumericText = `typeof(${column}) = 'text' AND CAST(${column} AS NUMERIC) = +${column}`;
  const isWholeReal = `typeof(${column}) = 'real' AND CAST(${column} AS INTEGER) = +${column}`;
  const isRounded = `typeof(${column}) = 'integer' AND CAST(${column} AS REAL) <> +${column}`;
  switch (to) {
    case "text":
      return `typeof(${column}) IN ('integer', 'real')`;
    case "numeric":
      return `${isNumericText} OR ${isWholeReal}`;
    case "real":
      return `${isNumericText} OR ${isRounded}`;
    case "none":
      // A REAL column stores 1.0 as the integer 1, and converts it when it is read.
      return from === "real" ? isWholeReal : "0";
  }
}

function findConvertedValue(
  native: NativeDatabase,
  table: Table,
  change: ColumnChange,
): Problem | null {
  const { before, after } = change;
  if (before.affinity === after.affinity) return null;
  const column = quoteName(before.name);
  const conditions = [isConverted(column, before.affinity, after.affinity)];
  // For a full-text index, 5 and 5.0 are different texts.
  const isReadAsText = listFullTextIndexes(native, table, before.name)
    .some(({ readsTable }) => readsTable);
  if (isReadAsText && after.affinity === "real") conditions.push(`typeof(${column}) = 'integer'`);
  const [row] = queryNative(
    native,
    `SELECT typeof(${column}) FROM ${table.schema}.${quoteName(table.name)}
    WHERE ${conditions.join(" OR ")} LIMIT 1`,
  );
  if (row === undefined) return null;
  return { detail: `the new type would convert a stored ${row[0]} value` };
}

/** No statement of a client runs while the schema is writable. */
function withWritableSchema(native: NativeDatabase, work: () => void): void {
  native.enableDefensive(false);
  try {
    native.exec("PRAGMA writable_schema = ON");
    work();
  } finally {
    native.enableDefensive(true);
    native.exec("PRAGMA writable_schema = OFF");
  }
}

function writeDefinition(native: NativeDatabase, { schema, name }: Table, sql: string): void {
  withWritableSchema(native, () => {
    const update = `UPDATE ${schema}.sqlite_master SET sql = ? WHERE type = 'table' AND name = ?`;
    queryNative(native, update, sql, name);
    const version = readPragma(native, `${schema}.schema_version`) as bigint;
    // RESET makes this connection read the schema again, and the new version makes all others do
    // so. The version comes last, because it also tells a rollback to discard the cached schema.
    native.exec("PRAGMA writable_schema = RESET");
    native.exec(`PRAGMA ${schema}.schema_version = ${version + 1n}`);
  });
}

/**
 * A _short row_ predates an `ADD COLUMN` and lacks that column, so SQLite reads the value from the
 * current default. This finds one with a unique default, which the caller must replace.
 */
function hasShortRow(native: NativeDatabase, table: Table, change: ColumnChange): boolean {
  writeDefinition(native, table, change.withDefault(MISSING_VALUE));
  const findRow = `SELECT 1 FROM ${table.schema}.${quoteName(table.name)}
    ${withoutIndexes(native, table)}
    WHERE +${quoteName(change.before.name)} = ${MISSING_VALUE} LIMIT 1`;
  return queryNative(native, findRow).length > 0;
}

/** Stores the old default in the short rows. This rewrites every page of the table. */
function storeDefaults(native: NativeDatabase, table: Table, change: ColumnChange): void {
  const name = `${table.schema}.${quoteName(table.name)}`;
  writeDefinition(native, table, change.oldCreateTable);
  // Dropping a column stores every row in full. Unlike an UPDATE, it fires no trigger. With a
  // writable schema, it also works if some view is invalid.
  withWritableSchema(native, () => {
    native.exec(`ALTER TABLE ${name} ADD COLUMN _raft_scratch INT`);
    native.exec(`ALTER TABLE ${name} DROP COLUMN _raft_scratch`);
  });
}

/** Returns the clause that makes a query read the table's own rows. An index has every value. */
function withoutIndexes(native: NativeDatabase, { schema, name }: Table): string {
  const [key] = queryNative(native, FIND_CLUSTERED_KEY, name, schema, name, schema)[0] ?? [];
  // SQLite can use a covering index of a WITHOUT ROWID table in spite of NOT INDEXED.
  return key === undefined ? "NOT INDEXED" : `INDEXED BY ${quoteName(key as string)}`;
}

/** Checks the rows against the definition that is in effect. Returns null if they all fit. */
function findProblem(native: NativeDatabase, table: Table, checksIndexes: boolean): string | null {
  const check = checksIndexes ? "integrity" : "quick";
  const ignoresChecks = readPragma(native, "ignore_check_constraints");
  native.exec("PRAGMA ignore_check_constraints = OFF");
  try {
    const verdict = readPragma(native, `${table.schema}.${check}_check(${quoteName(table.name)})`);
    return verdict === "ok" ? null : String(verdict);
  } finally {
    native.exec(`PRAGMA ignore_check_constraints = ${ignoresChecks}`);
  }
}

function listPartialIndexes(native: NativeDatabase, table: Table): PartialIndex[] {
  return listIndexes(native, table).flatMap(([name, sql]) => {
    const tokens = new Tokenizer(sql);
    while (!skipToken(tokens, "(")) tokens.next();
    readList(tokens);
    if (!skipToken(tokens, "where")) return [];
    const condition = readRest(tokens, sql);
    return [{ name, condition, rowCount: countRows(native, table, condition) }];
  });
}

/** `integrity_check` finds a row that a partial index lacks, but not one that it should lack. */
function findSurplusEntries(
  native: NativeDatabase,
  table: Table,
  indexes: readonly PartialIndex[],
): string | null {
  for (const { name, condition, rowCount } of indexes) {
    if (countRows(native, table, condition) === rowCount) continue;
    return `the row would no longer meet the condition of the index ${name}`;
  }
  return null;
}

function countRows(native: NativeDatabase, table: Table, condition: string): bigint {
  const sql = `SELECT count(*) FROM ${table.schema}.${quoteName(table.name)}
    ${withoutIndexes(native, table)} WHERE ${condition}`;
  return queryNative(native, sql)[0]![0] as bigint;
}

function readPragma(native: NativeDatabase, pragma: string): SqlValue {
  return queryNative(native, `PRAGMA ${pragma}`)[0]![0]!;
}

function cannotAlter(code: string, table: Table, { before }: ColumnChange, why: string): SqlError {
  const message = `Cannot alter the column "${before.name}" of "${table.name}", because ${why}`;
  return new MigrationError(code, message);
}
