/**
 * A SQLite connection that streams use one after another. It caches prepared statements, and removes
 * the state that a stream leaves behind.
 *
 * @module
 */
import {
  loadSqlite,
  type NativeDatabase,
  type NativeStatement,
  prepareNative,
  type SqlValue,
} from "../../../base/runtime/shared/node_sqlite.ts";
import { abortIfOrphaned, trackGarbage } from "../../../base/runtime/shared/script_host.ts";
import { MIB, VALUE_BYTES_MAX, WAL_FILE_BYTES_MAX } from "./child_limits.ts";
import { refusal } from "./sql_error.ts";
import { CACHED_LENGTH_MAX, type Statement } from "./statement.ts";

/** Only an insert can reset `last_insert_rowid()`. This temporary table receives it. */
const RESET_TABLE = "temp._raft_reset";
const MAY_SEE_RESET_TABLE = /_raft_reset|sqlite_temp_|table_list|\btemp\W+sqlite_/i;
/** Another process holds a lock while it rebuilds the `-shm` file. */
const BUSY_TIMEOUT_MS = 5_000;
const CACHE_BYTES_MAX = 2 * MIB;

const estimateStatementBytes = (sql: string): number => 4_096 + 32 * sql.length;

export class Connection {
  readonly #nativeDatabase: NativeDatabase;
  readonly #internalStatements = new Map<string, NativeStatement>();
  readonly #statementCache = new Map<string, NativeStatement>();
  #cacheBytes = 0;
  #isWritable = true;
  #hasWritten = false;
  /** True if the connection may have settings or temporary objects. It is then never reused. */
  #mayHaveSessionState = false;
  #hasResetTable = false;
  /** The value of `total_changes()` when the current stream received the connection. */
  totalChangesAtStart = 0n;
  /** True after the stream has run a `PRAGMA foreign_keys` that takes effect. */
  hasSetForeignKeys = false;

