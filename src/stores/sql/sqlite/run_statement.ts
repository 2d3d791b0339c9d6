/**
 * Runs or describes one statement on a connection, and returns the JSON of its result.
 *
 * @module
 */
import {
  type NativeStatement,
  sqliteQuirks,
  type SqlValue,
} from "../../../adapters/process/node_sqlite.ts";
import { isAlterColumn } from "./columns/alter_column.ts";
import { withAnonymousParameters } from "./anonymous_parameters.ts";
import { bindArguments } from "./bind_arguments.ts";
import type { Connection } from "./connection.ts";
import { dropTable } from "./drop_table.ts";
import type { Arguments } from "./requests.ts";
import type { ResultEncoder } from "./result_encoder.ts";
import { originalColumnName } from "./rewrite_statement.ts";
import { SqlError, sqlErrorCode } from "../text/sql_error.ts";
import type { Statement } from "../text/statement.ts";
import { rewriteVectorSyntax } from "./vector_search.ts";
import {
  canWrap,
  refuseTruncatedText,
  unwrapRow,
  unwrapRows,
  wrapQuery,
  wrapReturning,
} from "./wrapped_query.ts";

const NO_ROWS = '"cols":[],"rows":[]';

function resultJson(table: string, changes: unknown = 0, rowid: unknown = null): string {
  const id = rowid === null ? null : `"${rowid}"`;
  return `{${table},"affected_row_count":${changes},"last_insert_rowid":${id}}`;
}

export const EMPTY_RESULT: string = resultJson(NO_ROWS);

/**
 * Rewrites libSQL's vector syntax, so that SQLite can prepare the statement. `input` is null if the
 * statement is only described.
 */
export function withVectorSyntax(
  connection: Connection,
  statement: Statement,
  input: Arguments | null,
): Statement {
  if (!statement.mayUseVectorIndex) return statement;
  return connection.keepingPragmas(() =>
    rewriteVectorSyntax(statement, input, (sql, args) => connection.queryRows(sql, args))
  );
}

export function runStatement(
  connection: Connection,
  statement: Statement,
  { input, encoder }: { readonly input: Arguments; readonly encoder: ResultEncoder },
): string {
  const { counters } = connection;
  const { kind, verb } = statement;
  const { iterateHidesErrors, truncatesText } = sqliteQuirks();
  const args = bindArguments(statement, input);
  if (isAlterColumn(statement)) {
    connection.alterColumn(statement.sql);
    return EMPTY_RESULT;
  }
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
  const needsWrapping = kind === "query" && (iterateHidesErrors || truncatesText);
  if (needsWrapping && canWrap(statement.sql) && !connection.defersNextTransaction) {
    const read = (): string => {
      const columns = connection.withPrepared(statement, describeColumns, { isFresh: true });
      return connection.withPrepared(
        { ...statement, sql: wrapQuery(statement.sql, columns.length) },
        (wrapped) =>
          counters.track(statement, () => tableOf(unwrapRows(wrapped, args), () => columns)),
        { boundBytes },
      );
    };
    // A transaction gives both statements the same schema.
    return resultJson(connection.isInTransaction ? read() : withSavepoint(connection, read));
  }
  const returnedColumns = truncatesText && kind === "change" && statement.hasReturning
    ? connection.withPrepared(statement, describeColumns, { isFresh: true })
    : null;
  const readTable = (prepared: NativeStatement): string => {
    if (iterateHidesErrors && kind === "query" && input.wantsRows) {
      // `all` reports errors but cannot stop early, so check the size first.
      const { freeBytes } = encoder;
      encoder.encodeRows(prepared.iterate(...args));
      encoder.freeBytes = freeBytes;
    }
    const rows = prepared[iterateHidesErrors ? "all" : "iterate"](...args);
    if (returnedColumns !== null) return tableOf(unwrapEach(rows), () => returnedColumns);
    const table = tableOf(rows, () => describeColumns(prepared));
    if (truncatesText && kind === "query" && table.includes('"type":"text"')) {
      const search = (sql: string): SqlValue[][] =>
        connection.withPrepared({ sql, kind }, (query) => query.all(...args), { boundBytes });
      refuseTruncatedText(statement.sql, prepared.columns().length, search);
    }
    return table;
  };
  const changeResult = (table: string, [changes, rowid]: readonly unknown[]): string => {
    const hasRowid = rowid !== 0n || verb === "insert" || verb === "replace";
    return resultJson(table, changes, hasRowid ? rowid : null);
  };
  const run = (prepared: NativeStatement): string => {
    if (kind === "change") {
      const { changes, lastInsertRowid } = prepared.run(...args);
      return changeResult(NO_ROWS, [changes, lastInsertRowid]);
    }
    const mayHaveRows = !statement.writes || statement.pragma?.name === "optimize";
    if (mayHaveRows && kind !== "begin" && kind !== "end") {
      return resultJson(readTable(prepared));
    }
    // `run` would stop at the first of the empty rows that `PRAGMA incremental_vacuum` returns.
    prepared.all(...args);
    if (statement.pragma?.name === "auto_vacuum") applyAutoVacuum(connection);
    return EMPTY_RESULT;
  };
  const runCounted = (prepared: NativeStatement): string => {
    if (kind !== "change" || !statement.hasReturning) {
      const track = (): string => counters.track(statement, () => run(prepared));
      return mayFailHalfway(connection, statement) ? withSavepoint(connection, track) : track();
    }
    // SQLite makes all changes before it returns a row, and stopping early would commit them.
    const table = withSavepoint(
      connection,
      () => counters.track(statement, () => readTable(prepared)),
    );
    const { changes, lastInsertRowid } = counters.read();
    return changeResult(table, [changes, lastInsertRowid]);
  };
  const sql = returnedColumns === null
    ? statement.sql
    : wrapReturning(statement.sql, returnedColumns.map(({ name }) => name));
  const execute = (): string => connection.withPrepared({ sql, kind }, runCounted, { boundBytes });
  // The search for truncated text must see the same rows as the query.
  const needsSnapshot = truncatesText && kind === "query" && !connection.isInTransaction;
  if (needsSnapshot && !connection.defersNextTransaction) return withSavepoint(connection, execute);
  if (statement.leadingTokens.startsWith("drop table ")) {
    return dropTable(connection, statement.sql, execute);
  }
  return execute();
}

