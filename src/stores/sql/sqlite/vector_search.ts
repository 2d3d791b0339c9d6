/**
 * Rewrites the statements that create or search a vector index of libSQL.
 *
 * `node:sqlite` cannot define a table-valued function, so `vector_top_k('name', VECTOR, K)` becomes
 * a subquery that reads every vector of the index's table:
 *
 * ```sql
 * (SELECT t._rowid_ AS id FROM (SELECT VECTOR AS v) CROSS JOIN t ORDER BY distance(e, v) LIMIT K)
 * ```
 *
 * The rewrite only adds text, so the statement's parameters keep their positions.
 *
 * @module
 */
import { quoteName, Tokenizer, unquote } from "../text/tokenizer.ts";
import { readList, skipToken, type Span, wordsOf } from "../text/read_tokens.ts";
import type { Arguments } from "./requests.ts";
import { markAdded } from "./rewrite_statement.ts";
import { assignParameterPositions, type Statement } from "../text/statement.ts";
import { throwVectorError } from "./vector_functions.ts";
import {
  LIST_KEY_COLUMNS,
  type QueryRows,
  readVectorIndex,
  translateVectorIndex,
  type VectorIndex,
} from "./vector_index.ts";

/** A table, or a function of an extension, keeps its meaning. */
const FIND_NAME = `WITH wanted (name) AS (SELECT ?) SELECT 1 FROM wanted WHERE name IN (
  SELECT lower(name) FROM pragma_table_list UNION ALL SELECT name FROM pragma_module_list
  UNION ALL SELECT name FROM pragma_function_list)`;
const FIND_INDEX = `SELECT schema, sql, (SELECT wr FROM pragma_table_list(tbl_name) own
    WHERE own.schema = item.schema)
  FROM (SELECT 'temp' AS schema, * FROM temp.sqlite_master
    UNION ALL SELECT 'main', * FROM main.sqlite_master) item
  WHERE type = 'index' AND sql NOTNULL AND ? COLLATE NOCASE IN (name, schema || '.' || name)`;
