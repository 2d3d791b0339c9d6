/**
 * Runs or describes one statement on a connection, and returns the JSON of its result.
 *
 * @module
 */
import {
  type NativeStatement,
  sqliteQuirks,
  type SqlValue,
} from "../../../base/runtime/shared/node_sqlite.ts";
import { bindArguments } from "./bind_arguments.ts";
import type { Connection } from "./connection.ts";
import { dropTable } from "./drop_table.ts";
import type { Arguments } from "./requests.ts";
import type { ResultEncoder } from "./result_encoder.ts";
import { SqlError } from "./sql_error.ts";
import type { Statement } from "./statement.ts";
import { Tokenizer, unquote } from "../protocol/tokenizer.ts";
import { canWrap, unwrapRows, wrapQuery } from "./wrapped_query.ts";

const NO_ROWS = '"cols":[],"rows":[]';

function resultJson(table: string, changes: unknown = 0, rowid: unknown = null): string {
  const id = rowid === null ? null : `"${rowid}"`;
  return `{${table},"affected_row_count":${changes},"last_insert_rowid":${id}}`;
}

export const EMPTY_RESULT: string = resultJson(NO_ROWS);

export function runStatement(
  connection: Connection,
  statement: Statement,
  { input, encoder }: { readonly input: Arguments; readonly encoder: ResultEncoder },
): string {
  statement = rewriteCounters(statement, connection);
  const { kind, verb } = statement;
  const { iterateHidesErrors, truncatesText } = sqliteQuirks();
  const args = bindArguments(statement, input);
  let boundBytes = 0;
  for (const value of input.args) boundBytes += textOrBlobLength(value);
  for (const [, value] of input.namedArgs) boundBytes += textOrBlobLength(value);
  const tableOf = (source: Iterable<SqlValue[]>, columns: () => object[]): string => {
    let rows = "[]";
    if (input.wantsRows) rows = encoder.encodeRows(source);
    else for (const _ of source);
    // The columns are read last, because SQLite notices a new schema when the statement runs.
    return `"cols":${encoder.encodeJson(columns())},"rows":${rows}`;
  };
  if (kind === "query" && (iterateHidesErrors || truncatesText) && canWrap(statement.sql)) {
    // The transaction gives both statements the same schema.
    return resultJson(withSavepoint(connection, () => {
      const columns = connection.withPrepared(statement, describeColumns, { isFresh: true });
      return connection.withPrepared(
        { ...statement, sql: wrapQuery(statement.sql, columns.length) },
        (wrapped) => tableOf(unwrapRows(wrapped, args), () => columns),
        { boundBytes },
      );
    }));
  }
  const readTable = (prepared: NativeStatement): string => {
    if (iterateHidesErrors && kind === "query" && input.wantsRows) {
      // `all` reports errors but cannot stop early, so check the size first.
      const { freeBytes } = encoder;
      encoder.encodeRows(prepared.iterate(...args));
      encoder.freeBytes = freeBytes;
    }
    return tableOf(
      prepared[iterateHidesErrors ? "all" : "iterate"](...args),
      () => describeColumns(prepared),
    );
  };
  const changeResult = (table: string, [changes, rowid]: readonly unknown[]): string => {
    const hasRowid = rowid !== 0n || verb === "insert" || verb === "replace";
    return resultJson(table, changes, hasRowid ? rowid : null);
  };
  const run = (prepared: NativeStatement): string => {
    if (kind === "change" && connection.isWritable) connection.changesOverride = null;
    if (kind === "change" && statement.hasReturning) {
      // SQLite makes all changes before it returns a row, and stopping early would commit them.
      const table = withSavepoint(connection, () => readTable(prepared));
      return changeResult(table, connection.queryRow("SELECT changes(), last_insert_rowid()"));
    }
    if (kind === "change") {
      const { changes, lastInsertRowid } = prepared.run(...args);
      return changeResult(NO_ROWS, [changes, lastInsertRowid]);
    }
    if (!statement.writes && kind !== "begin" && kind !== "end") {
      return resultJson(readTable(prepared));
    }
    // `run` would stop at the first of the empty rows that `PRAGMA incremental_vacuum` returns.
    prepared.all(...args);
    if (statement.pragma?.name === "auto_vacuum") applyAutoVacuum(connection);
    return EMPTY_RESULT;
  };
  const execute = (): string => connection.withPrepared(statement, run, { boundBytes });
  if (statement.leadingTokens.startsWith("drop table ")) {
    return dropTable(connection, statement.sql, execute);
  }
  return execute();
}

