/**
 * Rewrites a statement, so that it reads the values of its stream and not those of its connection.
 *
 * A _stream_ is one SQL client's session. Streams share a pool of SQLite connections, so SQLite's
 * own counters (`changes()` and `total_changes()`) and pragmas may stem from another client. For a
 * stream whose data version is 7:
 *
 * - Before: `SELECT changes() FROM pragma_data_version`
 * - After: `SELECT (_raft_changes(changes())) FROM (SELECT 7 AS data_version FROM pragma_data_version)`
 *
 * SQLite names a result column after the text of its expression. The added text therefore has
 * comments as marks, which the example omits, so that `originalColumnName` can remove it again.
 *
 * @module
 */
import { restoreQuotes } from "../text/quoted_names.ts";
import { quoteName, Tokenizer, unquote } from "../text/tokenizer.ts";
import type { Connection } from "./connection.ts";
import type { Statement } from "../text/statement.ts";

// These patterns match the text that `wrapCounters`, `wrapPragmaTables` and `keepColumnNames` add.
// They depend on its exact spaces: a space after the mark distinguishes a table from a counter.
//
//   Counter:       (_raft_changes(changes()/*raft*/))
//   Pragma table:  (/*raft*/SELECT 7 AS data_version FROM pragma_data_version/*raft*/ )
//   Alias:         changes() AS/*raft*/"changes()"
const BEFORE_COUNTER = /\(_raft_\w+\(/;
const AFTER_COUNTER = /\/\*raft\*\/\)\)/;
const BEFORE_PRAGMA_TABLE = /\(\/\*raft\*\/.*? FROM /;
const AFTER_PRAGMA_TABLE = /\/\*raft\*\/ \)(?:pragma_\w+ )?/;
const ALIAS = / AS\/\*raft\*\/(?:"[^"]*")+/;
/** Any text from `markAdded`. */
const MARKED = /\/\*raft<\*\/[^]*?\/\*>raft\*\//;
const ADDITIONS = [
  MARKED,
  ALIAS,
  BEFORE_COUNTER,
  AFTER_COUNTER,
  BEFORE_PRAGMA_TABLE,
  AFTER_PRAGMA_TABLE,
];
const ADDED_TEXT = new RegExp(ADDITIONS.map(({ source }) => source).join("|"), "g");
/** Any text from `markAnonymous`. */
const ANONYMOUS_PARAMETER = /\?\/\*raft([?:@$][^*]+)\*\//g;

/**
 * Matches lower-case tokens with one space between them, such as `create table t as select`. It
 * rejects `create table t ( a as`, where `as` defines a generated column.
 */
