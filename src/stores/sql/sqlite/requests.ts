/**
 * Validates and decodes the JSON of a Hrana pipeline. Unknown fields are ignored, as the protocol
 * requires.
 *
 * @module
 */
import { fromBase64 } from "../../../base/text/base64.ts";
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { type PackedValues, unpackValues } from "../protocol/packed_values.ts";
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

export interface Batch {
  readonly steps: readonly Step[];
  /**
   * An extension of Hrana: if true, a slow or large batch ends early. Null if the client has not
   * sent the field.
   */
  readonly mayPause: boolean | null;
}

export type StreamRequest =
  | { readonly type: "close" | "get_autocommit" }
  | { readonly type: "execute"; readonly step: Step }
  | { readonly type: "batch" } & Batch
  | { readonly type: "sequence" | "describe"; readonly source: SqlSource }
  | { readonly type: "store_sql"; readonly id: number; readonly sql: string }
  | { readonly type: "close_sql"; readonly id: number };

type Fields = Readonly<Record<string, unknown>>;

const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Parses the requests of a pipeline. If one is invalid, the message of the thrown error is the
 * reason.
 */
export function decodeRequests(body: Uint8Array): StreamRequest[] {
  const { requests } = expectObject(JSON.parse(decoder.decode(body)), "The body");
  return expectArray(requests, "requests").map(parseStreamRequest);
}

function throwInvalidField(name: string, expected: string): never {
  throw new SyntaxError(`${name} must be ${expected}`);
}

function expectObject(json: unknown, name: string): Fields {
  return typeof json === "object" && json !== null
    ? json as Fields
    : throwInvalidField(name, "an object");
}

function expectArray(json: unknown, name: string): unknown[] {
  return Array.isArray(json) ? json : throwInvalidField(`"${name}"`, "an array");
}

function expectString(json: unknown, name: string): string {
  return typeof json === "string" ? json : throwInvalidField(`"${name}"`, "a string");
}

function expectInteger(json: unknown, name: string): number {
  return Number.isInteger(json) ? json as number : throwInvalidField(`"${name}"`, "an integer");
}

function parseStreamRequest(json: unknown): StreamRequest {
  const fields = expectObject(json, "A request");
  const { type } = fields;
  switch (type) {
    case "close":
    case "get_autocommit":
      return { type };
    case "execute":
      return { type, step: parseStep(fields.stmt, null) };
    case "batch": {
      const { steps, may_pause: mayPause = null } = expectObject(fields.batch, '"batch"');
      if (mayPause !== null && typeof mayPause !== "boolean") {
        throwInvalidField('"may_pause"', "a boolean");
      }
      return { type, steps: expectArray(steps, "steps").map(parseBatchStep), mayPause };
    }
    case "sequence":
    case "describe":
      return { type, source: parseSqlSource(fields) };
    case "store_sql":
      return {
        type,
        id: expectInteger(fields.sql_id, "sql_id"),
        sql: expectString(fields.sql, "sql"),
      };
    case "close_sql":
      return { type, id: expectInteger(fields.sql_id, "sql_id") };
  }
  return throwInvalidField("The type of a request", 'a request type of Hrana 3, such as "execute"');
}

function parseBatchStep(json: unknown, index: number): Step {
  const { stmt, condition = null } = expectObject(json, "A step");
  const parsed = condition === null ? null : parseCondition(condition, { index, depth: 0 });
  return parseStep(stmt, parsed);
}

function parseSqlSource({ sql = null, sql_id: id = null }: Fields): SqlSource {
  if ((sql === null) === (id === null)) {
    throwInvalidField('Exactly one of "sql" and "sql_id"', "set");
  }
  return sql === null ? expectInteger(id, "sql_id") : expectString(sql, "sql");
}

function parseStep(json: unknown, condition: Condition | null): Step {
  const fields = expectObject(json, '"stmt"');
  const wantsRows = fields.want_rows ?? true;
  if (typeof wantsRows !== "boolean") throwInvalidField('"want_rows"', "a boolean");
  const packedArgs = fields.packed_args ?? null;
  const args = packedArgs === null
    ? expectArray(fields.args ?? [], "args").map(parseSqlValue)
    : parsePackedArguments(packedArgs);
  const namedArgs = expectArray(fields.named_args ?? [], "named_args").map((arg) => {
    const { name, value } = expectObject(arg, "A named argument");
    return [expectString(name, "name"), parseSqlValue(value)] as const;
  });
  return { source: parseSqlSource(fields), args, namedArgs, wantsRows, condition };
}

function parseCondition(
  json: unknown,
  { index, depth }: { index: number; depth: number },
): Condition {
  if (depth > CONDITION_DEPTH_MAX) {
    throwInvalidField("A condition", `at most ${CONDITION_DEPTH_MAX} levels deep`);
  }
  const fields = expectObject(json, "A condition");
  const inner = (cond: unknown): Condition => parseCondition(cond, { index, depth: depth + 1 });
  const { type } = fields;
  if (type === "is_autocommit") return { type };
  if (type === "not") return { type, cond: inner(fields.cond) };
  if (type === "and" || type === "or") {
    return { type, conds: expectArray(fields.conds, "conds").map(inner) };
  }
  if (type !== "ok" && type !== "error") {
    throwInvalidField("The type of a condition", "ok, error, not, and, or, or is_autocommit");
  }
  const step = expectInteger(fields.step, "step");
  return step >= 0 && step < index
    ? { type, step }
    : throwInvalidField('"step"', "the index of an earlier step");
}

/** An extension of Hrana for many arguments. Text, floats and null need no object. */
function parsePackedArguments(json: unknown): SqlValue[] {
  const { text, parts } = expectObject(json, '"packed_args"');
  const packed = { text: expectString(text, "text"), parts: expectArray(parts, "parts") };
  return unpackValues(packed as PackedValues<unknown>).map((value) => {
    const isPlain = typeof value === "string" || typeof value === "number" || value === null;
    return isPlain ? value : parseSqlValue(value);
  });
}

function parseSqlValue(json: unknown): SqlValue {
  const { type, value, base64 } = expectObject(json, "A value");
  switch (type) {
    case "null":
      return null;
    case "text":
      return expectString(value, "value");
    case "float":
      return typeof value === "number"
        ? value
        : throwInvalidField("The value of a float", "a number");
    case "integer": {
      const number = /^[-+]?\d{1,19}$/.test(expectString(value, "value")) &&
        BigInt(value as string);
      if (number !== false && BigInt.asIntN(64, number) === number) return number;
      const expected = "a decimal number that fits into 64 bits";
      return throwInvalidField("The value of an integer", expected);
    }
    case "blob": {
      const bytes = fromBase64(expectString(base64, "base64"));
      return typeof bytes === "number" ? throwInvalidField('"base64"', "valid base64") : bytes;
    }
  }
  return throwInvalidField("The type of a value", "null, integer, float, text or blob");
}
