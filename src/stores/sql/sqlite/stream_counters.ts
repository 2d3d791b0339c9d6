/**
 * Makes `last_insert_rowid()`, `changes()` and `total_changes()` return the values of a stream on a
 * pooled connection.
 *
 * A connection for reads replaces these functions. A statement that writes can both read and change
 * the counters, so it needs SQLite's own. Inserts into a temporary table set the first two. The
 * remaining differences are corrected by the functions that rewrite_statement.ts adds.
 *
 * @module
 */
import type { NativeDatabase, SqlValue } from "../../../base/runtime/shared/node_sqlite.ts";
import { type Counters, NEW_SESSION } from "../protocol/baton.ts";
import { sqlErrorCode } from "./sql_error.ts";
import type { Statement } from "./statement.ts";

/** This table keeps only its last row. */
const RESET_TABLE = "temp._raft_reset";
const CREATE_RESET_TABLE = `CREATE TABLE IF NOT EXISTS ${RESET_TABLE} (one UNIQUE)`;
const SET_COUNTERS = `REPLACE INTO ${RESET_TABLE} (rowid, one) VALUES (?, 1)`;
const SET_COUNTERS_REPEATEDLY = `WITH RECURSIVE n(i) AS (VALUES (?) UNION ALL
  SELECT i - 1 FROM n WHERE i > 1) REPLACE INTO ${RESET_TABLE} (rowid, one) SELECT ?, 1 FROM n`;
/** Each restored change costs one insert, so a larger count waits for a statement that reads it. */
const RESTORED_CHANGES_MAX = 20n;
const FIND_CHANGES_IN_SCHEMA = `SELECT 1 FROM main.sqlite_master WHERE instr(lower(sql), 'changes')
  UNION ALL SELECT 1 FROM temp.sqlite_master WHERE instr(lower(sql), 'changes') LIMIT 1`;

interface CountedConnection {
  readonly isForWrites: boolean;
  queryRow(sql: string, ...args: SqlValue[]): SqlValue[];
  queryRows(sql: string): SqlValue[][];
  keepingPragmas<Result>(work: () => Result, isWritable?: boolean): Result;
}

export class StreamCounters {
  readonly #connection: CountedConnection;
  /** The counters of the current stream when it received the connection. */
  #restored = NEW_SESSION.counters;
  /** The stream's `changes()`, while SQLite's own differs. */
  #changesOverride: bigint | null = null;
  /** The stream's `total_changes()` minus SQLite's, which cannot be set. */
  #totalChangesOffset = 0n;
  #isUnused = true;
  #resetTable: "missing" | "created" | "hidden" = "missing";

