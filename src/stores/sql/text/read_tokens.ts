/**
 * Reads names and lists from SQL text, for the statements of libSQL that SQLite itself cannot
 * parse.
 *
 * @module
 */
import { Tokenizer, unquote } from "./tokenizer.ts";
import { SqlError } from "./sql_error.ts";

/** The offsets of an item's first token, and of the end of its last token. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** Advances past a keyword or symbol, and returns true, if that is the next token. */
export function skipToken(tokens: Tokenizer, wanted: string): boolean {
  const { end } = tokens;
  if (tokens.next().toLowerCase() === wanted) return true;
  tokens.end = end;
  return false;
}

/** Reads the items of a list whose `(` is the current token, and advances past its `)`. */
export function readList(tokens: Tokenizer): Span[] {
  const items: Span[] = [];
  let item: Span | null = null;
  let depth = 0;
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    if (depth === 0 && (token === "," || token === ")")) {
      if (item === null) throw new SqlError("SQLITE_ERROR", `near "${token}": syntax error`);
      items.push(item);
      if (token === ")") return items;
      item = null;
      continue;
    }
    if (token === "(") depth += 1;
    if (token === ")") depth -= 1;
    const start: number = item?.start ?? tokens.start;
    item = { start, end: tokens.end };
  }
  throw new SqlError("SQLITE_ERROR", "incomplete input");
}

/** Returns the text of the remaining tokens of `sql`, without the comments around them. */
export function readRest(tokens: Tokenizer, sql: string): string {
  if (tokens.next() === "") return "";
  const { start } = tokens;
  let { end } = tokens;
  while (tokens.next() !== "") end = tokens.end;
  return sql.slice(start, end);
}

/** Reads `name` or `schema.name`. The schema is null if it is omitted. */
export function readQualifiedName(tokens: Tokenizer): { schema: string | null; name: string } {
  const first = unquote(tokens.next());
  if (!skipToken(tokens, ".")) return { schema: null, name: first };
  return { schema: first, name: unquote(tokens.next()) };
}

/** Returns each token without its quotes, in lower case. */
export function wordsOf(sql: string): string[] {
  const tokens = new Tokenizer(sql);
  const words: string[] = [];
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    words.push(unquote(token).toLowerCase());
  }
  return words;
}

/** Returns the condition of each `CHECK` in the definition of a table or a column. */
export function checksIn(definition: string): string[] {
  const tokens = new Tokenizer(definition);
  const checks: string[] = [];
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    if (token.toLowerCase() !== "check" || !skipToken(tokens, "(")) continue;
    const { start, end } = readList(tokens)[0]!;
    checks.push(definition.slice(start, end));
  }
  return checks;
}
