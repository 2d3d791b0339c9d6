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

/** On Deno, a statement's `all` never returns if a SQL function throws. */
const ALL_HANGS_AFTER_THROW = "Deno" in globalThis;

let quirks: SqliteQuirks | undefined;
/** Set only on such a runtime, while `all` runs. */
let runningAll: { error?: unknown } | null = null;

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
  if (ALL_HANGS_AFTER_THROW) reportFunctionErrors(statement);
  return statement;
}

/** Defines a SQL function whose result depends only on its arguments. The function may throw. */
export function defineDeterministic(
  database: NativeDatabase,
  name: string,
  body: (...args: SqlValue[]) => SqlValue,
): void {
  const guarded = (...args: SqlValue[]): SqlValue => {
    try {
      return body(...args);
    } catch (error) {
      if (runningAll === null) throw error;
      runningAll.error = error;
      // SQLite cannot store an object, so this ends the statement without an exception.
      return {} as SqlValue;
    }
  };
  // SQLite takes the number of arguments from this property.
  Object.defineProperty(guarded, "length", { value: body.length });
  database.function(name, { deterministic: true }, ALL_HANGS_AFTER_THROW ? guarded : body);
}

/** Makes `all` throw the error that `defineDeterministic` has withheld. */
function reportFunctionErrors(statement: NativeStatement): void {
  const all = statement.all.bind(statement);
  statement.all = (...args) => {
    runningAll = {};
    try {
      return all(...args);
    } catch (error) {
      throw runningAll.error ?? error;
    } finally {
      runningAll = null;
    }
  };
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
