/**
 * A SQLite connection that streams use one after another. It caches prepared statements, and
 * replaces the pragmas and counters of the previous stream with those of the next.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import {
  type NativeDatabase,
  type NativeStatement,
  prepareNative,
  type SqlValue,
} from "../../../adapters/process/node_sqlite.ts";
import { abortIfOrphaned } from "../../../adapters/process/script_host.ts";
import type { Counters, Session } from "../protocol/baton.ts";
import { STREAM_PRAGMAS } from "../text/pragmas.ts";
import { alterColumn } from "./columns/alter_column.ts";
import { BUSY_TIMEOUT_MS, VALUE_BYTES_MAX, WAL_FILE_BYTES_MAX } from "./child_limits.ts";
import { extensions } from "./child_settings.ts";
import { openNative } from "./open_native.ts";
import { SqlError } from "../text/sql_error.ts";
import { CACHED_LENGTH_MAX, type Statement } from "../text/statement.ts";
import { discardStatement, StatementCache } from "./statement_cache.ts";
import { StreamCounters } from "./stream_counters.ts";

/**
 * The _reset table_, `_raft_reset`, is the temporary table with which stream_counters.ts sets the
 * connection's counters. It is not the client's, and neither is SQLite's own `sqlite_sequence`.
 */
const FIND_TEMPORARY_OBJECT = `SELECT 1 FROM temp.sqlite_master
  WHERE tbl_name NOT IN ('_raft_reset', 'sqlite_sequence') LIMIT 1`;
/** An index can fail for a value if it has a function call or a JSON operator. */
const FIND_FALLIBLE_INDEX = `SELECT 1
  FROM (SELECT type, sql FROM main.sqlite_master UNION ALL SELECT type, sql FROM temp.sqlite_master)
  WHERE type = 'index' AND (sql GLOB '*(*(*' OR instr(sql, '->')) LIMIT 1`;
const MAY_SEE_RESET_TABLE = /_raft_reset|sqlite_temp_|table_list|\btemp\W+sqlite_/i;
/** A deletion and its COMMIT may exceed the size limit, because a full-text index needs new pages. */
const DELETION_EXTRA_PAGES = 1_024;
/** A stream applies these pragmas itself. */
const EMULATED_PRAGMAS = ["query_only", "auto_vacuum"];

/**
 * SQLite's standard size. Apple's library would use four times as much for each connection. The
 * cache must hold more pages than `LARGE_TRANSACTION_FRAMES` in `leader/committer.ts`.
 */
const PAGE_CACHE_KIB = 2_000;
const BULK_LENGTH_MAX = 16 * CACHED_LENGTH_MAX;

export class Connection {
  readonly #nativeDatabase: NativeDatabase;
  readonly #internalStatements = new Map<string, NativeStatement>();
  readonly #statementCache = new StatementCache();
  /** The last large write of a transaction, because a bulk load repeats it for each batch. */
  readonly #bulkCache = new StatementCache();
  #pagesMax = 0;
  #isWritable = true;
  /** True if the connection may have temporary objects or other hidden state. It is never reused. */
  #mayHaveLocalState = false;
  #fallibleIndexLookup: { readonly schemaVersion: number; readonly isFound: boolean } | null = null;
  /** The result of `mayHaveFallibleIndex`, until the schema may have changed. */
  #hasFallibleIndex: boolean | null = null;
  /** The default value of each pragma that the current stream has set. */
  readonly #pragmaDefaults = new Map<string, number>();
  /** False if the connection only ever reads. */
  readonly isForWrites: boolean;
  readonly counters: StreamCounters;

