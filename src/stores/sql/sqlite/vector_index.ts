/**
 * Stores an index on libSQL's `libsql_vector_idx(column)`, and reads it back.
 *
 * Searches are exact, so the index needs no entries. It only records its column and metric, and
 * refuses values that are not vectors of the column's size. It becomes this partial index:
 *
 * ```sql
 * CREATE INDEX name ON t (typeof(e) || 'vector index: metric=l2, dimensions=3')
 * WHERE CASE WHEN (FILTER) AND e NOTNULL THEN (0, or an error for an invalid vector) ELSE 0 END
 * ```
 *
 * It uses only built-in functions, so plain SQLite and earlier releases can check and write the
 * table. SQLite itself updates it if a name changes, and drops it with its table.
 *
 * @module
 */
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { quoteName, Tokenizer, unquote } from "../text/tokenizer.ts";
import { readList, readQualifiedName, readRest, skipToken, wordsOf } from "../text/read_tokens.ts";
import { DIMENSIONS_MAX, ONLY_FLOAT32, throwVectorError } from "./vector_functions.ts";

export type QueryRows = (sql: string, args?: readonly SqlValue[]) => SqlValue[][];

export interface VectorIndex {
  readonly table: string;
  readonly column: string;
  readonly metric: string;
  readonly dimensions: number;
  /** The condition of a partial index, or `1`. */
  readonly filter: string;
}

const FLOAT32_COLUMN = /^(?:f32_blob|float32)\s*\(\s*(\d+)\s*\)$/i;
const STORED_SETTINGS = /^vector index: metric=(cosine|l2), dimensions=(\d+)$/;
/** These settings tune libSQL's approximate search. */
const IGNORED_SETTING = /^(type|compress_neighbors|max_neighbors|alpha|search_l|insert_l)=./;
const FIND_TABLE = `SELECT schema, wr FROM pragma_table_list(?)
  WHERE schema = coalesce(lower(?), schema) ORDER BY schema = 'main' LIMIT 1`;
const FIND_TYPE = "SELECT type FROM pragma_table_xinfo(?, ?) WHERE name = ? COLLATE NOCASE";
export const LIST_KEY_COLUMNS = "SELECT name FROM pragma_table_info(?, ?) WHERE pk";

/** Returns `n` for the column type `F32_BLOB(n)`, and null for any other type. */
export function dimensionsOf(type: string): number | null {
  const dimensions = Number(FLOAT32_COLUMN.exec(type)?.[1]);
  return dimensions >= 1 && dimensions <= DIMENSIONS_MAX ? dimensions : null;
}

/** Reads a `CREATE INDEX` up to the `(` before its columns. Returns null for other statements. */
function readHead(tokens: Tokenizer): { schema: string | null; table: string } | null {
  if (!skipToken(tokens, "create")) return null;
  skipToken(tokens, "unique");
  if (!skipToken(tokens, "index")) return null;
  for (const word of ["if", "not", "exists"]) skipToken(tokens, word);
  const { schema } = readQualifiedName(tokens);
  if (!skipToken(tokens, "on")) return null;
  const table = unquote(tokens.next());
  return skipToken(tokens, "(") ? { schema, table } : null;
}

/** Returns the statement that stores the index, or null unless `sql` creates a vector index. */
export function translateVectorIndex(sql: string, query: QueryRows): string | null {
  const tokens = new Tokenizer(sql);
  const head = readHead(tokens);
  if (head === null) return null;
  const start = sql.slice(0, tokens.end);
  const items = readList(tokens).map(({ start, end }) => sql.slice(start, end));
  if (!items.some((item) => wordsOf(item).join(" ").startsWith("libsql_vector_idx ("))) return null;
  const [column, ...settings] = readArguments(items);
  const hasFilter = skipToken(tokens, "where");
  // SQLite reports any other text after the columns as a syntax error.
  if (!hasFilter && tokens.next() !== "") return null;
  const filter = hasFilter ? readRest(tokens, sql) : "1";
  const dimensions = findDimensions({ ...head, column }, query);
  const stored = `vector index: metric=${metricOf(settings)}, dimensions=${dimensions}`;
  const name = quoteName(column);
  return `${start}typeof(${name}) || '${stored}') WHERE CASE WHEN (${filter}) AND ${name} NOTNULL ` +
    `THEN ${checkVector(name, dimensions)} ELSE 0 END`;
}