const CREATE_TABLE_AS = /^create (temp |temporary )?table ((?! \( ).)* as\b/s;
const COUNTER = /^(changes|total_changes)$/;
const CALLS_COUNTER = /changes\s*\(/i;
const PRECEDES_COLUMN = /^(,|distinct|all)$/i;
const ENDS_COLUMN = /^([,)]|from|where|group|having|window|order|limit|union|except|intersect)$/i;
const PRAGMA_TABLE = /^pragma_(data_version|query_only)$/;
const PRECEDES_TABLE = /^(from|join|,)$/i;

/** Returns the stream's own value of `data_version` or `query_only`. */
type ReadPragma = (name: string) => number;

/** Marks text that another rewrite adds, so that `originalColumnName` removes it. */
export function markAdded(text: string): string {
  return `/*raft<*/${text}/*>raft*/`;
}

/** Returns a `?` that `originalColumnName` turns back into the parameter `name`. */
export function markAnonymous(name: string): string {
  return `?/*raft${name}*/`;
}

/** Removes the text that rewrites have added from the name of a result column. */
export function originalColumnName(name: string): string {
  return restoreQuotes(name.replace(ADDED_TEXT, "").replace(ANONYMOUS_PARAMETER, "$1"));
}

/**
 * Rewrites queries, changes of rows, `CREATE TABLE ... AS` and `PRAGMA data_version`. A definition
 * such as a view or a trigger stays unchanged, because SQLite would store the added text.
 */
export function rewriteStatement(
  statement: Statement,
  connection: Connection,
  readPragma: ReadPragma,
): Statement {
  const { sql, kind, pragma, leadingTokens } = statement;
  // Most statements have none of these names, and need not be tokenized.
  if (!/changes|data_version|query_only/i.test(sql)) return statement;
  const rewrite = (text: string): string => {
    // A connection for reads needs no wrappers, because it overrides the counter functions.
    const counted = connection.isForWrites ? wrapCounters(keepColumnNames(text)) : text;
    return wrapPragmaTables(counted, readPragma);
  };
  // A PRAGMA cannot contain a subquery, so the equivalent SELECT is rewritten instead.
  if (pragma?.name === "data_version") {
    return { ...statement, sql: rewrite("SELECT * FROM pragma_data_version") };
  }
  if (kind === "query" || kind === "change") return { ...statement, sql: rewrite(sql) };
  if (!CREATE_TABLE_AS.test(leadingTokens)) return statement;
  return { ...statement, sql: rewriteCreateTableAs(sql, connection, rewrite) };
}

/**
 * SQLite would name the new table's columns after the rewritten expressions, and store those names.
 * This takes the names from the original query, and applies them through a `WITH` clause.
 */
function rewriteCreateTableAs(
  sql: string,
  connection: Connection,
  rewrite: (query: string) => string,
): string {
  const tokens = new Tokenizer(sql);
  skipPast(tokens, "as");
  const head = sql.slice(0, tokens.end);
  const query = sql.slice(tokens.end);
  const rewritten = rewrite(query);
  if (rewritten === query) return sql;
  const names = connection.withPrepared(
    { sql: `SELECT * FROM (${query})`, kind: "schema" },
    (prepared) => prepared.columns().map(({ name }) => quoteName(name)),
    { isFresh: true },
  );
  return `${head} WITH _raft_rows (${names.join(", ")}) AS (${rewritten}) SELECT * FROM _raft_rows`;
}

/**
 * A wrapper would rename the inner column in `SELECT "changes()" FROM (SELECT changes())`, and the
 * outer query would no longer find it. Such a column therefore gets its original text as an alias.
 */
function keepColumnNames(sql: string): string {
  if (!CALLS_COUNTER.test(sql)) return sql;
  const lowerSql = sql.toLowerCase();
  const isReferenced = (name: string): boolean =>
    [quoteName(name), `[${name}]`, `\`${name}\``].some((quoted) => lowerSql.includes(quoted));
  const columnStarts: ColumnStarts = [];
  return replaceTokens(sql, (token, previous, { start }) => {
    const columnStart = trackColumns(columnStarts, token, previous, start);
    if (columnStart === null) return null;
    const name = sql.slice(columnStart, start).trimEnd();
    const needsAlias = CALLS_COUNTER.test(name) && isReferenced(name.toLowerCase());
    return needsAlias ? ` AS/*raft*/${quoteName(name)}${token}` : null;
  });
}

/**
 * A stack with one element for each open parenthesis. While the scan is in the column list of a
 * `SELECT` at that depth, the element is the offset of the current column. Otherwise it is null. At
 * `b` in `(SELECT x, max(a, b) FROM t)`, the stack has the offset of `max`, and then null.
 */
type ColumnStarts = (number | null)[];

/**
 * Updates `starts` for the next token. If that token ends a result column of a subquery, returns
 * the start of the column. Otherwise returns null.
 */
function trackColumns(
  starts: ColumnStarts,
  token: string,
  previous: string,
  tokenStart: number,
): number | null {
  // The `FROM` in `a IS DISTINCT FROM b` does not end the column.
  if (/^distinct$/i.test(previous) && /^from$/i.test(token)) return null;
  // Outside all parentheses, the depth is -1 and no column is tracked. The outermost columns have
  // no outer query that could refer to them.
  const depth = starts.length - 1;
  const columnStart = starts[depth] ?? null;
  const isInColumnList = columnStart !== null;

  const startsFirstColumn = depth >= 0 && /^select$/i.test(previous);
  const startsNextColumn = isInColumnList && PRECEDES_COLUMN.test(previous);
  if (startsFirstColumn || startsNextColumn) starts[depth] = tokenStart;
  if (token === "(") starts.push(null);
  if (token === ")") starts.pop();

  if (!isInColumnList || !ENDS_COLUMN.test(token)) return null;
  const startsNextClause = token !== "," && token !== ")";
  if (startsNextClause) starts[depth] = null;
  return columnStart;
}

/** Passes each counter through the function that corrects it (stream_counters.ts). */
function wrapCounters(sql: string): string {
  return replaceTokens(sql, (token, _previous, tokens) => {
    const { start } = tokens;
    const name = unquote(token).toLowerCase();
    // Without `()`, the word is an ordinary name, such as a table called `changes`.
    if (!COUNTER.test(name) || !skipEmptyArguments(tokens)) return null;
    return `(_raft_${name}(${sql.slice(start, tokens.end)}/*raft*/))`;
  });
}

/** Replaces each emulated pragma table with a subquery that returns the stream's value. */
function wrapPragmaTables(sql: string, readPragma: ReadPragma): string {
  if (!/pragma_/i.test(sql)) return sql;
  return replaceTokens(sql, (token, previous, tokens) => {
    const { start } = tokens;
    const name = unquote(token).toLowerCase();
    // A comma can also precede a value, as in `SELECT 1, 'pragma_query_only'`, which must not
    // change.
    const isString = token.startsWith("'");
    if (!PRAGMA_TABLE.test(name) || !PRECEDES_TABLE.test(previous) || isString) return null;
    if (!skipEmptyArguments(tokens)) {
      const hasArguments = peek(tokens) === "(";
      const qualifiesColumn = peek(tokens) === ".";
      // These tables take no arguments, so such a call is left unchanged. Before a dot, the name is
      // part of a column reference, where a subquery is not allowed.
      if (hasArguments || qualifiesColumn) return null;
    }
    const table = sql.slice(start, tokens.end);
    const pragma = name.slice("pragma_".length);
    // A column such as `pragma_query_only.query_only` needs the table's name on the subquery.
    const hasQualifiedColumns = new RegExp(`${name}\\W?\\.`, "i").test(sql);
    const alias = hasQualifiedColumns ? `${name} ` : "";
    // The subquery needs no value from the original table. It still reads that table, because the
    // read starts the transaction's snapshot, as the client's statement would have done.
    return `(/*raft*/SELECT ${readPragma(pragma)} AS ${pragma} FROM ${table}/*raft*/ )${alias}`;
  });
}

/**
 * Returns the replacement for a token, or null to keep it. If the function advances `tokens`, the
 * replacement also covers the tokens that it has consumed.
 */
type Replace = (token: string, previous: string, tokens: Tokenizer) => string | null;

export function replaceTokens(sql: string, replace: Replace): string {
  const tokens = new Tokenizer(sql);
  let result = "";
  let copiedEnd = 0;
  let previous = "";
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    const { start } = tokens;
    const replacement = replace(token, previous, tokens);
    previous = token;
    if (replacement === null) continue;
    result += sql.slice(copiedEnd, start) + replacement;
    copiedEnd = tokens.end;
  }
  return result + sql.slice(copiedEnd);
}

function skipPast(tokens: Tokenizer, keyword: string): void {
  let token = tokens.next();
  while (token !== "" && token.toLowerCase() !== keyword) token = tokens.next();
}

/** Returns false, and skips nothing, unless `()` follows. */
function skipEmptyArguments(tokens: Tokenizer): boolean {
  const { end } = tokens;
  if (tokens.next() === "(" && tokens.next() === ")") return true;
  tokens.end = end;
  return false;
}

function peek(tokens: Tokenizer): string {
  const { end } = tokens;
  const token = tokens.next();
  tokens.end = end;
  return token;
}
