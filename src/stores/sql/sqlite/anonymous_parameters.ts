/**
 * Replaces the named parameters of a large statement with `?`.
 *
 * SQLite keeps the names in a list. It searches that list for each parameter that it parses, and
 * again for each value that is bound, so the cost grows with the square of the number of names.
 *
 * @module
 */
import { sqlErrorCode } from "../text/sql_error.ts";
import type { Statement } from "../text/statement.ts";
import { Tokenizer } from "../text/tokenizer.ts";
import type { Connection } from "./connection.ts";
import { markAnonymous, replaceTokens } from "./rewrite_statement.ts";

/** For fewer parameters, SQLite's searches cost less than the rewrite. */
const PARAMETERS_MIN = 1_000;
/** SQLite rejects some other forms, and `?` would hide that error. */
const VALID_NAME = /^[?:@$][\p{L}\w]+$/u;
/**
 * A result column can be named after a parameter. A statement refers to it by a name such as `":a"`,
 * in any kind of quotes, or without a name in a natural join.
 */
const REFERS_TO_PARAMETER = /^["'`[].*[?:@$]|^natural$/is;

/** Returns an equivalent statement, in which each parameter keeps its position. */
export function withAnonymousParameters(connection: Connection, statement: Statement): Statement {
  const { kind, parameters } = statement;
  if (parameters.length < PARAMETERS_MIN || (kind !== "query" && kind !== "change")) {
    return statement;
  }
  if (parameters.every((name) => name === "?")) return statement;
  const names = findReplaceableNames(statement);
  if (names.size === 0) return statement;
  const sql = replaceTokens(
    statement.sql,
    (token) => names.has(token) ? markAnonymous(token) : null,
  );
  try {
    connection.withPrepared({ sql, kind }, () => {}, { isFresh: true });
  } catch (error) {
    if (sqlErrorCode(error) !== "SQLITE_ERROR") throw error;
    // The error message must quote the client's own text.
    return statement;
  }
  return { ...statement, sql, anonymousNames: names };
}

/** Returns the names that occur only once, because each `?` takes a new position. */
function findReplaceableNames({ sql, parameters }: Statement): Set<string> {
  const seen = new Set<string>();
  const names = new Set<string>();
  const tokens = new Tokenizer(sql);
  let position = 0;
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    if (REFERS_TO_PARAMETER.test(token)) return new Set();
    if (!"?:@$#".includes(token[0]!)) continue;
    if (seen.has(token)) {
      names.delete(token);
      continue;
    }
    // A numbered parameter can skip a position, or share one with another parameter.
    if (token !== parameters[position]) return new Set();
    position += 1;
    if (token !== "?") seen.add(token);
    if (VALID_NAME.test(token)) names.add(token);
  }
  return names;
}
