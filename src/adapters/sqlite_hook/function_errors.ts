/**
 * Keeps the exception of a SQL function from being pending while SQLite runs.
 *
 * SQLite rolls a failed statement back before it returns, and reads pages for that. While an
 * exception is pending, the runtime skips every callback and reports success, so SQLite would cache a
 * page that file_hook.ts has never read. On Deno, `all` also never returns after such an exception.
 *
 * A function's error is therefore _withheld_, and thrown after SQLite has returned.
 *
 * @module
 */
import type { NativeDatabase, NativeStatement, SqlValue } from "../process/node_sqlite.ts";

type SqlFunction = (...args: SqlValue[]) => SqlValue;

let withheld: { readonly error: unknown } | null = null;

/** Applies to all functions that are defined later, so call it right after the database opens. */
export function withholdFunctionErrors(database: NativeDatabase): void {
  const define = database.function.bind(database) as (...args: unknown[]) => void;
  const prepare = database.prepare.bind(database);
  // The body is the last argument, after the name and the optional settings.
  database.function = (...args: unknown[]) =>
    define(...args.slice(0, -1), withholding(args.at(-1) as SqlFunction));
  database.exec = rethrowing(database.exec.bind(database));
  database.prepare = rethrowing((sql: string) => withRethrowingRuns(prepare(sql)));
}

function withholding(body: SqlFunction): SqlFunction {
  const guarded: SqlFunction = (...args) => {
    try {
      return body(...args);
    } catch (error) {
      withheld = { error };
      // SQLite cannot store an object, so this ends the statement without an exception.
      return {} as SqlValue;
    }
  };
  // SQLite takes the number of arguments from this property.
  return Object.defineProperty(guarded, "length", { value: body.length });
}

function withRethrowingRuns(statement: NativeStatement): NativeStatement {
  const iterate = statement.iterate.bind(statement);
  statement.run = rethrowing(statement.run.bind(statement));
  statement.all = rethrowing(statement.all.bind(statement));
  statement.iterate = (...args) => {
    const rows = iterate(...args)[Symbol.iterator]();
    const iterator: IterableIterator<SqlValue[]> = {
      [Symbol.iterator]: () => iterator,
      next: rethrowing(() => rows.next()),
      return: () => rows.return?.() ?? { done: true, value: undefined },
    };
    return iterator;
  };
  return statement;
}

/** Wraps a call of SQLite, so that it throws the withheld error instead of SQLite's own. */
function rethrowing<Args extends readonly unknown[], Result>(
  call: (...args: Args) => Result,
): (...args: Args) => Result {
  return (...args) => {
    try {
      return call(...args);
    } finally {
      throwWithheld();
    }
  };
}

function throwWithheld(): void {
  if (withheld === null) return;
  const { error } = withheld;
  withheld = null;
  throw error;
}