const STORES_QUERY = /^create (temp |temporary )?(view|trigger) /;
const PRECEDES_TABLE = /^(from|join|in|,|\()$/i;
/** After a table, any other token is its alias. */
const FOLLOWS_TABLE = new RegExp(
  "^(|,|\\)|;|join|inner|left|right|full|cross|natural|on|using|where|group|having|window|order|" +
    "limit|union|except|intersect|returning)$",
  "i",
);
const ROWID_NAMES = ["rowid", "oid", "_rowid_"];

interface SearchTarget extends VectorIndex {
  readonly schema: string;
  /** The column that the search returns as `id`. */
  readonly key: string;
}

/** A statement that is only described or explained has no argument that could name its index. */
const PLACEHOLDER: SearchTarget = {
  schema: "main",
  table: "sqlite_master",
  key: "_rowid_",
  column: "sql",
  metric: "cosine",
  dimensions: 1,
  filter: "0",
};

/** One `vector_top_k(…)` in a statement. */
interface Call {
  readonly name: Span;
  readonly args: readonly Span[];
  readonly end: number;
  /** The statement's parameters before the call. */
  readonly variables: readonly string[];
  /** The last three tokens before the call, in lower case. */
  readonly before: readonly string[];
  readonly alias: string | null;
}

/**
 * Rewrites a statement that creates or searches a vector index, so that SQLite can run it.
 *
 * @param input Null if the statement will not run.
 */
export function rewriteVectorSyntax(
  statement: Statement,
  input: Pick<Arguments, "args" | "namedArgs"> | null,
  query: QueryRows,
): Statement {
  const { sql, leadingTokens } = statement;
  const isTaken = (name: string): boolean => query(FIND_NAME, [name]).length > 0;
  if (/^create (unique )?index /.test(leadingTokens)) {
    if (isTaken("libsql_vector_idx")) return statement;
    return { ...statement, sql: translateVectorIndex(sql, query) ?? sql };
  }
  const calls = findCalls(sql);
  if (calls.length === 0 || isTaken("vector_top_k")) return statement;
  if (STORES_QUERY.test(leadingTokens)) {
    throwVectorError("vector_top_k cannot be used in a view or a trigger. Use it in the query");
  }
  const additions = calls.flatMap((call) => {
    if (call.args.length !== 3) {
      throwVectorError(`vector index(search): got ${call.args.length} parameters, expected 3`);
    }
    const name = indexNameOf(statement, call, statement.kind === "explain" ? null : input);
    return additionsFor(sql, call, name === null ? PLACEHOLDER : findTarget(name, query));
  });
  let rewritten = sql;
  for (const [at, text] of additions.sort(([one], [other]) => other - one)) {
    rewritten = rewritten.slice(0, at) + markAdded(text) + rewritten.slice(at);
  }
  return { ...statement, sql: rewritten };
}

function findCalls(sql: string): Call[] {
  const tokens = new Tokenizer(sql);
  const calls: Call[] = [];
  const variables: string[] = [];
  let before = ["", "", ""];
  for (let token = tokens.next(); token !== ""; token = tokens.next()) {
    const name = { start: tokens.start, end: tokens.end };
    if ("?:@$#".includes(token[0]!)) variables.push(token);
    const isTable = unquote(token).toLowerCase() === "vector_top_k" &&
      PRECEDES_TABLE.test(before[2]!);
    if (isTable && skipToken(tokens, "(")) {
      const args = readList(tokens);
      const { end } = tokens;
      if (skipToken(tokens, "as")) skipToken(tokens, "not");
      const next = tokens.next();
      const alias = FOLLOWS_TABLE.test(next) ? null : unquote(next);
      // `vector_top_k (a) AS [[NOT] MATERIALIZED] (…)` defines a common table expression.
      const isDefinition = next === "(" || (/^materialized$/i.test(next) && tokens.next() === "(");
      if (!isDefinition) calls.push({ name, args, end, variables: [...variables], before, alias });
      // The arguments can have parameters and further calls.
      tokens.end = name.end;
    }
    before = [...before.slice(1), token.toLowerCase()];
  }
  return calls;
}

/** Returns null if the name is a parameter, and there is no `input`. */
function indexNameOf(
  { sql, parameters }: Statement,
  { args, variables }: Call,
  input: Pick<Arguments, "args" | "namedArgs"> | null,
): string | null {
  const text = sql.slice(args[0]!.start, args[0]!.end);
  if (wordsOf(text).length > 1 || !/^['"?:@$#]/.test(text)) {
    throwVectorError("vector index(search): the index's name must be a string or a parameter");
  }
  if (/^['"]/.test(text)) return unquote(text);
  if (input === null) return null;
  let position = parameters.indexOf(text);
  if (text === "?") position = assignParameterPositions(variables).length;
  else if (text.startsWith("?")) position = Number(text.slice(1)) - 1;
  const name = parameters[position] ?? "?";
  const named = new Map(name === "?" ? [] : input.namedArgs);
  const value = named.get(name) ?? named.get(name.slice(1)) ?? input.args[position];
  // A missing argument is reported when the arguments are bound.
  return value === undefined ? null : String(value);
}

function findTarget(name: string, query: QueryRows): SearchTarget {
  const [schema, sql, lacksRowid] = query(FIND_INDEX, [name])[0] ?? [];
  const index = sql === undefined ? null : readVectorIndex(sql as string);
  if (index === null) throwVectorError(`vector index(search): no such vector index: ${name}`);
  const key = lacksRowid ? query(LIST_KEY_COLUMNS, [index.table, schema!])[0]![0] : "_rowid_";
  return { ...index, schema: schema as string, key: key as string };
}

/** Returns the texts to add, each with its offset. */
function additionsFor(sql: string, call: Call, target: SearchTarget): [number, string][] {
  const table = quoteName(target.table);
  const vector = `${table}.${quoteName(target.column)}`;
  const columns = ["id", ...usedRowidNames(sql, call)]
    .map((name) => `${table}.${quoteName(target.key)} AS ${name}`);
  const needsAlias = call.alias === null && call.before[2] !== "in";
  return [
    // The call's name and commas remain as an unused column and an unused argument.
    [call.name.start, `(SELECT ${columns.join(", ")} FROM (SELECT 0 AS `],
    [call.name.end, ", _raft_search_vector"],
    // With a likelihood of 0, SQLite starts a join with these rows, and so keeps their order.
    [
      call.args[1]!.end,
      `, ${target.dimensions}) AS _raft_vector) CROSS JOIN ${target.schema}.${table}
      WHERE likelihood(${vector} NOTNULL, 0.0) AND (${target.filter})
      ORDER BY _raft_distance_${target.metric}(${vector}, _raft_vector) NULLS LAST, 1
      LIMIT _raft_search_limit(0`,
    ],
    [call.end, needsAlias ? ") AS vector_top_k" : ")"],
  ];
}

/**
 * In libSQL, the result also has a hidden `rowid`. A subquery has no hidden columns, so it gets one
 * only if the statement may refer to it. Otherwise `SELECT *` would have an extra column.
 */
function usedRowidNames(sql: string, { before, alias }: Call): string[] {
  if (before[2] === "in") return [];
  const ownName = alias?.toLowerCase() ?? "vector_top_k";
  // In `rowid IN (SELECT * FROM vector_top_k(…))`, the name belongs to the outer query.
  const selectsOnlyStar = before.join(" ") === "select * from";
  const words = wordsOf(sql);
  return ROWID_NAMES.filter((name) =>
    words.some((word, at) =>
      word === name && (words[at - 1] === "." ? words[at - 2] === ownName : !selectsOnlyStar)
    )
  );
}
