/**
 * Works around two faults of `node:sqlite` by running a query inside another query.
 *
 * Deno truncates a text result at its first NUL, so the outer query returns text as JSON.
 * Deno's iterator ends normally after an error, so the outer query adds a final row. A query that
 * cannot be wrapped is checked for such text instead.
 *
 * @module
 */
import type { Bindings, NativeStatement, SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { readList } from "../text/read_tokens.ts";
import { SqlError } from "../text/sql_error.ts";
import { quoteName, Tokenizer } from "../text/tokenizer.ts";

function numberedNames(columnCount: number): string[] {
  return Array.from({ length: columnCount }, (_, index) => `c${index}`);
}

function textAsJson(name: string): string {
  // Without the concatenation, the result of a JSON function would not be quoted.
  return `iif(typeof(${name})='text',json_quote(${name}||''),${name})`;
}

/** Returns the original values of a row from `wrapQuery` or `wrapReturning`. */
export function unwrapRow(row: readonly SqlValue[]): SqlValue[] {
  return row.map((value) => typeof value === "string" ? JSON.parse(value) : value);
}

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
  const names = numberedNames(columnCount);
  const values = names.map(textAsJson);
  // OFFSET stops SQLite from merging the queries, which would evaluate each column several times.
  return `WITH _raft_rows(${names}) AS (${sql}) SELECT ${values} ` +
    `FROM (SELECT * FROM _raft_rows LIMIT -1 OFFSET 0) UNION ALL SELECT ${names.map(() => "''")}`;
}

/** Runs a query from `wrapQuery`, and yields the original rows. */
export function* unwrapRows(wrapped: NativeStatement, args: Bindings): Generator<SqlValue[], void> {
  let isComplete = false;
  for (const row of wrapped.iterate(...args)) {
    isComplete = row[0] === "";
    if (!isComplete) yield unwrapRow(row);
  }
  if (isComplete) return;
  // This throws the error that the iterator has hidden.
  wrapped.all(...args);
  throw new Error("The query failed, and the runtime did not report the reason");
}

/** Returns a statement whose `RETURNING` gives text as JSON. `names` are its result columns. */
export function wrapReturning(sql: string, names: readonly string[]): string {
  const tokens = new Tokenizer(`${sql})`);
  let token = tokens.next();
  while (token !== "" && token.toLowerCase() !== "returning") token = tokens.next();
  const head = sql.slice(0, tokens.end);
  const items = readList(tokens).map(({ start, end }) => sql.slice(start, end));
  const starCount = items.filter((item) => item === "*").length;
  const columnsPerStar = (names.length - items.length + starCount) / starCount;
  const expressions: string[] = [];
  for (const item of items) {
    const at = expressions.length;
    if (item !== "*") expressions.push(item);
    else expressions.push(...names.slice(at, at + columnsPerStar).map(quoteName));
  }
  // The subquery evaluates the expression once, and accepts its alias.
  const values = expressions.map((expression) =>
    `(WITH _raft_row(_raft_value) AS (SELECT ${expression} LIMIT -1 OFFSET 0) ` +
    `SELECT ${textAsJson("_raft_value")} FROM _raft_row)`
  );
  return `${head} ${values}`;
}

/**
 * Throws if a query that cannot be wrapped returns text with a NUL.
 *
 * @param run Runs a query with the arguments of the original one.
 */
export function refuseTruncatedText(
  sql: string,
  columnCount: number,
  run: (sql: string) => readonly unknown[],
): void {
  const names = numberedNames(columnCount);
  const hasNul = names.map((name) => `typeof(${name})='text' AND instr(${name},char(0))`);
  // Unlike a chain of OR, a CASE has no limit on its depth.
  const search = `WITH _raft_rows(${names}) AS (${sql}) SELECT 1 ` +
    `FROM (SELECT * FROM _raft_rows LIMIT -1 OFFSET 0) ` +
    `WHERE CASE WHEN ${hasNul.join(" THEN 1 WHEN ")} THEN 1 END LIMIT 1`;
  if (run(search).length === 0) return;
  throw new SqlError(
    "SQLITE_ERROR",
    "The result has text with a NUL character, which this runtime would truncate in this query. " +
      "Select it with CAST(… AS BLOB), or run the node with the raft executable",
  );
}
