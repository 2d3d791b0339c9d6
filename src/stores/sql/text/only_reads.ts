/**
 * Decides from its text whether a statement only reads. Senders, the leader, followers and live
 * queries all use this one answer. Access control does not depend on it, because SQLite enforces
 * the access mode.
 *
 * @module
 */
import { orElse } from "../../../base/or_else.ts";
import { parseStatement } from "./statement.ts";
import { classifyHead } from "./statement_head.ts";
import { Tokenizer } from "./tokenizer.ts";

/** Tokenizing a longer text would block the node's event loop. */
const PARSED_LENGTH_MAX = 256 * 1024;
/** Every write that starts with `WITH` contains one of these words. */
const WRITE_KEYWORD = /\b(into|update|delete)\b/i;

/**
 * True if the statement neither changes the database nor controls a transaction, so that it is safe
 * to run twice. It may set a pragma of its stream. A text that cannot be classified counts as a
 * write.
 *
 * @param sql The text of one `execute` request or batch step. Never pass a script.
 */
export function onlyReads(sql: string): boolean {
  const head = classifyHead(sql);
  if (head !== "read" && head !== "other") return false;
  const isObviousQuery = head === "read" || (startsWithCte(sql) && !WRITE_KEYWORD.test(sql));
  if (isObviousQuery && !/pragma_optimize/i.test(sql)) return true;
  if (sql.length > PARSED_LENGTH_MAX) return false;
  return orElse(() => {
    const { kind, writes, mayAnalyze } = parseStatement(sql);
    return !writes && !mayAnalyze && kind !== "begin" && kind !== "end";
  }, false);
}

/** Like `onlyReads`, but false for `PRAGMA` and `EXPLAIN`. */
export function isReadOnlyQuery(sql: string): boolean {
  return (classifyHead(sql) === "read" || startsWithCte(sql)) && onlyReads(sql);
}

function startsWithCte(sql: string): boolean {
  return /^with$/i.test(new Tokenizer(sql).next());
}
