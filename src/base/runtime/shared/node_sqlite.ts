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
  /** Node 22 lacks this property. */
  readonly limits?: { length: number };
  exec(sql: string): void;
  prepare(sql: string): NativeStatement;
  function(name: string, body: (...args: SqlValue[]) => SqlValue): void;
  loadExtension(path: string): void;
  /** Deno lacks this method. */
  enableLoadExtension?(isAllowed: boolean): void;
  /** Node 22 lacks this method, and is never in the defensive mode. */
  enableDefensive?(isDefensive: boolean): void;
  close(): void;
}

export interface SqliteModule {
  readonly DatabaseSync: new (path: string, options: object) => NativeDatabase;
  readonly StatementSync?: { readonly prototype: object };
}

export interface SqliteQuirks {
  /** `iterate` ends normally if the statement fails. */
  readonly iterateHidesErrors: boolean;
  /** A text result ends at its first NUL. */
  readonly truncatesText: boolean;
  /** Positional arguments skip `?1`, as they skip `:name`. */
  readonly skipsNumberedParams: boolean;
}

let quirks: SqliteQuirks | undefined;

/** Tests the behavior that differs between runtimes and between their versions. */
export function sqliteQuirks(): SqliteQuirks {
  if (quirks !== undefined) return quirks;
  const database = new (loadSqlite()!.DatabaseSync)(":memory:", {});
  const [text, first] = prepareNative(database, "SELECT char(0), ?1, ?").all(1)[0]!;
  database.close();
  const iterateHidesErrors = "Deno" in globalThis;
  return quirks = {
    iterateHidesErrors,
    truncatesText: text === "",
    skipsNumberedParams: first === null,
  };
}

/** Returns null if the runtime lacks the module, or has an early version of it. */
export function loadSqlite(): SqliteModule | null {
  const sqlite = globalThis.process.getBuiltinModule?.("node:sqlite") as SqliteModule | undefined;
  return "setReturnArrays" in (sqlite?.StatementSync?.prototype ?? {}) ? sqlite! : null;
}

/** Rows are arrays, because column names can repeat. Integers are bigints. */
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