  constructor(path: string, isForWrites: boolean) {
    this.isForWrites = isForWrites;
    // After the parent has ended, the path may belong to a new node.
    abortIfOrphaned();
    this.#nativeDatabase = openNative(path, extensions);
    abortIfOrphaned();
    this.counters = new StreamCounters(this, this.#nativeDatabase);
  }

  configure(): void {
    const native = this.#nativeDatabase;
    native.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}; PRAGMA wal_autocheckpoint = 0;
      PRAGMA synchronous = OFF; PRAGMA journal_size_limit = ${WAL_FILE_BYTES_MAX};
      PRAGMA foreign_keys = ON; PRAGMA cache_size = -${PAGE_CACHE_KIB}; PRAGMA mmap_size = 0`);
    native.limits.length = VALUE_BYTES_MAX;
    this.#setWritable(this.isForWrites);
    this.#refreshSchema();
  }

  get isInTransaction(): boolean {
    return this.#nativeDatabase.isTransaction;
  }

  /** True if the stream has run a `PRAGMA foreign_keys` that took effect. */
  get hasSetForeignKeys(): boolean {
    return this.#pragmaDefaults.has("foreign_keys");
  }

  hasTemporaryObjects(): boolean {
    if (!this.#mayHaveLocalState) return false;
    try {
      return this.keepingPragmas(() => this.queryRow(FIND_TEMPORARY_OBJECT)).length > 0;
    } catch {
      return true;
    }
  }

  /** False if no index can fail to compute its entry for a row. Call it in a transaction. */
  mayHaveFallibleIndex(): boolean {
    return this.#hasFallibleIndex ??= this.#findFallibleIndex();
  }

  #findFallibleIndex(): boolean {
    // The schema's version identifies neither temporary nor uncommitted objects.
    if (this.#mayHaveLocalState) return this.queryRow(FIND_FALLIBLE_INDEX).length > 0;
    const schemaVersion = this.#readPragma("schema_version");
    if (this.#fallibleIndexLookup?.schemaVersion !== schemaVersion) {
      const isFound = this.queryRow(FIND_FALLIBLE_INDEX).length > 0;
      this.#fallibleIndexLookup = { schemaVersion, isFound };
    }
    return this.#fallibleIndexLookup.isFound;
  }

  /** Includes the pages of the open transaction. Returns NaN if SQLite cannot read the database. */
  pageCount(): number {
    try {
      return Number(this.queryRow("PRAGMA page_count")[0]);
    } catch {
      return NaN;
    }
  }

  get isWritable(): boolean {
    return this.#isWritable;
  }

  /** Must be called before each statement of a client. */
  beforeStatement(statement: Statement, isWritable: boolean, pagesMax: number): void {
    const { sql, kind, verb, pragma } = statement;
    const setsPragma = pragma?.changesConnection === true && STREAM_PRAGMAS.has(pragma.name);
    const maySeeResetTable = MAY_SEE_RESET_TABLE.test(sql);
    if (kind === "schema" || pragma?.writes || maySeeResetTable) this.#mayHaveLocalState = true;
    if (maySeeResetTable) this.counters.hideResetTable();
    // A rollback can restore a dropped index. Between transactions, other streams can create one.
    const mayChangeSchema = kind === "schema" || verb === "rollback" || !this.isInTransaction;
    if (mayChangeSchema) this.#hasFallibleIndex = null;
    // SQLite ignores this pragma inside a transaction.
    if (setsPragma && !(pragma.name === "foreign_keys" && this.isInTransaction)) {
      if (statement.resetsForeignKeys) this.#resetForeignKeys();
      else this.#trackPragma(pragma.name);
    }
    this.#setWritable(isWritable);
    const limit = pagesMax + (verb === "delete" || verb === "drop" ? DELETION_EXTRA_PAGES : 0);
    if (!isWritable || kind === "end" || limit === this.#pagesMax) return;
    this.keepingPragmas(() => this.queryRows(`PRAGMA max_page_count = ${limit}`));
    this.#pagesMax = limit;
  }

  /** Gives the connection the state of the stream that uses it next. */
  restore(counters: Counters, pragmas: Session["pragmas"]): void {
    if (this.isForWrites) this.#setWritable(true);
    this.counters.restore(counters);
    for (const name of pragmas.keys()) this.#trackPragma(name);
    for (const [name, defaultValue] of this.#pragmaDefaults) {
      const value = pragmas.get(name) ?? defaultValue;
      // Setting a pragma invalidates all prepared statements.
      if (value !== this.#readPragma(name)) {
        const text = name === "secure_delete" && value === 2 ? "FAST" : value;
        this.#nativeDatabase.exec(`PRAGMA ${name} = ${text}`);
      }
      if (!pragmas.has(name)) this.#pragmaDefaults.delete(name);
    }
  }

  /** Updates the stream's `pragmas`, and returns its counters. */
  save(pragmas: Map<string, number>): Counters {
    if (!this.hasSetForeignKeys) pragmas.delete("foreign_keys");
    for (const name of this.#pragmaDefaults.keys()) pragmas.set(name, this.#readPragma(name));
    return this.counters.read();
  }

  /** Outside a transaction, each statement of the store that reads would reset `defer_foreign_keys`. */
  keepingPragmas<Result>(work: () => Result, isWritable: boolean = this.#isWritable): Result {
    const [wasWritable, defers] = [this.#isWritable, this.defersNextTransaction];
    this.#setWritable(isWritable);
    try {
      return work();
    } finally {
      this.#setWritable(wasWritable);
      if (defers) this.#nativeDatabase.exec("PRAGMA defer_foreign_keys = ON");
    }
  }

  get defersNextTransaction(): boolean {
    const name = "defer_foreign_keys";
    return this.#pragmaDefaults.has(name) && !this.isInTransaction && this.#readPragma(name) === 1;
  }

  #resetForeignKeys(): void {
    // The client's statement can still fail, and the next stream must not inherit the old value.
    this.#nativeDatabase.exec("PRAGMA foreign_keys = ON");
    this.#pragmaDefaults.delete("foreign_keys");
  }

  #trackPragma(name: string): void {
    if (this.#pragmaDefaults.has(name) || EMULATED_PRAGMAS.includes(name)) return;
    this.#pragmaDefaults.set(name, this.#readPragma(name));
  }

  #readPragma(name: string): number {
    // SQLite cannot report this pragma.
    const sql = name === "case_sensitive_like" ? "SELECT 'a' NOT LIKE 'A'" : `PRAGMA ${name}`;
    return Number(this.queryRow(sql)[0]);
  }

  #setWritable(isWritable: boolean): void {
    if (isWritable === this.#isWritable) return;
    assert(this.isForWrites || !isWritable, "a connection for reads was made writable");
    this.#nativeDatabase.exec(`PRAGMA query_only = ${!isWritable}`);
    this.#isWritable = isWritable;
  }

  /** Defines a SQL function with as many arguments as `body` declares. */
  defineFunction(name: string, body: (...args: SqlValue[]) => SqlValue): void {
    this.#nativeDatabase.function(name, body);
  }

  /** Runs a fixed statement of the store, and returns its first row. */
  queryRow(sql: string, ...args: SqlValue[]): SqlValue[] {
    let prepared = this.#internalStatements.get(sql);
    if (prepared === undefined) {
      this.#internalStatements.set(sql, prepared = prepareNative(this.#nativeDatabase, sql));
    }
    return prepared.all(...args)[0] ?? [];
  }

  /** Runs a statement of the store without caching it. */
  queryRows(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    return this.withPrepared({ sql, kind: "query" }, (prepared) => prepared.all(...args), {
      isFresh: true,
    });
  }

  /** Runs libSQL's `ALTER COLUMN … TO`. Like other changes of the schema, it counts no rows. */
  alterColumn(sql: string): void {
    if (!this.#isWritable) {
      throw new SqlError("SQLITE_READONLY", "attempt to write a readonly database");
    }
    this.#refreshSchema();
    const counters = this.counters.read();
    try {
      alterColumn(this.#nativeDatabase, sql, extensions);
    } finally {
      this.counters.correctTo(counters);
    }
  }

  /** SQLite prepares with its cached schema, which another connection may have made outdated. */
  #refreshSchema(): void {
    this.keepingPragmas(() => this.queryRow("SELECT 1 FROM main.sqlite_master LIMIT 0"));
  }

  #prepare(sql: string, kind: Statement["kind"]): NativeStatement {
    const prepare = (): NativeStatement => prepareNative(this.#nativeDatabase, sql);
    // On its first use, a virtual table reads its settings, which resets `defer_foreign_keys`. A
    // stream cannot know whether its pooled connection has used the table before.
    return kind === "change" ? this.keepingPragmas(prepare) : prepare();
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
    // A cached statement finds a new schema only when it runs, which resets `defer_foreign_keys`.
    const isCachedKind = isControl ||
      ((kind === "query" || kind === "change") && !this.defersNextTransaction);
    const cache = !isFresh && isCachedKind ? this.#cacheFor(kind, sql.length + boundBytes) : null;
    const cached = cache?.get(sql);
    if (cached === undefined && cache === this.#bulkCache) cache.shrink(0);
    if (cached === undefined && !isControl) this.#refreshSchema();
    const prepared = cached ?? this.#prepare(sql, kind);
    let hasSucceeded = false;
    try {
      const result = use(prepared);
      hasSucceeded = true;
      return result;
    } finally {
      // A failed statement is never reused, because a runtime may throw its error once more.
      if (cached !== undefined) {
        if (!hasSucceeded) cache!.evict(sql);
      } else if (cache !== null && hasSucceeded) cache.add(sql, prepared, boundBytes);
      else discardStatement(sql, prepared, boundBytes);
    }
  }

  /** `length` includes the arguments. Returns null if the statement is too large to keep. */
  #cacheFor(kind: Statement["kind"], length: number): StatementCache | null {
    if (length <= CACHED_LENGTH_MAX) return this.#statementCache;
    const mayBeBulkLoad = kind === "change" && this.isForWrites && this.isInTransaction;
    return mayBeBulkLoad && length <= BULK_LENGTH_MAX ? this.#bulkCache : null;
  }

  /** Frees the cached pages and most cached statements. */
  shrinkCaches(): void {
    this.#statementCache.shrink();
    this.#bulkCache.shrink(0);
    this.#nativeDatabase.exec("PRAGMA shrink_memory");
  }

  /** Returns false if the connection must be closed instead. */
  reset(): boolean {
    try {
      this.#bulkCache.shrink(0);
      if (this.isInTransaction) this.queryRow("ROLLBACK");
      return !this.#mayHaveLocalState;
    } catch {
      return false;
    }
  }

  close(): void {
    // An open statement could keep the connection open.
    this.#statementCache.close();
    this.#bulkCache.close();
    for (const prepared of this.#internalStatements.values()) prepared.close?.();
    this.#nativeDatabase.close();
  }
}
