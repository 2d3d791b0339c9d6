/**
 * Matches the arguments of a request to the parameters of its statement.
 *
 * @module
 */
import type { Bindings, SqlValue } from "../../../adapters/process/node_sqlite.ts";
import type { Arguments } from "./requests.ts";
import { SqlError } from "../text/sql_error.ts";
import type { Statement } from "../text/statement.ts";

function throwInvalidArguments(message: string): never {
  throw new SqlError("ARGS_INVALID", message);
}

/**
 * Matches the arguments to the statement's parameters, and returns the values to bind. A named
 * argument may omit the prefix, and takes precedence over a positional one.
 */
export function bindArguments(statement: Statement, { args, namedArgs }: Arguments): Bindings {
  const { parameters, anonymousNames, kind } = statement;
  if (args.length > parameters.length) {
    const counts = `received ${args.length}, expected ${parameters.length}`;
    throwInvalidArguments(`Too many arguments: ${counts}`);
  }
  const isPositional = args.length === parameters.length && namedArgs.length === 0;
  if (isPositional && parameters.every((name) => name === "?")) return args;
  const given = new Map(namedArgs);
  const unused = new Set(given.keys());
  const named: Record<string, SqlValue> = {};
  const positional: SqlValue[] = [];
  parameters.forEach((name, index) => {
    if (name === undefined) return void positional.push(null);
    const key = name === "?" ? undefined : [name, name.slice(1)].find((key) => given.has(key));
    if (key !== undefined) unused.delete(key);
    const value = key === undefined ? args[index] : given.get(key);
    // EXPLAIN does not run the statement, so it needs no arguments.
    if (value === undefined && kind !== "explain") {
      throwInvalidArguments(`No argument for parameter ${index + 1} (${name})`);
    }
    if (anonymousNames?.has(name)) return void positional.push(value ?? null);
    // `node:sqlite` binds `?` by position, and all other parameters by name.
    // `?1` also takes a position, so its value is passed in both ways.
    if (name !== "?") named[name] = value ?? null;
    if (name[0] === "?") positional.push(value ?? null);
  });
  for (const name of unused) {
    throwInvalidArguments(`The statement has no parameter named "${name}"`);
  }
  // Without a `?`, the named values cover every parameter that the statement uses.
  const hasAnonymous = anonymousNames !== undefined || parameters.includes("?");
  return hasAnonymous ? [named, ...positional] : [named];
}
