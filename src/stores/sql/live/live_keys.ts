/**
 * The _keys_ of a live SQL query are the values by which it finds rows: its arguments, its literals
 * after `=`, and the indexed values of the rows that it visits. A key has no table and no type.
 * JavaScript clients send integers as floats, so values are compared as text.
 *
 * The node stores only a hash of that text. A collision causes only an unnecessary run.
 *
 * @module
 */
import { LIVE_SQL_KEY_BYTES_MAX, LIVE_SQL_KEYS_PER_QUERY_MAX } from "../../../base/limits.ts";
import { fromBase64 } from "../../../base/text/base64.ts";
import { Tokenizer, unquote } from "../text/tokenizer.ts";

const FNV_START = 0x811c9dc5;
const FNV_PRIME = 0x01000193;
const LOWER_CASE_BIT = 0x20;

/** The JSON of a value in Hrana. NULL has neither field. */
interface Value {
  readonly value?: unknown;
  readonly base64?: unknown;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Hashes a value to a key of a live query. It ignores case, for columns with `COLLATE NOCASE`. It
 * also ignores zero bytes, so that ASCII text has the same key in a UTF-16 database.
 */
export function keyOfBytes(bytes: Uint8Array): number {
  let hash = FNV_START;
  for (const byte of bytes) {
    if (byte !== 0) hash = Math.imul(hash ^ (byte | LOWER_CASE_BIT), FNV_PRIME);
  }
  // Every runtime stores an integer of 30 bits without an allocation.
  return hash >>> 2;
}

/** Like `keyOfBytes`, for the UTF-8 bytes of a text. */
export function keyOfText(text: string): number {
  return keyOfBytes(encoder.encode(text));
}

/**
 * Returns the keys of a statement's arguments and compared literals, which need no trace. The
 * statement must have had a result, so it is valid.
 */
export function statedKeys(statementJson: string): number[] {
  const { sql, args, named_args: namedArgs } = JSON.parse(statementJson);
  const namedValues = (namedArgs ?? []).map(({ value }: { value: Value }) => value);
  return keysOf([...args ?? [], ...namedValues, ...comparedLiterals(sql)]);
}

/**
 * Returns the keys of a live query, from its statement and its trace. `trace` is the result of a
 * trace (trace_query.ts), in the form of `readLiveReply`.
 */
export function tracedKeys(statementJson: string, trace: Uint8Array): number[] {
  const { rows } = JSON.parse(decoder.decode(trace)).result;
  const keys = new Set([...statedKeys(statementJson), ...keysOf(rows.flat())]);
  return [...keys].slice(0, LIVE_SQL_KEYS_PER_QUERY_MAX);
}

function keysOf(values: readonly Value[]): number[] {
  const keys = new Set<number>();
  for (const { value = null, base64 } of values) {
    if (keys.size === LIVE_SQL_KEYS_PER_QUERY_MAX) break;
    const bytes = typeof base64 === "string" ? fromBase64(base64) : encoder.encode(textOf(value));
    if (typeof bytes === "number" || bytes.length > LIVE_SQL_KEY_BYTES_MAX) continue;
    if (bytes.length > 0) keys.add(keyOfBytes(bytes));
  }
  return [...keys];
}

function textOf(value: unknown): string {
  return typeof value === "string" || typeof value === "number" ? `${value}` : "";
}

function comparedLiterals(sql: string): Value[] {
  const literals: Value[] = [];
  const tokens = new Tokenizer(sql);
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    // The tokenizer splits `<=`, `>=` and `!=`. In `==`, only the second sign counts.
    const isEquality = token === "=" && !"<>!".includes(sql[tokens.start - 1]!);
    if (!isEquality || sql[tokens.end] === "=") continue;
    let literal = tokens.next();
    if (literal === "-") literal += tokens.next();
    if (/^('|-?\d)/.test(literal)) literals.push({ value: unquote(literal) });
  }
  return literals;
}
