/**
 * Writes the statements that a refused `ALTER COLUMN … TO` advises. They come only from the schema,
 * so they have no values of rows. Each text ends with its statements.
 *
 * @module
 */
import { type NativeDatabase, queryNative } from "../../../../adapters/process/node_sqlite.ts";
import { checksIn, wordsOf } from "../../text/read_tokens.ts";
import { quoteName, quoteString, Tokenizer } from "../../text/tokenizer.ts";
import type { ColumnChange, Table } from "./column_change.ts";
import { listFullTextIndexes } from "./full_text_indexes.ts";

const COPY = "_raft_rebuild";

/**
 * Returns advice on how to fill the rows in which the column is NULL. `value` is an expression, or
 * null if the user must choose one.
 */
export function fillAdvice(table: Table, change: ColumnChange, value: string | null): string {
  return updateAdvice(table, change, {
    value,
    condition: `${quoteName(change.after.name)} IS NULL`,
  });
}

/**
 * Returns advice on how to update the rows that violate a `CHECK`, either now or with the default
 * that they would get.
 */
export function checkAdvice(table: Table, change: ColumnChange): string {
  const { after, createTable } = change;
  const conditions = checksIn(createTable).map((check) => `NOT (${check})`);
  if (after.isRequired) conditions.push(`${quoteName(after.name)} IS NULL`);
  return updateAdvice(table, change, { value: null, condition: conditions.join(" OR ") });
}

function updateAdvice(
  table: Table,
  { after }: ColumnChange,
  { value, condition }: { value: string | null; condition: string },
): string {
  const update = `UPDATE ${quoteName(table.name)} SET ${quoteName(after.name)} = ` +
    `${value ?? "<value>"} WHERE ${condition}`;
  return `Correct the rows before this statement: ${onOneLine(update)}`;
}

/**
 * Returns advice with a script that rebuilds the table with the changed column. The rows move to a
 * copy and back. Renaming a new table instead would fail if a view or a `CHECK` has the table's
 * name.
 */
export function rebuildAdvice(
  native: NativeDatabase,
  { schema, name, hasRowid }: Table,
  { change, isInTransaction }: { change: ColumnChange; isInTransaction: boolean },
): string {
  const table = quoteName(name);
  const names = change.storedColumns.map(quoteName);
  // A full-text index can refer to the rowids.
  const columns = (hasRowid ? ["_rowid_", ...names] : names).join(", ");
  const listDependents = `SELECT sql FROM ${schema}.sqlite_master
    WHERE type IN ('index', 'trigger') AND tbl_name = ? COLLATE NOCASE AND sql NOTNULL`;
  // Dropping the table would delete its counter, and the ids of deleted rows would be used again.
  const hasCounter = wordsOf(change.oldCreateTable).includes("autoincrement");
  const moveCounter = (from: string, to: string): string[] =>
    hasCounter
      ? [`UPDATE sqlite_sequence SET name = ${quoteString(to)} WHERE name = ${quoteString(from)}`]
      : [];
  // The copy can convert the column's values, and fires no trigger.
  const fullTextIndexes = listFullTextIndexes(native, { schema, name, hasRowid }, change.after.name)
    .flatMap((index) => index.readsTable ? [quoteName(index.name)] : []);
  const script = [
    `CREATE TABLE ${COPY} AS SELECT ${hasRowid ? "_rowid_ AS _rowid_, " : ""}* FROM ${table}`,
    ...moveCounter(name, COPY),
    `DROP TABLE ${table}`,
    schema === "temp" ? change.createTable.replace("TABLE", "TEMP TABLE") : change.createTable,
    ...moveCounter(COPY, name),
    // OR ROLLBACK also overrides an ON CONFLICT clause of the table, which could discard rows.
    `INSERT OR ROLLBACK INTO ${table} (${columns}) SELECT ${columns} FROM ${COPY}`,
    `DROP TABLE ${COPY}`,
    ...queryNative(native, listDependents, name).flat() as string[],
    ...fullTextIndexes.map((index) => `INSERT INTO ${index} (${index}) VALUES ('rebuild')`),
  ].map(onOneLine).join("; ");
  // The script fits only the schema that the transaction's earlier statements have produced.
  return isInTransaction
    ? "To rebuild the table, turn foreign keys off before the transaction, and replace this " +
      `statement with these statements: ${script}`
    : "To rebuild the table, run one script with these statements: " +
      `PRAGMA foreign_keys = OFF; BEGIN; ${script}; COMMIT`;
}

/** Also removes the comments, which would otherwise hide the rest of the line. */
function onOneLine(sql: string): string {
  const tokens = new Tokenizer(sql);
  let text = "";
  let end = 0;
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    text += tokens.start > end ? ` ${token}` : token;
    end = tokens.end;
  }
  return text;
}
