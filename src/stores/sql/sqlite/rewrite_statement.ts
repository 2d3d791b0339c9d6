/**
 * Rewrites a statement, so that it reads the values of its stream and not those of its connection.
 *
 * @module
 */
import { Tokenizer, unquote } from "../protocol/tokenizer.ts";
import type { Connection } from "./connection.ts";
import type { Statement } from "./statement.ts";

const ADDED_TEXT =
  /\(_raft_\w+\(|\/\*raft\*\/\)\)|\(\/\*raft\*\/.*? FROM |\/\*raft\*\/ \)(?:pragma_\w+ )?/g;
const CREATE_TABLE_AS = /^create (temp |temporary )?table ((?! \( ).)* as\b/s;
const PRAGMA_TABLE = /^pragma_(data_version|query_only)$/;

/** Returns the stream's value of a pragma that the store emulates. */
type ReadPragma = (name: string) => number;

export function originalColumnName(name: string): string {
  return name.replace(ADDED_TEXT, "");
}

export function rewriteStatement(
  statement: Statement,
  connection: Connection,
  readPragma: ReadPragma,
): Statement {
  const { sql, kind, pragma, leadingTokens } = statement;
  if (!/changes|data_version|query_only/i.test(sql)) return statement;
  const rewrite = (text: string): string => rewriteText(text, connection.isForWrites, readPragma);
  if (pragma?.name === "data_version") {
    return { ...statement, sql: rewrite("SELECT * FROM pragma_data_version") };
  }
  if (kind === "query" || kind === "change") return { ...statement, sql: rewrite(sql) };
  if (!CREATE_TABLE_AS.test(leadingTokens)) return statement;
  const tokens = new Tokenizer(sql);
  while (!/^(as|)$/i.test(tokens.next()));
  const [head, query] = [sql.slice(0, tokens.end), sql.slice(tokens.end)];
  const rewritten = rewrite(query);
  if (rewritten === query) return statement;
  // The new table must have the column names of the original text.
  const names = connection.withPrepared(
    { sql: `SELECT * FROM (${query})`, kind },
    (prepared) => prepared.columns().map(({ name }) => `"${name.replaceAll('"', '""')}"`),
    { isFresh: true },
  );
  const select = `WITH _raft_rows (${names}) AS (${rewritten}) SELECT * FROM _raft_rows`;
  return { ...statement, sql: `${head} ${select}` };
}

function rewriteText(sql: string, correctsCounters: boolean, readPragma: ReadPragma): string {
  const tokens = new Tokenizer(sql);
  let [result, copied, previous] = ["", 0, ""];
  for (let token = tokens.next(); token !== ""; previous = token, token = tokens.next()) {
    const name = unquote(token).toLowerCase();
    const isCounter = correctsCounters && (name === "changes" || name === "total_changes");
    const isPragma = PRAGMA_TABLE.test(name) && /^(from|join|,)$/i.test(previous) &&
      token[0] !== "'";
    if (!isCounter && !isPragma) continue;
    const { start, end } = tokens;
    const next = tokens.next();
    const isCall = next === "(" && tokens.next() === ")";
    if (!isCall) tokens.end = end;
    if (!isCall && (isCounter || next === "(" || next === ".")) continue;
    const text = sql.slice(start, tokens.end);
    result += sql.slice(copied, start);
    copied = tokens.end;
    if (isCounter) result += `(_raft_${name}(${text}/*raft*/))`;
    else {
      const pragma = name.slice("pragma_".length);
      // Reading the original table starts the transaction's snapshot, as it does in SQLite.
      result += `(/*raft*/SELECT ${readPragma(pragma)} AS ${pragma} FROM ${text}/*raft*/ )`;
      if (new RegExp(`${name}\\W?\\.`, "i").test(sql)) result += `${name} `;
    }
  }
  return result + sql.slice(copied);
}
