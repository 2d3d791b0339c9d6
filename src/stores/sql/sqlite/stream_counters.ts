/**
 * Gives each SQL client its own `last_insert_rowid()`, `changes()` and `total_changes()`.
 *
 * SQLite keeps these _counters_ per connection. A _stream_ is one client's session, and streams
 * take turns on pooled connections, so a stream would otherwise see the counters of the previous
 * one. SQLite has no statement that assigns to a counter. The solution depends on the connection:
 *
 * - On a connection for reads, no statement changes rows. The three functions are replaced with
 *   ones that return the stream's saved values.
 * - On a connection for writes, a statement can change a counter and then read it, as in a trigger.
 *   SQLite's own (_native_) functions must therefore stay. Dummy inserts into `RESET_TABLE` set the
 *   rowid, and `changes()` if it is small. The other values are corrected when they are read:
 *   rewrite_statement.ts turns `changes()` into `_raft_changes(changes())`, and wraps
 *   `total_changes()` likewise. This file defines those _wrappers_.
 *
 * @module
 */
import type { NativeDatabase, SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { type Counters, NEW_SESSION } from "../protocol/baton.ts";
import { sqlErrorCode } from "../text/sql_error.ts";
import type { Statement } from "../text/statement.ts";

/**
 * Inserting a row with rowid R into this table N times in one statement sets `last_insert_rowid()`
 * to R and `changes()` to N. Each insert replaces the table's only row.
 */
const RESET_TABLE = "temp._raft_reset";
const CREATE_RESET_TABLE = `CREATE TABLE IF NOT EXISTS ${RESET_TABLE} (one UNIQUE)`;
const SET_COUNTERS = `REPLACE INTO ${RESET_TABLE} (rowid, one) VALUES (?, 1)`;
const SET_COUNTERS_REPEATEDLY = `WITH RECURSIVE n(i) AS (VALUES (?) UNION ALL
  SELECT i - 1 FROM n WHERE i > 1) REPLACE INTO ${RESET_TABLE} (rowid, one) SELECT ?, 1 FROM n`;
/** Setting `changes()` to N costs N inserts, so a larger count goes into `#changesOverride`. */
const RESTORED_CHANGES_MAX = 20n;
const FIND_CHANGES_IN_SCHEMA = `SELECT 1 FROM main.sqlite_master WHERE instr(lower(sql), 'changes')
  UNION ALL SELECT 1 FROM temp.sqlite_master WHERE instr(lower(sql), 'changes') LIMIT 1`;
/** In this column, `EXPLAIN` shows each called function with its number of arguments. */
const P4_COLUMN = 5;

interface CountedConnection {
  readonly isForWrites: boolean;
  queryRow(sql: string, ...args: SqlValue[]): SqlValue[];
  queryRows(sql: string): SqlValue[][];
  /** Runs `work` without changing the stream's pragmas. `isWritable` allows writes meanwhile. */
  keepingPragmas<Result>(work: () => Result, isWritable?: boolean): Result;
}

/**
 * Invariant: between statements, the stream's counters have these values. "Native" is the value of
 * SQLite's own function.
 *
 * | Counter               | For reads       | For writes                        |
 * | --------------------- | --------------- | --------------------------------- |
 * | `last_insert_rowid()` | `#readerValues` | native                            |
 * | `changes()`           | `#readerValues` | `#changesOverride ?? native`      |
 * | `total_changes()`     | `#readerValues` | `native + #totalChangesOffset`    |
 *
 * For example, a stream with 500 changes and a total of 800 receives a new connection for writes.
 * `restore` inserts one row to set the rowid, so both native counts are 1. The override becomes
 * 500, and the offset 799. The stream then updates 3 rows. The native `changes()` is now correct,
 * so `track` clears the override. The total is 4 + 799.
 */
export class StreamCounters {
  readonly #connection: CountedConnection;
  #readerValues = NEW_SESSION.counters;
  #changesOverride: bigint | null = null;
  #totalChangesOffset = 0n;
  /** True until the first stream receives the connection. The native counters are 0 until then. */
  #isUnused = true;
  /**
   * "hidden" means that the table was dropped so that the client cannot see it. Code that creates
   * it in that state must drop it again. Such a connection never passes to another stream.
   */
  #resetTable: "missing" | "created" | "hidden" = "missing";

  constructor(connection: CountedConnection, native: NativeDatabase) {
    this.#connection = connection;
    if (connection.isForWrites) {
      native.function("_raft_changes", (own) => this.#changesOverride ?? BigInt(own as number));
      native.function("_raft_total_changes", (own) => this.#correctTotal(BigInt(own as number)));
    } else {
      native.function("last_insert_rowid", () => this.#readerValues.lastInsertRowid);
      native.function("changes", () => this.#readerValues.changes);
      native.function("total_changes", () => this.#readerValues.totalChanges);
    }
  }

  read(): Counters {
    if (!this.#connection.isForWrites) return this.#readerValues;
    const { lastInsertRowid, changes, totalChanges } = this.#readNative();
    return {
      lastInsertRowid,
      changes: this.#changesOverride ?? changes,
      totalChanges: this.#correctTotal(totalChanges),
    };
  }

  /**
   * Gives the connection the counters of its next stream. On a connection for writes, this inserts
   * rows, so the caller must have allowed writes.
   */
  restore(counters: Counters): void {
    this.#readerValues = counters;
    if (!this.#connection.isForWrites) return;
    const { lastInsertRowid, changes } = counters;
    const isAlreadySet = this.#isUnused && lastInsertRowid === 0n && changes === 0n;
    if (!isAlreadySet) {
      if (this.#resetTable === "missing") this.#connection.queryRow(CREATE_RESET_TABLE);
      this.#resetTable = "created";
      // For a large count, one insert sets the rowid, and `correctTo` then sets the override.
      this.#setNative(lastInsertRowid, changes > RESTORED_CHANGES_MAX ? 1n : changes);
    }
    this.#isUnused = false;
    this.correctTo(counters);
  }

  /** Makes the wrappers return these values. The native counters do not change. */
  correctTo({ changes, totalChanges }: { changes: bigint; totalChanges?: bigint }): void {
    const native = this.#readNative();
    this.#changesOverride = changes === native.changes ? null : changes;
    if (totalChanges !== undefined) this.#totalChangesOffset = totalChanges - native.totalChanges;
  }

  /**
   * Runs SQL that the client did not send, and preserves the stream's `changes()`. Even a
   * `SAVEPOINT` could overwrite that counter, by making a full-text index write its buffer.
   */
  runUncounted(sql: string): void {
    // A connection for reads returns saved values, which this SQL cannot overwrite.
    const changes = this.#connection.isForWrites ? this.read().changes : null;
    this.#connection.queryRow(sql);
    if (changes !== null) this.correctTo({ changes });
  }

  /**
   * Drops `RESET_TABLE`, so that a statement that lists temporary tables does not see it. A
   * rollback can undo the drop, so call this before each such statement.
   */
  hideResetTable(): void {
    if (!this.#connection.isForWrites) return;
    this.#resetTable = "hidden";
    const drop = (): void => this.runUncounted(`DROP TABLE IF EXISTS ${RESET_TABLE}`);
    this.#connection.keepingPragmas(drop, true);
  }

  /**
   * Keeps the invariant across one statement. The override ends when the statement sets the native
   * `changes()`, because that value then belongs to this stream. A statement of the kind "change"
   * (`INSERT`, `REPLACE`, `UPDATE` or `DELETE`) always sets it.
   *
   * @param run Runs the client's statement, which is already prepared.
   */
  track<Result>(statement: Statement, run: () => Result): Result {
    if (this.#changesOverride !== null) {
      this.#connection.keepingPragmas(() => this.#prepareNativeChanges(statement));
    }
    // The step above may have ended the override. Without one, there is nothing to compare later.
    const before = this.#changesOverride === null ? null : this.#readNative();
    try {
      const result = run();
      if (statement.kind === "change") this.#changesOverride = null;
      if (explainsChange(statement)) this.#clearReaderChanges();
      return result;
    } catch (error) {
      const isRefusedChange = statement.kind === "change" &&
        sqlErrorCode(error) === "SQLITE_READONLY";
      if (isRefusedChange) this.#clearReaderChanges();
      throw error;
    } finally {
      // A failed change and some other statements, such as CREATE VIRTUAL TABLE, also set the
      // native count. The kind does not reveal these cases, so compare the counters.
      if (before !== null && this.#hasCountedSince(before)) this.#changesOverride = null;
    }
  }

  /**
   * SQLite sets `changes()` to 0 after the `EXPLAIN` of a change, and after a change that it
   * refuses as read-only. Both can happen on a connection for reads, which must imitate that.
   */
  #clearReaderChanges(): void {
    this.#readerValues = { ...this.#readerValues, changes: 0n };
  }

  #hasCountedSince(before: Counters): boolean {
    const { changes, totalChanges } = this.#readNative();
    return changes !== before.changes || totalChanges !== before.totalChanges;
  }

  /**
   * Called before a statement while an override is in effect. Only the statement's own text has
   * wrappers, so a `changes()` in a trigger, a view or a column default would bypass the override.
   * If the statement has such a call, this sets the native count, however many inserts it takes.
   */
  #prepareNativeChanges({ sql, kind }: Statement): void {
    // The other kinds (transaction control, PRAGMA and EXPLAIN) run no trigger, view or default.
    if (kind !== "query" && kind !== "change" && kind !== "schema") return;
    const connection = this.#connection;
    const schemaMayCallChanges = connection.queryRow(FIND_CHANGES_IN_SCHEMA).length > 0;
    if (!schemaMayCallChanges) return;
    const counters = this.read();
    const needsNative = this.#readsNativeChanges(sql);
    // For a change, the EXPLAIN in that check has set the native count to 0. If the change then
    // failed, the count would stay 0, so `track` would see no difference and keep the outdated
    // override. Starting from 1 makes the failure visible.
    const needsNonZero = kind === "change";
    if (!needsNative && !needsNonZero) return;
    try {
      connection.keepingPragmas(() => {
        connection.queryRow(CREATE_RESET_TABLE);
        this.#setNative(counters.lastInsertRowid, needsNative ? counters.changes : 1n);
      }, true);
    } finally {
      this.correctTo(counters);
    }
    if (this.#resetTable === "hidden") this.hideResetTable();
  }

  /** True if the compiled statement, with its triggers and views, calls `changes()` unwrapped. */
  #readsNativeChanges(sql: string): boolean {
    const operands = this.#connection.queryRows(`EXPLAIN ${sql}`).map((row) => row[P4_COLUMN]);
    const count = (call: string): number => operands.filter((operand) => operand === call).length;
    // Each wrapper contains one native call, so any further native call is unwrapped.
    return count("changes(0)") > count("_raft_changes(1)");
  }

  #setNative(lastInsertRowid: bigint, changes: bigint): void {
    const connection = this.#connection;
    if (changes > 1n) connection.queryRow(SET_COUNTERS_REPEATEDLY, changes, lastInsertRowid);
    else connection.queryRow(SET_COUNTERS, lastInsertRowid);
    // Deleting no rows sets `changes()` to 0, and keeps the rowid.
    if (changes === 0n) connection.queryRow(`DELETE FROM ${RESET_TABLE} WHERE 0`);
  }

  #readNative(): Counters {
    const row = this.#connection.queryRow("SELECT last_insert_rowid(), changes(), total_changes()");
    const [lastInsertRowid, changes, totalChanges] = row as [bigint, bigint, bigint];
    return { lastInsertRowid, changes, totalChanges };
  }

  /** The result wraps around, so that it always fits into a SQLite integer. */
  #correctTotal(native: bigint): bigint {
    return BigInt.asUintN(63, native + this.#totalChangesOffset);
  }
}

function explainsChange({ kind, verb }: Statement): boolean {
  return kind === "explain" && /^(insert|replace|update|delete)$/.test(verb);
}