function* unwrapEach(rows: Iterable<SqlValue[]>): Generator<SqlValue[], void> {
  for (const row of rows) yield unwrapRow(row);
}

/**
 * A `REPLACE` of one row can delete the conflicting row before an index fails for the new one, as a
 * vector index does for a wrong size. Inside a transaction, SQLite does not undo that deletion.
 */
function mayFailHalfway(connection: Connection, statement: Statement): boolean {
  return statement.replacesRows && connection.isInTransaction && connection.mayHaveFallibleIndex();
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
  const canPrepare = !hasEffect && !isAlterColumn(statement);
  const rewritten = withAnonymousParameters(
    connection,
    withVectorSyntax(connection, statement, null),
  );
  return {
    params: parameters.map((name = "?") => ({ name: name === "?" ? null : name })),
    cols: canPrepare ? connection.withPrepared(rewritten, describeColumns, { isFresh: true }) : [],
    "is_explain": kind === "explain",
    "is_readonly": !writes,
  };
}

/** Runs a statement in a savepoint, and undoes it if an expression or the encoding fails. */
export function withSavepoint(
  connection: Connection,
  read: () => string,
  { undoesEveryError = false }: { readonly undoesEveryError?: boolean } = {},
): string {
  const isOutermost = !connection.isInTransaction;
  const { counters } = connection;
  counters.runUncounted("SAVEPOINT _raft_statement");
  try {
    return read();
  } catch (error) {
    // After a violated constraint, the statement's conflict clause has decided what remains.
    const isOwn = error instanceof SqlError || !("errcode" in (error as object));
    const mustUndo = undoesEveryError || isOwn || sqlErrorCode(error) === "SQLITE_ERROR";
    if (mustUndo && connection.isInTransaction) connection.queryRow("ROLLBACK TO _raft_statement");
    throw error;
  } finally {
    let changes = 0n;
    try {
      ({ changes } = counters.read());
      if (connection.isInTransaction) counters.runUncounted("RELEASE _raft_statement");
    } finally {
      // A deferred foreign key fails the commit, and leaves the transaction open.
      if (isOutermost && connection.isInTransaction) {
        connection.queryRow("ROLLBACK");
        counters.correctTo({ changes: 0n, totalChanges: counters.read().totalChanges - changes });
      }
    }
  }
}

function describeColumns(prepared: NativeStatement): { name: string; decltype: string | null }[] {
  return prepared.columns()
    .map(({ name, type }) => ({ name: originalColumnName(name), decltype: type }));
}
