/**
 * The rule of `--sql-quoted-strings guard`: which words in double quotes must be columns.
 *
 * It applies if a statement double-quotes its table or its `INSERT` columns, as query builders do.
 * A word must then be a column in arithmetic, and where it starts a condition, a sort, group or
 * index key, or a result column that is not renamed. Anywhere else, it may be an intended string.
 *
 * A wrong guess changes nothing if the column exists, so this module does not parse the grammar.
 *
 * @module
 */
import { unquote } from "./tokenizer.ts";

const wordSet = (words: string): ReadonlySet<string> => new Set(words.split(/\s+/));

/** Excludes texts such as `"%"`, `"1e3"` and `"2024-01-01"`, but not `"2fa"` or `"$id"`. */
const QUOTED_NAME = /^"(?:[\d$]+\p{L})?[\p{L}_][\p{L}\p{M}\d_$ -]*"$/u;
const UNQUOTED_NAME = /^[\p{L}_]/u;
const MAY_BE_ALIAS = /^[\p{L}_"'`[]/u;
const PRECEDES_TABLE = wordSet("from update into");
const STARTS_CONDITION = wordSet("where having on or");
const ENDS_LIST = wordSet("from where having limit values set union except intersect");
/** The next `SELECT` does not name the result, so its constants need no alias. */
const HIDES_NAMES = wordSet("into union except intersect");
/** If a column is expected at one of these words, it is still expected after it. */
const PREFIXES = wordSet(`not distinct count sum total avg min max group_concat cast coalesce ifnull
  lower upper json_array json_group_array`);
const ARITHMETIC = wordSet("+ - * / % &");
const COMPARISONS = wordSet("= ! < > is in like glob regexp between when");
const BEFORE_COMPARISON = wordSet(") not collate nocase");
const BEFORE_OPERAND = wordSet("= > not distinct from ( |");
const NOT_ALIASES = wordSet("from is in like glob between not isnull notnull");
const NOT_COLUMNS = wordSet(`null true false current_date current_time current_timestamp case select
  values with`);

/** The state of the scan inside one pair of parentheses, or inside one `CASE`. */
interface Scope {
  /** The list whose items each start with a column. */
  list: "select" | "returning" | "keys" | null;
  /** In a searched `CASE`, a condition follows each `WHEN`. */
  caseForm?: "simple" | "searched";
  isInBetween?: boolean;
  hidesNames?: boolean;
  /** The candidates in the current `SELECT` list. Without a `FROM`, they are strings. */
  selected?: number[];
}

/**
 * Finds the words in double quotes that must be columns, and cannot be strings.
 *
 * @param words The tokens of a statement, in lower case. The result has their positions.
 */
export function findQuotedColumns(words: readonly string[]): ReadonlySet<number> {
  return words.some(quotesTable) ? new ColumnScan(words).run() : new Set();
}

function quotesTable(word: string, at: number, words: readonly string[]): boolean {
  if (word[0] !== '"') return false;
  // drizzle-kit puts the table in backticks, and its list of columns in double quotes.
  if (words[at - 1] === "(") return words[at - 3] === "into";
  const keywordAt = words[at - 1] === "." ? at - 3 : at - 1;
  if (words[keywordAt - 1] === "distinct") return false;
  const followsUpdateOr = words[keywordAt - 2] === "update" && words[keywordAt - 1] === "or";
  return PRECEDES_TABLE.has(words[keywordAt]!) || followsUpdateOr || isIndexOn(words, keywordAt);
}

function isIndexOn(words: readonly string[], at: number): boolean {
  return words[at] === "on" && (words[1] === "index" || words[2] === "index");
}

class ColumnScan {
  readonly #words: readonly string[];
  readonly #columns = new Set<number>();
  /** The `INSERT` columns and earlier result columns. Selecting one of these renames nothing. */
  readonly #resultNames: Set<string>;
  readonly #outerScopes: Scope[] = [];
  #scope: Scope = { list: null };
  #expectsColumn = false;

  constructor(words: readonly string[]) {
    this.#words = words;
    this.#resultNames = new Set(insertColumns(words));
  }

  run(): ReadonlySet<number> {
    this.#words.forEach((word, at) => {
      if (word[0] === '"' && QUOTED_NAME.test(word)) this.#visitName(word, at);
      this.#expectsColumn = this.#advance(word, at);
    });
    return this.#columns;
  }

  #visitName(word: string, at: number): void {
    const words = this.#words;
    const next = words[at + 1] ?? "";
    const isConcatenated = next === "|" && words[at + 2] === "|";
    if (next === "." || words[at - 1] === "." || isConcatenated) return;
    if (ARITHMETIC.has(words[at - 1]!) || ARITHMETIC.has(next) || next === "|") {
      this.#columns.add(at);
    }
    if (!this.#expectsColumn || isComparedWithUnquotedColumn(words, at)) return;
    const { list, hidesNames, selected } = this.#scope;
    if (list === "select" || list === "returning") {
      const keepsName = next === "as" && words[at + 2] === word;
      const hasAlias = MAY_BE_ALIAS.test(next) && !NOT_ALIASES.has(next) && !keepsName;
      const name = word.slice(1, -1);
      const hasOtherName = list === "select" && hidesNames && !this.#resultNames.has(name);
      if (hasAlias || hasOtherName) return;
      this.#resultNames.add(name);
    }
    if (list === "select") selected!.push(at);
    else this.#columns.add(at);
  }

  /** Updates the scope, and returns true if a column is expected after `word`. */
  #advance(word: string, at: number): boolean {
    const scope = this.#scope;
    const previous = this.#words[at - 1] ?? "";
    switch (word) {
      case "(": {
        const expectsColumn = this.#expectsColumn || isIndexOn(this.#words, at - 2);
        // The later arguments of a function can be strings, as in `coalesce("name", "unknown")`.
        const isList = expectsColumn && (previous === "json_array" || !PREFIXES.has(previous));
        const hidesNames = previous === "exists" || followsUnquotedColumnList(this.#words, at);
        this.#enter({ list: isList ? "keys" : null, hidesNames });
        return expectsColumn;
      }
      case "case":
        this.#enter({
          list: null,
          caseForm: this.#words[at + 1] === "when" ? "searched" : "simple",
        });
        return true;
      case ")":
      case "end":
        // Outside a `CASE`, `end` is a name.
        if (word === ")" || scope.caseForm) this.#scope = this.#outerScopes.pop() ?? scope;
        return false;
      case "when":
        return scope.caseForm === "searched";
      case ",":
        return scope.list !== null;
      case "select":
      case "returning":
      case "by":
        scope.list = word === "by" ? "keys" : word;
        scope.selected = [];
        return true;
      case "between":
        scope.isInBetween = true;
        return false;
      case "and":
        if (!scope.isInBetween) return true;
        scope.isInBetween = false;
        return false;
      case "from":
        if (previous === "distinct") return false;
        for (const column of scope.selected?.splice(0) ?? []) this.#columns.add(column);
    }
    if (ENDS_LIST.has(word)) scope.list = null;
    if (HIDES_NAMES.has(word)) scope.hidesNames = true;
    return STARTS_CONDITION.has(word) || (this.#expectsColumn && PREFIXES.has(word));
  }

  #enter(scope: Scope): void {
    this.#outerScopes.push(this.#scope);
    this.#scope = scope;
  }
}

