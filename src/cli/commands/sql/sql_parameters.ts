/**
 * The values that `--param` and `--param-json` give to the parameters of statements.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { UsageError } from "../../../base/usage_error.ts";
import { assignParameterPositions } from "../../../stores/sql/text/statement.ts";
import { Tokenizer } from "../../../stores/sql/text/tokenizer.ts";
import { fitsFloat, isInt64 } from "./csv/csv_values.ts";

export type ParameterValue = null | bigint | number | string;
/** The values by name, without the prefix. The name of a `?` is its position. */
export type Parameters = ReadonlyMap<string, ParameterValue>;

const ASSIGNMENT = /^[:@$?]?([^=]+)=(.*)$/s;
const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[-+]?\d+)?$/i;
const JSON_WORDS: ReadonlyMap<string, ParameterValue> = new Map([
  ["null", null],
  ["true", 1n],
  ["false", 0n],
]);

function parseJsonValue(text: string, name: string): ParameterValue {
  if (JSON_WORDS.has(text)) return JSON_WORDS.get(text)!;
  if (JSON_NUMBER.test(text) && isInt64(text)) return BigInt(text);
  if (JSON_NUMBER.test(text) && fitsFloat(text)) return Number(text);
  throw new UsageError(
    `Invalid --param-json ${name}: expected null, true, false, or a number that SQLite can store exactly`,
    { fix: ["to pass text, use --param"] },
  );
}

export function parseParameters(
  texts: readonly string[] = [],
  jsonTexts: readonly string[] = [],
): Parameters {
  const parameters = new Map<string, ParameterValue>();
  for (const [at, assignment] of [...texts, ...jsonTexts].entries()) {
    const [, name, text = ""] = ASSIGNMENT.exec(assignment) ?? [];
    if (name === undefined) {
      throw new UsageError(`Invalid parameter "${assignment}": expected NAME=VALUE`);
    }
    if (!text.isWellFormed()) throw new UsageError(`The parameter "${name}" is not UTF-8 text`);
    if (parameters.has(name)) throw new UsageError(`The parameter "${name}" has several values`);
    parameters.set(name, at < texts.length ? text : parseJsonValue(text, name));
  }
  return parameters;
}

/** Returns a value for each position of the statement's parameters. */
export function argumentsFor(sql: string, parameters: Parameters): ParameterValue[] {
  // Most statements of a dump need no tokenizer.
  if (!/[?:@$#]/.test(sql)) return [];
  const tokens = new Tokenizer(sql);
  const variables: string[] = [];
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    if (/^(\?|[:@$#].)/.test(token)) variables.push(token);
  }
  // The server reports an invalid number or count of parameters.
  const positions = orElse(() => assignParameterPositions(variables), []);
  return positions.map((variable, at) => {
    // The statement skips this position, as in `SELECT ?2`.
    if (variable === undefined) return null;
    const name = variable === "?" ? `${at + 1}` : variable.slice(1);
    const value = parameters.get(name);
    // EXPLAIN does not run the statement, so it needs no values.
    if (value === undefined && /^explain\b/i.test(sql)) return null;
    if (value !== undefined) return value;
    throw new UsageError(`The parameter ${variable} has no value`, {
      fix: [`add --param ${name}=VALUE`],
    });
  });
}
