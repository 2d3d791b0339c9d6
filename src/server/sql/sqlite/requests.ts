/**
 * Validates and decodes the JSON of a Hrana pipeline. Unknown fields are ignored, as the protocol
 * requires.
 *
 * @module
 */
import { fromBase64 } from "../../../base/runtime/base64.ts";
import type { SqlValue } from "../../../base/runtime/shared/node_sqlite.ts";
import { CONDITION_DEPTH_MAX } from "./child_limits.ts";

/** SQL text, or the id of a stored text. */
export type SqlSource = string | number;

export interface Arguments {
  readonly args: readonly SqlValue[];
  readonly namedArgs: readonly (readonly [name: string, value: SqlValue])[];
  readonly wantsRows: boolean;
}

export interface Step extends Arguments {
  readonly source: SqlSource;
  readonly condition: Condition | null;
}

export type Condition =
  | { readonly type: "ok" | "error"; readonly step: number }
  | { readonly type: "not"; readonly cond: Condition }
  | { readonly type: "and" | "or"; readonly conds: readonly Condition[] }
  | { readonly type: "is_autocommit" };

export type StreamRequest =
  | { readonly type: "close" | "get_autocommit" }
  | { readonly type: "execute"; readonly step: Step }
  | { readonly type: "batch"; readonly steps: readonly Step[] }
  | { readonly type: "sequence" | "describe"; readonly source: SqlSource }
  | { readonly type: "store_sql"; readonly id: number; readonly sql: string }
  | { readonly type: "close_sql"; readonly id: number };

type Fields = Readonly<Record<string, unknown>>;

const decoder = new TextDecoder("utf-8", { fatal: true });

/** Throws an error whose message is the reason. */
export function decodeRequests(body: Uint8Array): StreamRequest[] {
  const { requests } = object(JSON.parse(decoder.decode(body)), "The body");
  return array(requests, "requests").map(requestOf);
}

function fail(name: string, expected: string): never {
  throw new SyntaxError(`${name} must be ${expected}`);
}

function object(json: unknown, name: string): Fields {
  return typeof json === "object" && json !== null ? json as Fields : fail(name, "an object");
}

function array(json: unknown, name: string): unknown[] {
  return Array.isArray(json) ? json : fail(`"${name}"`, "an array");
}

function string(json: unknown, name: string): string {
  return typeof json === "string" ? json : fail(`"${name}"`, "a string");
}

function integer(json: unknown, name: string): number {
  return Number.isInteger(json) ? json as number : fail(`"${name}"`, "an integer");
}

function requestOf(json: unknown): StreamRequest {
  const fields = object(json, "A request");
  const { type } = fields;
  switch (type) {
    case "close":
    case "get_autocommit":
      return { type };
    case "execute":
      return { type, step: stepOf(fields.stmt, null) };
    case "batch": {
      const steps = array(object(fields.batch, '"batch"').steps, "steps").map((step, index) => {
        const { stmt, condition = null } = object(step, "A step");
        return stepOf(
          stmt,
          condition === null ? null : conditionOf(condition, { index, depth: 0 }),
        );
      });
      return { type, steps };
    }
    case "sequence":
    case "describe":
      return { type, source: sourceOf(fields) };
    case "store_sql":
      return { type, id: integer(fields.sql_id, "sql_id"), sql: string(fields.sql, "sql") };
    case "close_sql":
      return { type, id: integer(fields.sql_id, "sql_id") };
  }
  return fail("The type of a request", 'a request type of Hrana 3, such as "execute"');
}

function sourceOf({ sql = null, sql_id: id = null }: Fields): SqlSource {
  if ((sql === null) === (id === null)) fail('Exactly one of "sql" and "sql_id"', "set");
  return sql === null ? integer(id, "sql_id") : string(sql, "sql");
}

function stepOf(json: unknown, condition: Condition | null): Step {
  const fields = object(json, '"stmt"');
  const wantsRows = fields.want_rows ?? true;
  if (typeof wantsRows !== "boolean") fail('"want_rows"', "a boolean");
  const args = array(fields.args ?? [], "args").map(valueOf);
  const namedArgs = array(fields.named_args ?? [], "named_args").map((arg) => {
    const { name, value } = object(arg, "A named argument");
    return [string(name, "name"), valueOf(value)] as const;
  });
  return { source: sourceOf(fields), args, namedArgs, wantsRows, condition };
}

function conditionOf(json: unknown, { index, depth }: { index: number; depth: number }): Condition {
  if (depth > CONDITION_DEPTH_MAX) {
    fail("A condition", `at most ${CONDITION_DEPTH_MAX} levels deep`);
  }
  const fields = object(json, "A condition");
  const inner = (cond: unknown): Condition => conditionOf(cond, { index, depth: depth + 1 });
  const { type } = fields;
  if (type === "is_autocommit") return { type };
  if (type === "not") return { type, cond: inner(fields.cond) };
  if (type === "and" || type === "or") {
    return { type, conds: array(fields.conds, "conds").map(inner) };
  }
  if (type !== "ok" && type !== "error") {
    fail("The type of a condition", "ok, error, not, and, or, or is_autocommit");
  }
  const step = integer(fields.step, "step");
  return step >= 0 && step < index
    ? { type, step }
    : fail('"step"', "the index of an earlier step");
}

function valueOf(json: unknown): SqlValue {
  const { type, value, base64 } = object(json, "A value");
  switch (type) {
    case "null":
      return null;
    case "text":
      return string(value, "value");
    case "float":
      return typeof value === "number" ? value : fail("The value of a float", "a number");
    case "integer": {
      const number = /^[-+]?\d{1,19}$/.test(string(value, "value")) && BigInt(value as string);
      if (number !== false && BigInt.asIntN(64, number) === number) return number;
      return fail("The value of an integer", "a decimal number that fits into 64 bits");
    }
    case "blob": {
      const bytes = fromBase64(string(base64, "base64"));
      return typeof bytes === "number" ? fail('"base64"', "valid base64") : bytes;
    }
  }
  return fail("The type of a value", "null, integer, float, text or blob");
}
