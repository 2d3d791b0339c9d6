/**
 * Splits SQL into tokens and statements. Comments, quotes, names and parameters end where SQLite
 * ends them. Operators and numbers may be split further.
 *
 * @module
 */
const SPACE = /[ \t\n\f\r][ \t-\r]*|\ufeff|--[^\n]*/y;
/** A named parameter can have Tcl's forms `$a::b` and `$a(b)`. */
const WORD =
  /\?\d*|[:@$#](?:[\w$\x80-\uffff]+|::)+(?:\([^ \t-\r)]*\)?)?|[\w\x80-\uffff][\w$\x80-\uffff]*/y;

export class Tokenizer {
  /** The offsets of the current token. */
  start = 0;
  end = 0;
  readonly #sql: string;

  constructor(sql: string) {
    this.#sql = sql;
  }

  /** Returns the next token, or "" at the end of the text. */
  next(): string {
    const sql = this.#sql;
    do this.start = this.end; while (this.#consumePattern(SPACE) || this.#skipBlockComment());
    const first = sql[this.start];
    if (first === "'" || first === '"' || first === "`") {
      do this.#skipPast(first, this.end + 1); while (sql[this.end] === first);
    } else if (first === "[") this.#skipPast("]", this.end);
    else if (first !== undefined && !this.#consumePattern(WORD)) this.end += 1;
    return sql.slice(this.start, this.end);
  }

  #consumePattern(pattern: RegExp): boolean {
    pattern.lastIndex = this.end;
    if (!pattern.test(this.#sql)) return false;
    this.end = pattern.lastIndex;
    return true;
  }

  #skipBlockComment(): boolean {
    if (!this.#sql.startsWith("/*", this.end)) return false;
    this.#skipPast("*/", this.end + 2);
    return true;
  }

  #skipPast(text: string, from: number): void {
    const at = this.#sql.indexOf(text, from);
    this.end = at < 0 ? this.#sql.length : at + text.length;
  }
}

export function unquote(token: string): string {
  const quote = token[0] === "[" ? "]" : token[0];
  if (!/^['"`[]/.test(token) || token.at(-1) !== quote) return token;
  return token.slice(1, -1).replaceAll(quote! + quote, quote!);
}

export function quoteName(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

export function quoteString(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

const BEFORE_NAME = /(\.|\b((?<!distinct )from|join|into|update|table|as)) ?$/i;

/** Replaces each literal with `?`, and removes the comments. It stops soon after `lengthMax`. */
export function withoutLiterals(sql: string, lengthMax: number): string {
  const tokens = new Tokenizer(sql);
  let [text, end] = ["", 0];
  for (let token; text.length <= lengthMax && (token = tokens.next()); end = tokens.end) {
    // SQLite reads "text" as a string if no column has that name, except where a name is required.
    const mayBeString = token[0] === '"' && sql[tokens.end] !== "." && !BEFORE_NAME.test(text);
    text += (tokens.start > end ? " " : "") + (mayBeString || /^['\d]/.test(token) ? "?" : token);
  }
  // A blob or a floating-point number consists of several tokens.
  return text.replace(/\bx\?|\??\.\?|\?\.e\d+/gi, "?").trim();
}

export interface StatementSpan {
  /** The start of the first token, and the end of the last token before the semicolon. */
  readonly start: number;
  readonly end: number;
  /** The offset after the semicolon, or the length of the text. */
  readonly next: number;
  readonly hasSemicolon: boolean;
}

const TRIGGER_HEAD = /^(explain (query plan )?)?create (temp(orary)? )?trigger $/i;
/**
 * The rest of a typical statement of a dump, up to its semicolon or the end of the text. It has no
 * comment, no named parameter and no space at its end, so only its quotes matter.
 */
const PLAIN_REST =
  /[^;'"`[:@$#/-]*(?:(?:'[^']*'|"[^"]*"|-(?!-))[^;'"`[:@$#/-]*){0,500}(?<!\s)(?=;|$)/y;

/**
 * Returns the position of the next statement from the offset `from`. Returns null if only spaces,
 * comments and semicolons follow.
 */
export function findStatement(sql: string, from: number): StatementSpan | null {
  const tokens = new Tokenizer(sql);
  tokens.end = from;
  let token = tokens.next();
  while (token === ";") token = tokens.next();
  if (token === "") return null;
  const { start } = tokens;
  PLAIN_REST.lastIndex = tokens.end;
  const mayBeTrigger = /^(create|explain)$/i.test(token);
  if (!mayBeTrigger && PLAIN_REST.test(sql)) {
    const end = PLAIN_REST.lastIndex;
    const hasSemicolon = end < sql.length;
    return { start, end, next: hasSemicolon ? end + 1 : end, hasSemicolon };
  }
  let [end, head, previous, isInTrigger] = [start, "", "", false];
  for (; token !== "" && (token !== ";" || isInTrigger); previous = token, token = tokens.next()) {
    if (head.length < 40) {
      head += `${token.slice(0, 10)} `;
      isInTrigger ||= TRIGGER_HEAD.test(head);
    }
    if (previous === ";" && token.toLowerCase() === "end") isInTrigger = false;
    end = tokens.end;
  }
  return { start, end, next: tokens.end, hasSemicolon: token === ";" };
}
