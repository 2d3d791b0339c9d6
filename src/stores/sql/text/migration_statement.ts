/**
 * Recognizes the statements whose work grows with the database, and which a client cannot divide
 * into batches. A wrong result changes only the limits of a request.
 *
 * @module
 */
import { readQualifiedName, skipToken } from "./read_tokens.ts";
import { Tokenizer } from "./tokenizer.ts";

/**
 * - `schema`: changes the schema, or rebuilds the file, its indexes or its statistics.
 * - `conditional_schema`: has `IF [NOT] EXISTS`. Applications run these before ordinary work.
 * - `check`: an integrity pragma.
 */
export type MigrationKind = "schema" | "conditional_schema" | "check";

const CHECK_PRAGMAS = ["integrity_check", "quick_check", "foreign_key_check"];

/** Returns null for an ordinary statement, of which it reads only the first word. */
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