  constructor(path: string) {
    // After the parent has ended, the path may belong to a new node.
    abortIfOrphaned();
    // SQLite accepts such literals by default, so existing schemas and queries contain them.
    this.#nativeDatabase = new (loadSqlite()!.DatabaseSync)(path, {
      enableDoubleQuotedStringLiterals: true,
    });
    abortIfOrphaned();
  }

  configure(): void {
    const native = this.#nativeDatabase;
    native.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}; PRAGMA wal_autocheckpoint = 0;
      PRAGMA synchronous = OFF; PRAGMA journal_size_limit = ${WAL_FILE_BYTES_MAX};
      PRAGMA foreign_keys = ON`);
    if (native.limits !== undefined) native.limits.length = VALUE_BYTES_MAX;
    const refuse = (): never => {
      throw refusal("fts3_tokenizer()", "it gives access to raw memory addresses");
    };
    native.function("fts3_tokenizer", (_name) => refuse());
    native.function("fts3_tokenizer", (_name, _address) => refuse());
    this.#refreshSchema();
  }

  get isInTransaction(): boolean {
    return this.#nativeDatabase.isTransaction;
  }

  /** False if any other connection could continue the stream. */
  get hasStreamState(): boolean {
    return this.#hasWritten || this.#mayHaveSessionState || this.isInTransaction;
  }

  get isWritable(): boolean {
    return this.#isWritable;
  }

  /** Must be called before each statement of a client. */
  beforeStatement({ sql, kind, pragma }: Statement, isWritable: boolean): void {
    if (kind === "schema" || pragma?.changesConnection || MAY_SEE_RESET_TABLE.test(sql)) {
      this.#mayHaveSessionState = true;
      if (this.#hasResetTable) {
        this.#setWritable(true);
        this.#nativeDatabase.exec(`DROP TABLE ${RESET_TABLE}`);
        this.#hasResetTable = false;
      }
    }
    if (pragma?.name === "foreign_keys" && pragma.value !== null && !this.isInTransaction) {
      this.hasSetForeignKeys = true;
    }
    this.#setWritable(isWritable);
    this.#hasWritten ||= isWritable;
  }

  #setWritable(isWritable: boolean): void {
    if (isWritable !== this.#isWritable) {
      this.#nativeDatabase.exec(`PRAGMA query_only = ${!isWritable}`);
    }
    this.#isWritable = isWritable;
  }

  /** Runs a fixed statement of the store, and returns its first row. */
  queryRow(sql: string): SqlValue[] {
    let prepared = this.#internalStatements.get(sql);
    if (prepared === undefined) {
      this.#internalStatements.set(sql, prepared = prepareNative(this.#nativeDatabase, sql));
    }
    return prepared.all()[0] ?? [];
  }

  /** Runs a statement of the store without caching it. */
  queryRows(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    return this.withPrepared({ sql, kind: "query" }, (prepared) => prepared.all(...args), {
      isFresh: true,
    });
  }

  /** SQLite prepares with its cached schema, which another connection may have made outdated. */
  #refreshSchema(): void {
    this.queryRow("SELECT 1 FROM main.sqlite_master LIMIT 0");
  }

  /**
   * @param options.boundBytes The size of the arguments, which a prepared statement retains.
   * @param options.isFresh Bypasses the cache. SQLite updates a cached statement only when it runs.
   */
  withPrepared<Result>(
    { sql, kind }: Pick<Statement, "sql" | "kind">,
    use: (prepared: NativeStatement) => Result,
    { boundBytes = 0, isFresh = false }: { boundBytes?: number; isFresh?: boolean },
  ): Result {
    const isControl = kind === "begin" || kind === "end";
    const isCached = !isFresh && (isControl || kind === "query" || kind === "change") &&
      sql.length + boundBytes <= CACHED_LENGTH_MAX;
    let prepared = isCached ? this.#statementCache.get(sql) : undefined;
    if (prepared !== undefined) return use(prepared);
    if (!isControl) this.#refreshSchema();
    prepared = prepareNative(this.#nativeDatabase, sql);
    try {
      return use(prepared);
    } finally {
      if (isCached) {
        this.#evictStatements(CACHE_BYTES_MAX);
        // A substring would keep its whole script in memory.
        this.#statementCache.set(JSON.parse(JSON.stringify(sql)), prepared);
        this.#cacheBytes += estimateStatementBytes(sql);
      } else discardStatement(prepared, estimateStatementBytes(sql) + boundBytes);
    }
  }

  #evictStatements(bytesMax: number): void {
    for (const [sql, prepared] of this.#statementCache) {
      if (this.#cacheBytes <= bytesMax) return;
      this.#statementCache.delete(sql);
      this.#cacheBytes -= estimateStatementBytes(sql);
      discardStatement(prepared, estimateStatementBytes(sql));
    }
  }

  /** Frees the cached pages and most cached statements. */
  shrinkCaches(): void {
    this.#evictStatements(CACHE_BYTES_MAX / 16);
    this.#nativeDatabase.exec("PRAGMA shrink_memory");
  }

  /** Returns false if the connection must be closed instead. */
  reset(): boolean {
    try {
      if (this.isInTransaction) this.queryRow("ROLLBACK");
      if (this.#mayHaveSessionState) return false;
      if (!this.#hasWritten) return true;
      this.#setWritable(true);
      if (!this.#hasResetTable) this.#nativeDatabase.exec(`CREATE TABLE ${RESET_TABLE} (unused)`);
      this.#hasResetTable = true;
      this.queryRow(`REPLACE INTO ${RESET_TABLE} (rowid) VALUES (0)`);
      // This resets `changes()`.
      this.queryRow(`DELETE FROM ${RESET_TABLE} WHERE 0`);
      this.totalChangesAtStart = this.queryRow("SELECT total_changes()")[0] as bigint;
      this.#hasWritten = false;
      return true;
    } catch {
      return false;
    }
  }

  close(): void {
    // An open statement could keep the connection open.
    for (
      const prepared of [...this.#statementCache.values(), ...this.#internalStatements.values()]
    ) {
      prepared.close?.();
    }
    this.#nativeDatabase.close();
  }
}

function discardStatement(prepared: NativeStatement, bytes: number): void {
  if (prepared.close === undefined) trackGarbage(bytes);
  else prepared.close();
}
