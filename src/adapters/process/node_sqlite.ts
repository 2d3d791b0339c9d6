/**
 * The part of `node:sqlite` that the SQL store uses.
 *
 * @module
 */

export type SqlValue = null | bigint | number | string | Uint8Array;
export type Bindings = readonly (SqlValue | Record<string, SqlValue>)[];

export interface NativeStatement {
  run(...args: Bindings): { readonly changes: bigint; readonly lastInsertRowid: bigint };
  all(...args: Bindings): SqlValue[][];
  iterate(...args: Bindings): Iterable<SqlValue[]>;
  columns(): { readonly name: string; readonly type: string | null }[];
  setReadBigInts(enabled: boolean): void;
  setReturnArrays(enabled: boolean): void;
  setAllowBareNamedParameters(enabled: boolean): void;
  /** Without this method, only the garbage collector frees a statement. */
  close?(): void;
}

export interface NativeDatabase {
  readonly isTransaction: boolean;
  readonly limits: { length: number };
  exec(sql: string): void;
  prepare(sql: string): NativeStatement;
  function(name: string, body: (...args: SqlValue[]) => SqlValue): void;
  function(
    name: string,
    options: { readonly deterministic: boolean; readonly varargs?: boolean },
    body: (...args: SqlValue[]) => SqlValue,
  ): void;
  loadExtension(path: string): void;
  /** Deno lacks this method. */
  enableLoadExtension?(isAllowed: boolean): void;
  enableDefensive(isDefensive: boolean): void;
  close(): void;
}

export interface SqliteModule {
  readonly DatabaseSync: new (path: string, options: object) => NativeDatabase;
}

export interface SqliteQuirks {
  /** `iterate` ends normally if the statement fails. */
  readonly iterateHidesErrors: boolean;
  /** A text result ends at its first NUL. */
  readonly truncatesText: boolean;
}

let quirks: SqliteQuirks | undefined;

/** Tests the behavior that differs between runtimes and between their versions. */
export function sqliteQuirks(): SqliteQuirks {
  if (quirks !== undefined) return quirks;
  const database = new (loadSqlite()!.DatabaseSync)(":memory:", {});
  const [text] = prepareNative(database, "SELECT char(0)").all()[0]!;
  database.close();
  const iterateHidesErrors = "Deno" in globalThis;
  return quirks = { iterateHidesErrors, truncatesText: text === "" };
}

/** Returns null if the runtime lacks the module, as Node does with `--no-experimental-sqlite`. */
export function loadSqlite(): SqliteModule | null {
  const sqlite: unknown = globalThis.process.getBuiltinModule("node:sqlite");
  return sqlite as SqliteModule | undefined ?? null;
}

/**
 * Prepares a SQLite statement. Its rows are arrays, because column names can repeat. Integers are
 * bigints.
 */
export function prepareNative(database: NativeDatabase, sql: string): NativeStatement {
  const statement = database.prepare(sql);
  statement.setReadBigInts(true);
  statement.setReturnArrays(true);
  statement.setAllowBareNamedParameters(false);
  return statement;
}

/** Runs a statement once, and returns its rows. */
export function queryNative(
  database: NativeDatabase,
  sql: string,
  ...args: SqlValue[]
): SqlValue[][] {
  const statement = prepareNative(database, sql);
  try {
    return statement.all(...args);
  } finally {
    statement.close?.();
  }
}
