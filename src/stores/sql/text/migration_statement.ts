/**
 * Recognizes the statements whose work grows with the database, and which a client cannot divide
 * into batches. A wrong result changes only the limits of a request.
 *
 * @module
 */
import { readQualifiedName, skipToken } from "./read_tokens.ts";
import { Tokenizer, unquote } from "./tokenizer.ts";

/**
 * - `schema`: changes the schema, or rebuilds the file, its indexes or its statistics.
 * - `conditional_schema`: has `IF [NOT] EXISTS`. Applications run these before ordinary work.
 * - `check`: an integrity pragma.
 */
export type MigrationKind = "schema" | "conditional_schema" | "check";

const CHECK_PRAGMAS = ["integrity_check", "quick_check", "foreign_key_check"];
/** A command for a full-text index is short, so the rest of a long statement is not read. */
const COMMAND_LENGTH_MAX = 1_000;

/**
 * Returns whether a statement is a schema change or a check. Returns null for an ordinary
 * statement, of which it reads only the first word.
 */
export function classifyMigration(sql: string): MigrationKind | null {
  const tokens = new Tokenizer(sql);
  let verb = tokens.next();
  while (verb === ";") verb = tokens.next();
  switch (verb.toLowerCase()) {
    case "create":
    case "alter":
    case "drop":
      return classifySchemaChange(tokens);
    case "vacuum":
    case "reindex":
    case "analyze":
      return "schema";
    case "pragma":
      return CHECK_PRAGMAS.includes(readQualifiedName(tokens).name.toLowerCase()) ? "check" : null;
    default:
      return null;
  }
}

/**
 * Recognizes `INSERT INTO t (t) VALUES ('rebuild')`, and the same with `optimize`. Both rewrite the
 * whole full-text index `t`. Returns `parameter` if the command is a bound value.
 */
export function fullTextCommandOf(sql: string): "rebuild" | "parameter" | null {
  const tokens = new Tokenizer(sql.slice(0, COMMAND_LENGTH_MAX));
  let verb = tokens.next();
  while (verb === ";") verb = tokens.next();
  if (!/^(insert|replace)$/i.test(verb)) return null;
  if (skipToken(tokens, "or")) tokens.next();
  if (!skipToken(tokens, "into")) return null;
  const table = readQualifiedName(tokens).name.toLowerCase();
  if (!skipToken(tokens, "(") || unquote(tokens.next()).toLowerCase() !== table) return null;
  if (skipToken(tokens, ",") && unquote(tokens.next()).toLowerCase() !== "rank") return null;
  if (!skipToken(tokens, ")")) return null;
  const hasValues = skipToken(tokens, "values") && skipToken(tokens, "(");
  if (!hasValues && !skipToken(tokens, "select")) return null;
  const value = tokens.next();
  if (skipToken(tokens, ",")) tokens.next();
  if (hasValues && !skipToken(tokens, ")")) return null;
  // A statement with further rows or clauses may never end.
  if (!["", ";"].includes(tokens.next())) return null;
  if (/^[?:@$]/.test(value)) return "parameter";
  return isFullTextRebuild(unquote(value)) ? "rebuild" : null;
}

export function isFullTextRebuild(command: unknown): boolean {
  return typeof command === "string" && /^(rebuild|optimize)$/i.test(command);
}

/** `tokens` is after the verb. */
function classifySchemaChange(tokens: Tokenizer): MigrationKind | null {
  let object = tokens.next().toLowerCase();
  if (object === "temp" || object === "temporary") return null;
  if (object === "unique" || object === "virtual") object = tokens.next().toLowerCase();
  const isConditional = skipToken(tokens, "if");
  skipToken(tokens, "not");
  skipToken(tokens, "exists");
  if (readQualifiedName(tokens).schema?.toLowerCase() === "temp") return null;
  // `CREATE TABLE … AS` runs an arbitrary query, which may never end.
  if (object === "table" && skipToken(tokens, "as")) return null;
  return isConditional ? "conditional_schema" : "schema";
}
