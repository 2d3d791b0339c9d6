/**
 * The client side of a live SQL query. Statements and results are encoded in Hrana, the JSON
 * protocol of libSQL's clients.
 *
 * @module
 */
import { invalidArgument } from "../../base/checks.ts";
import { clusterClient, clusterClientOf } from "../../client/proposer.ts";
import type { RaftClient } from "../../client/raft_client.ts";
import { type LiveQuery, type SubscribeOptions, Subscription } from "../../client/subscription.ts";
import { openWatch, watchOpenerOf } from "../../client/watch_opener.ts";
import { decodeCell, type StatementResult } from "../../stores/sql/protocol/statement_result.ts";
import type { Raft } from "../library/raft.ts";

/** A query: its text, `{ sql, args }`, or the result of Drizzle's `toSQL()` or Kysely's `compile()`. */
export type SqlStatement = string | {
  /** The text of one `SELECT`. */
  readonly sql: string;
  /** The positional or named arguments. They are bound as `@libsql/client` binds them. */
  readonly args?: readonly unknown[] | Readonly<Record<string, unknown>> | undefined;
  /** Drizzle's name for the arguments. */
  readonly params?: readonly unknown[];
  /** Kysely's name for the arguments. */
  readonly parameters?: readonly unknown[];
};

/** One result of a live SQL query. */
export interface SqlResult {
  /** The names of the columns. */
  readonly columns: string[];
  /** Each row has one value per column. An integer is a `bigint` only if a number would round it. */
  readonly rows: (null | number | bigint | string | Uint8Array)[][];
}

type SqlValue = SqlResult["rows"][number][number];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Subscribes to a `SELECT`, as in `for await (const { rows } of subscribeSql(raft, sql))`. The loop
 * receives the current result, and then each different one. It may skip results, but never receives
 * an older one, even after a failover. A SQL error ends it with an `InvalidRequestError`.
 *
 * @param target A node in this process, or a client of the cluster.
 * @param statement The query and its arguments.
 * @param options The options of a read, and `onConnectionChange`.
 * @returns The subscription, which starts when you first wait for a result.
 * @throws {InvalidRequestError} If an argument has an unsupported type.
 */
export function subscribeSql(
  target: Raft | RaftClient,
  statement: SqlStatement,
  options?: SubscribeOptions,
): LiveQuery<SqlResult> {
  // These symbols identify a client and a node. `Object` lets `in` accept null and primitives too.
  if (![openWatch, clusterClient].some((key) => key in Object(target))) {
    throw invalidArgument("the target", target, "a Raft or a RaftClient");
  }
  const client = clusterClientOf(target);
  const query = encodeSqlSubscription(statement);
  return new Subscription(watchOpenerOf(client), { query, decode: decodeRows }, options);
}

export function encodeSqlSubscription(statement: SqlStatement): Uint8Array {
  const input = typeof statement === "string" ? statement : toHranaStatement(statement);
  return encoder.encode(JSON.stringify({ sql: input }));
}

export function decodeLiveResult(response: Uint8Array): StatementResult {
  return JSON.parse(decoder.decode(response)).result;
}

function toHranaStatement(statement: Exclude<SqlStatement, string>): object {
  if (typeof statement?.sql !== "string") {
    const expected = "a string, { sql, args }, or the result of toSQL() or compile()";
    throw invalidArgument("the statement", statement, expected);
  }
  const { sql } = statement;
  const args = statement.args ?? statement.params ?? statement.parameters ?? [];
  if (typeof args !== "object") throw invalidArgument("args", args, "an array or an object");
  if (Array.isArray(args)) return { sql, args: Array.from(args, toHranaValue) };
  const named = Object.entries(args).map(([name, value]) => ({ name, value: toHranaValue(value) }));
  return { sql, "named_args": named };
}

/** Every number is a float, as in `@libsql/client`, so that an ORM reads the same rows. */
export function toHranaValue(value: unknown): object {
  if (value === null) return { type: "null" };
  if (typeof value === "string") return { type: "text", value };
  if (Number.isFinite(value)) return { type: "float", value };
  if (typeof value === "bigint" || typeof value === "boolean") {
    return { type: "integer", value: `${BigInt(value)}` };
  }
  if (value instanceof Uint8Array) return { type: "blob", base64: value.toBase64() };
  if (value instanceof ArrayBuffer) return toHranaValue(new Uint8Array(value));
  if (value instanceof Date) return toHranaValue(value.getTime());
  const expected = "null, a string, a finite number, a bigint, a boolean, a Date or bytes";
  throw invalidArgument("the SQL argument", value, expected);
}

function decodeRows(response: Uint8Array): SqlResult {
  const { cols, rows } = decodeLiveResult(response);
  return {
    columns: cols.map(({ name }) => name),
    rows: rows.map((row) => row.map((cell) => toNumberIfSafe(decodeCell(cell)))),
  };
}

function toNumberIfSafe(value: SqlValue): SqlValue {
  return typeof value === "bigint" && Number.isSafeInteger(Number(value)) ? Number(value) : value;
}