  constructor(connection: CountedConnection, native: NativeDatabase) {
    this.#connection = connection;
    if (connection.isForWrites) {
      native.function("_raft_changes", (own) => this.#changesOverride ?? BigInt(own as number));
      native.function("_raft_total_changes", (own) => this.#correctTotal(BigInt(own as number)));
    } else {
      native.function("last_insert_rowid", () => this.#restored.lastInsertRowid);
      native.function("changes", () => this.#restored.changes);
      native.function("total_changes", () => this.#restored.totalChanges);
    }
  }

  read(): Counters {
    if (!this.#connection.isForWrites) return this.#restored;
    const { lastInsertRowid, changes, totalChanges } = this.#readNative();
    return {
      lastInsertRowid,
      changes: this.#changesOverride ?? changes,
      totalChanges: this.#correctTotal(totalChanges),
    };
  }

  /** A connection for writes must be writable. */
  restore(counters: Counters): void {
    this.#restored = counters;
    if (!this.#connection.isForWrites) return;
    const { lastInsertRowid, changes } = counters;
    if (!this.#isUnused || lastInsertRowid !== 0n || changes !== 0n) {
      if (this.#resetTable === "missing") this.#connection.queryRow(CREATE_RESET_TABLE);
      this.#resetTable = "created";
      this.#setNative(lastInsertRowid, changes > RESTORED_CHANGES_MAX ? 1n : changes);
    }
    this.#isUnused = false;
    this.correctTo(counters);
  }

  /** Sets the stream's values without changing SQLite's. */
  correctTo({ changes, totalChanges }: { changes: bigint; totalChanges?: bigint }): void {
    const native = this.#readNative();
    this.#changesOverride = changes === native.changes ? null : changes;
    if (totalChanges !== undefined) this.#totalChangesOffset = totalChanges - native.totalChanges;
  }

  /** A statement of the store can make a full-text index write its buffer, which sets `changes()`. */
  runUncounted(sql: string): void {
    const changes = this.#connection.isForWrites ? this.read().changes : null;
    this.#connection.queryRow(sql);
    if (changes !== null) this.correctTo({ changes });
  }

  /** Call this before each statement that may see the table, because a rollback can bring it back. */
  hideResetTable(): void {
    if (!this.#connection.isForWrites) return;
    this.#resetTable = "hidden";
    const drop = (): void => this.runUncounted(`DROP TABLE IF EXISTS ${RESET_TABLE}`);
    this.#connection.keepingPragmas(drop, true);
  }

  /** @param run Runs the client's statement, which is already prepared. */
  track<Result>(statement: Statement, run: () => Result): Result {
    if (this.#changesOverride !== null) {
      this.#connection.keepingPragmas(() => this.#restoreChangesFor(statement));
    }
    const before = this.#changesOverride === null ? null : this.#readNative();
    try {
      const result = run();
      if (statement.kind === "change") this.#changesOverride = null;
      if (statement.kind === "explain" && /^(insert|replace|update|delete)$/.test(statement.verb)) {
        this.#restored = { ...this.#restored, changes: 0n };
      }
      return result;
    } catch (error) {
      if (statement.kind === "change" && sqlErrorCode(error) === "SQLITE_READONLY") {
        this.#restored = { ...this.#restored, changes: 0n };
      }
      throw error;
    } finally {
      // Failed statements and some other kinds, such as CREATE VIRTUAL TABLE, also set the count.
      const after = before && this.#readNative();
      if (after?.changes !== before?.changes || after?.totalChanges !== before?.totalChanges) {
        this.#changesOverride = null;
      }
    }
  }

  /** Calls in triggers, views and column defaults are not rewritten. */
  #restoreChangesFor({ sql, kind }: Statement): void {
    if (kind !== "query" && kind !== "change" && kind !== "schema") return;
    const connection = this.#connection;
    if (connection.queryRow(FIND_CHANGES_IN_SCHEMA).length === 0) return;
    const counters = this.read();
    const operands = connection.queryRows(`EXPLAIN ${sql}`).map((row) => row[5]);
    const count = (call: string): number => operands.filter((one) => one === call).length;
    const isRead = count("changes(0)") > count("_raft_changes(1)");
    // Explaining a change sets SQLite's count to 0. From there, `track` could not notice a failure.
    if (!isRead && kind !== "change") return;
    try {
      connection.keepingPragmas(() => {
        connection.queryRow(CREATE_RESET_TABLE);
        this.#setNative(counters.lastInsertRowid, isRead ? counters.changes : 1n);
      }, true);
    } finally {
      this.correctTo(counters);
    }
    if (this.#resetTable === "hidden") this.hideResetTable();
  }

  #setNative(lastInsertRowid: bigint, changes: bigint): void {
    const connection = this.#connection;
    if (changes > 1n) connection.queryRow(SET_COUNTERS_REPEATEDLY, changes, lastInsertRowid);
    else connection.queryRow(SET_COUNTERS, lastInsertRowid);
    if (changes === 0n) connection.queryRow(`DELETE FROM ${RESET_TABLE} WHERE 0`);
  }

  #readNative(): Counters {
    const row = this.#connection.queryRow("SELECT last_insert_rowid(), changes(), total_changes()");
    const [lastInsertRowid, changes, totalChanges] = row as [bigint, bigint, bigint];
    return { lastInsertRowid, changes, totalChanges };
  }

  #correctTotal(native: bigint): bigint {
    return BigInt.asUintN(63, native + this.#totalChangesOffset);
  }
}