/** Returns the words in the column list of an `INSERT`, without their quotes. */
export function insertColumns(words: readonly string[]): string[] {
  const into = words.indexOf("into");
  const open = into + (words[into + 2] === "." ? 4 : 2);
  if (into < 0 || words[open] !== "(") return [];
  return words.slice(open + 1, words.indexOf(")", open)).map(unquote);
}

/** True at the last parenthesis of `WITH c (a, b) AS (`. The list renames the query's columns. */
function followsUnquotedColumnList(words: readonly string[], at: number): boolean {
  return words[at - 1] === "as" && words[at - 2] === ")" && UNQUOTED_NAME.test(words[at - 3]!);
}

/** True for `"bob" = name` and `"bob" LIKE '%' || trim(name)`, which no query builder writes. */
function isComparedWithUnquotedColumn(words: readonly string[], start: number): boolean {
  let at = start + 1;
  while (BEFORE_COMPARISON.has(words[at]!)) at += 1;
  if (!COMPARISONS.has(words[at]!)) return false;
  for (at += 1; at < words.length; at += 1) {
    const word = words[at]!;
    const next = words[at + 1] ?? "";
    const isConcatenatedText = word[0] === "'" && next === "|";
    if (BEFORE_OPERAND.has(word) || isConcatenatedText) continue;
    const startsBlob = next[0] === "'";
    if (!UNQUOTED_NAME.test(word) || NOT_COLUMNS.has(word) || startsBlob) return false;
    const isFunctionOrTable = next === "(" || next === ".";
    if (!isFunctionOrTable) return true;
    at += 1;
  }
  return false;
}