/** SQLite enables `auto_vacuum` at once only in a new file, but an empty store already has a page. */
function applyAutoVacuum(connection: Connection): void {
  if (connection.isInTransaction || !connection.isWritable || connection.pageCount() !== 1) return;
  connection.queryRows("VACUUM");
}

function textOrBlobLength(value: unknown): number {
  return typeof value === "string" || value instanceof Uint8Array ? value.length : 0;
}

export function describeStatement(connection: Connection, statement: Statement): object {
  const { parameters, kind, pragma, writes } = statement;
  // Preparing such a pragma would run it.
  const hasEffect = pragma !== null && (pragma.changesConnection || writes);
  return {
    params: parameters.map((name = "?") => ({ name: name === "?" ? null : name })),
    cols: hasEffect ? [] : connection.withPrepared(statement, describeColumns, { isFresh: true }),
    "is_explain": kind === "explain",
    "is_readonly": !writes,
  };
}

/** Runs a statement in a savepoint, and undoes it if its result cannot be encoded. */
function withSavepoint(connection: Connection, read: () => string): string {
  const isOutermost = !connection.isInTransaction;
  connection.queryRow("SAVEPOINT _raft_statement");
  try {
    return read();
  } catch (error) {
    // After an error of SQLite, the statement's conflict clause has decided what remains.
    const isOwn = error instanceof SqlError || !("errcode" in (error as object));
    if (isOwn && connection.isInTransaction) connection.queryRow("ROLLBACK TO _raft_statement");
    throw error;
  } finally {
    try {
      if (connection.isInTransaction) connection.queryRow("RELEASE _raft_statement");
    } finally {
      // A deferred foreign key fails the commit, and leaves the transaction open.
      if (isOutermost && connection.isInTransaction) connection.queryRow("ROLLBACK");
    }
  }
}

/** Makes SQLite's counter functions return the values of the stream, not those of the connection. */
function rewriteCounters(statement: Statement, connection: Connection): Statement {
  const { sql, kind } = statement;
  if (kind !== "query" && kind !== "change") return statement;
  if (!connection.isForWrites || !/changes/i.test(sql)) return statement;
  const { totalChangesOffset, changesOverride } = connection;
  const corrections = new Map([["total_changes", `+${totalChangesOffset}`]]);
  if (changesOverride !== null) corrections.set("changes", `*0+${changesOverride}`);
  const tokens = new Tokenizer(sql);
  let [result, copied] = ["", 0];
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    const { start } = tokens;
    const correction = corrections.get(unquote(token).toLowerCase());
    if (correction === undefined) continue;
    const { end } = tokens;
    if (tokens.next() !== "(" || tokens.next() !== ")") {
      tokens.end = end;
      continue;
    }
    const call = sql.slice(start, tokens.end);
    result += `${sql.slice(copied, start)}(/*raft*/${call}/*raft*/${correction})`;
    copied = tokens.end;
  }
  return { ...statement, sql: result + sql.slice(copied) };
}

/** The text that `rewriteCounters` adds, which must not appear in column names. */
const ADDED_TEXT = /\(\/\*raft\*\/|\/\*raft\*\/[-+*\d]+\)/g;

function describeColumns(prepared: NativeStatement): object[] {
  return prepared.columns()
    .map(({ name, type }) => ({ name: name.replace(ADDED_TEXT, ""), decltype: type }));
}
