/** Opens a database with the SQLite module that is built into Node 22.16 or later, Deno and Bun. */
import process from "node:process";

export type Value = null | number | bigint | string | Uint8Array;
export type Row = Record<string, Value>;

/** The parts of `DatabaseSync` from node:sqlite that this example uses. */
export interface Database {
  readonly isTransaction: boolean;
  exec(sql: string): void;
  prepare(sql: string): Statement;
  function(name: string, options: object, body: (...values: Value[]) => Value): void;
  close(): void;
}

interface Statement {
  readonly sourceSQL: string;
  setReadBigInts(isEnabled: boolean): void;
  columns(): unknown[];
  run(...values: Value[]): { changes: number | bigint };
  all(...values: Value[]): Row[];
  iterate(): Iterable<Row>;
}

export function openDatabase(path: string): Database {
  const sqlite = process.getBuiltinModule?.("node:sqlite") as
    | { DatabaseSync: new (path: string) => Database }
    | undefined;
  if (sqlite === undefined) {
    throw new Error("This runtime has no node:sqlite: use Node 22.16 or later, Deno or Bun");
  }
  return new sqlite.DatabaseSync(path);
}

/** Prepares a statement that returns integers as bigint, so that none is rounded. */
export function prepare(database: Database, sql: string): Statement {
  const statement = database.prepare(sql);
  statement.setReadBigInts(true);
  return statement;
}