/** Returns the column and the settings. */
function readArguments(items: readonly string[]): [string, ...string[]] {
  const call = items[0]!;
  const tokens = new Tokenizer(call);
  tokens.next();
  const args = skipToken(tokens, "(") ? readList(tokens) : [];
  const texts = args.map(({ start, end }) => call.slice(start, end));
  const areSingleTokens = texts.every((text) => wordsOf(text).length === 1);
  if (items.length > 1 || !areSingleTokens || tokens.next() !== "") {
    throwVectorError("vector index: expected only libsql_vector_idx(COLUMN, 'SETTING=VALUE', ...)");
  }
  return texts.map(unquote) as [string, ...string[]];
}

function metricOf(settings: readonly string[]): string {
  let metric = "cosine";
  for (const setting of settings.map((text) => text.toLowerCase())) {
    if (setting === "metric=l2") metric = "l2";
    else if (setting === "metric=cosine" || setting === "metric=cos") metric = "cosine";
    else if (!IGNORED_SETTING.test(setting)) {
      throwVectorError(`vector index: invalid vector index parameter '${setting}'`);
    }
  }
  return metric;
}

function findDimensions(
  { schema: inSchema, table, column }: { schema: string | null; table: string; column: string },
  query: QueryRows,
): number {
  const [schema, lacksRowid] = query(FIND_TABLE, [table, inSchema])[0] ?? [];
  if (schema === undefined) throwVectorError(`no such table: ${table}`);
  const [type] = query(FIND_TYPE, [table, schema, column])[0] ?? [];
  if (type === undefined) throwVectorError(`no such column: ${column}`);
  if (lacksRowid && query(LIST_KEY_COLUMNS, [table, schema]).length > 1) {
    throwVectorError("vector index: a table without ROWID needs a primary key of one column");
  }
  return dimensionsOf(type as string) ?? throwVectorError(
    `vector index: unexpected vector column type: "${column}" has the type "${type}", and ` +
      `${ONLY_FLOAT32}. Use F32_BLOB(n), with n from 1 to ${DIMENSIONS_MAX}`,
  );
}

/**
 * Returns an expression that is 0 for a valid vector, and otherwise fails. Only a trigger can use
 * `RAISE`, so it passes the message as an invalid JSON path, which SQLite quotes in its error.
 */
function checkVector(name: string, dimensions: number): string {
  const isBlob = `typeof(${name}) = 'blob' AND (length(${name}) % 4 = 0 OR ` +
    `length(${name}) % 4 = 1 AND substr(${name}, -1) = x'01')`;
  const trimmed = `trim(${name}, char(9, 10, 13, 32))`;
  const isText = `typeof(${name}) = 'text' AND json_valid(${name}) AND ${trimmed} GLOB '[[]*' ` +
    `AND ${trimmed} NOT GLOB '?*[["{flnt]*' AND NOT instr(${name}, char(0))`;
  const fail = (message: string): string => `json_extract('{}', 'vector index(insert): ${message})`;
  const requireSize = (size: string): string =>
    `iif(${size} = ${dimensions}, 0, ` +
    `${fail(`dimensions are different: ' || (${size}) || ' != ${dimensions}'`)})`;
  return `CASE WHEN ${isBlob} THEN ${requireSize(`length(${name}) / 4`)} ` +
    `WHEN ${isText} THEN ${requireSize(`json_array_length(${name})`)} ` +
    `ELSE ${fail(`invalid vector: ${ONLY_FLOAT32}'`)} END`;
}

/** Removes SQLite's words from the error of `checkVector`. Other messages stay unchanged. */
export function withoutJsonPath(message: string): string {
  return message.replace(/^(?:bad JSON path:|JSON path error near) '(vector index.*)'$/, "$1");
}

/**
 * Parses the definition of a vector index.
 *
 * @param sql The stored text of an index. Returns null unless it is a vector index.
 */
export function readVectorIndex(sql: string): VectorIndex | null {
  const tokens = new Tokenizer(sql);
  const skipAll = (...words: string[]): boolean => words.every((word) => skipToken(tokens, word));
  const head = readHead(tokens);
  if (head === null || !skipAll("typeof", "(")) return null;
  const column = unquote(tokens.next());
  const settings = skipAll(")", "|", "|") ? STORED_SETTINGS.exec(unquote(tokens.next())) : null;
  if (settings === null || !skipAll(")", "where", "case", "when", "(")) return null;
  const { start, end } = readList(tokens)[0]!;
  const [metric, dimensions] = [settings[1]!, Number(settings[2])];
  return { table: head.table, column, metric, dimensions, filter: sql.slice(start, end) };
}
