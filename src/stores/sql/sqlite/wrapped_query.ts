/**
 * Works around two faults of `node:sqlite` by running a query inside another query.
 *
 * Node 22 and Deno truncate a text result at its first NUL, so the outer query returns text as JSON.
 * Deno's iterator ends normally after an error, so the outer query adds a final row.
 *
 * @module
 */
import type {
  Bindings,
  NativeStatement,
  SqlValue,
} from "../../../base/runtime/shared/node_sqlite.ts";

/**
 * True if `wrapQuery` is safe for the query. As a subquery, a compound query would convert the
 * values of its parts to one type.
 */
export function canWrap(sql: string): boolean {
  return !/\b(union|except|intersect|values)\b/i.test(sql);
}

/**
 * Returns a query that gives the same rows with text as JSON, and then a row that marks the end.
 */
export function wrapQuery(sql: string, columnCount: number): string {
  const names = Array.from({ length: columnCount }, (_, index) => `c${index}`);
  // Without the concatenation, the result of a JSON function would not be quoted.
  const values = names.map((name) => `iif(typeof(${name})='text',json_quote(${name}||''),${name})`);
  // OFFSET stops SQLite from merging the queries, which would evaluate each column several times.
  return `WITH _raft_rows(${names}) AS (${sql}) SELECT ${values} ` +
    `FROM (SELECT * FROM _raft_rows LIMIT -1 OFFSET 0) UNION ALL SELECT ${names.map(() => "''")}`;
}

/** Runs a query from `wrapQuery`, and yields the original rows. */
export function* unwrapRows(wrapped: NativeStatement, args: Bindings): Generator<SqlValue[], void> {
  let isComplete = false;
  for (const row of wrapped.iterate(...args)) {
    isComplete = row[0] === "";
    if (!isComplete) {
      yield row.map((value) => typeof value === "string" ? JSON.parse(value) : value);
    }
  }
  if (isComplete) return;
  // This throws the error that the iterator has hidden.
  wrapped.all(...args);
  throw new Error("The query failed, and the runtime did not report the reason");
}
