/**
 * Runs the _trace_ of a live query, which finds the indexed values of the rows that the query
 * visits. They become its keys (live/live_keys.ts). The trace runs a copy of the query and discards
 * the rows. The copy hides each table behind a common table expression that reports the values:
 *
 * ```sql
 * WITH tasks AS NOT MATERIALIZED (SELECT * FROM main.tasks WHERE json(_raft_seen(0, project_id)))
 * SELECT * FROM (QUERY)
 * ```
 *
 * @module
 */
import { LIVE_SQL_KEY_BYTES_MAX, LIVE_SQL_KEYS_PER_QUERY_MAX } from "../../../base/limits.ts";
import type { Bindings, SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { quoteName, Tokenizer } from "../text/tokenizer.ts";
import { bindArguments } from "./bind_arguments.ts";
import type { Connection } from "./connection.ts";
import type { Arguments } from "./requests.ts";
import type { ResultEncoder } from "./result_encoder.ts";
import type { Statement } from "../text/statement.ts";
import { wordsOf } from "../text/read_tokens.ts";

/** A column with more values is scanned, or its rows are found through another column. */
const VALUES_PER_COLUMN_MAX = 32;
/** The copy can be much slower than the query, so it stops after this many reported values. */
const REPORTS_MAX = 20_000;
const CONTINUE = "1";
const STOP = "invalid JSON";

/** A virtual table has no root page. It stays as it is, because `MATCH` needs the real table. */
const LIST_OBJECTS = `SELECT name, iif(type = 'view', sql, NULL) FROM main.sqlite_schema
  WHERE type = 'view' OR (type = 'table' AND rootpage > 0)`;
const LIST_INDEXED_COLUMNS = `SELECT name FROM pragma_table_info(?) WHERE pk UNION
  SELECT info.name FROM pragma_index_list(?) AS list, pragma_index_info(list.name) AS info
  WHERE seqno = 0 AND cid >= 0`;

/** A table or a view. */
interface SchemaObject {
  readonly name: string;
  readonly viewSql: string | null;
  /** The columns that belong to the primary key, or lead an index. They are read when needed. */
  indexedColumns?: readonly string[];
}

/** The objects by their lower-case names. */
type Schema = ReadonlyMap<string, SchemaObject>;
/** The distinct values of one column, by their text. */
type ColumnValues = Map<string, SqlValue>;

const schemas = new WeakMap<Connection, { cookie: SqlValue | undefined; schema: Schema }>();
/** Null outside a trace. */
let running: { reportCount: number; readonly columns: ColumnValues[] } | null = null;

/**
 * Finds the indexed values of the rows that a query visits. Returns a result whose only row has
 * these values.
 */
export function traceQuery(
  connection: Connection,
  statement: Statement,
  { input, encoder }: { readonly input: Arguments; readonly encoder: ResultEncoder },
): string {
  const sql = copyOf(statement.sql, connection);
  const columns = sql === null ? [] : runCopy(connection, sql, bindArguments(statement, input));
  // The columns with few values come first, because those usually lead to the other rows.
  const values = columns.filter(({ size }) => size <= VALUES_PER_COLUMN_MAX)
    .sort((one, other) => one.size - other.size)
    .flatMap((column) => [...column.values()]);
  return `{"rows":${encoder.encodeRows([values.slice(0, LIVE_SQL_KEYS_PER_QUERY_MAX)])}}`;
}

function runCopy(connection: Connection, sql: string, args: Bindings): ColumnValues[] {
  const columns: ColumnValues[] = [];
  running = { reportCount: 0, columns };
  try {
    connection.withPrepared({ sql, kind: "query" }, (prepared) => prepared.all(...args), {});
  } catch {
    // The copy has reached `REPORTS_MAX`, or is invalid, for example because the query names
    // `rowid`. The values so far are still useful.
  }
  running = null;
  return columns;
}

/**
 * The SQL function `_raft_seen`. The copy parses its result as JSON, so `STOP` ends the copy with an
 * error. An exception cannot do that, because it can make Deno hang.
 */
function reportValue(column: SqlValue, value: SqlValue): string {
  if (running === null || ++running.reportCount > REPORTS_MAX) return STOP;
  // The query itself could call this function, with any number.
  const values = running.columns[Number(column) & 0xffff] ??= new Map();
  const isTooLong = (typeof value === "string" || value instanceof Uint8Array) &&
    value.length > LIVE_SQL_KEY_BYTES_MAX;
  if (values.size <= VALUES_PER_COLUMN_MAX && !isTooLong) values.set(String(value), value);
  return CONTINUE;
}

/** Returns null if the query names no indexed column. */
function copyOf(query: string, connection: Connection): string | null {
  const schema = schemaOf(connection);
  // Every token counts as a name. An unused table expression costs nothing.
  const names = new Set(wordsOf(query));
  const definitions: string[] = [];
  // A view would read the real tables, so it is copied too. The loop also visits the added names.
  for (const name of names) {
    const viewSql = schema.get(name)?.viewSql ?? null;
    if (viewSql === null) continue;
    for (const inner of wordsOf(viewSql)) names.add(inner);
    definitions.push(copyOfView(viewSql));
  }
  // A natural join uses columns without naming them.
  const isUsed = (column: string): boolean =>
    names.has(column.toLowerCase()) || names.has("natural");
  let columnCount = 0;
  for (const name of names) {
    const table = schema.get(name);
    if (table === undefined || table.viewSql !== null) continue;
    table.indexedColumns ??= connection.queryRows(LIST_INDEXED_COLUMNS, [table.name, table.name])
      .map(([column]) => `${column}`);
    const reports = table.indexedColumns.filter(isUsed)
      .map((column) => `json(_raft_seen(${columnCount++}, ${exactValueOf(quoteName(column))}))`);
    if (reports.length === 0) continue;
    const rows = `SELECT * FROM main.${quoteName(table.name)} WHERE ${reports.join(" AND ")}`;
    definitions.push(`${quoteName(table.name)} AS NOT MATERIALIZED (${rows})`);
  }
  return columnCount === 0 ? null : `WITH ${definitions.join(", ")} SELECT * FROM (${query})`;
}

/** A JavaScript function receives integers as floats, which cannot hold all 64 bits. */
function exactValueOf(column: string): string {
  return `iif(typeof(${column}) = 'integer', ${column} || '', ${column})`;
}

/** Turns `CREATE VIEW name (columns) AS query` into a common table expression. */
function copyOfView(viewSql: string): string {
  const tokens = new Tokenizer(viewSql.slice("CREATE VIEW".length));
  let head = "";
  for (let token = tokens.next(); !/^(as)?$/i.test(token); token = tokens.next()) {
    head += `${token} `;
  }
  // The query can end with a comment.
  return `${head}AS NOT MATERIALIZED (${viewSql.slice("CREATE VIEW".length + tokens.end)}\n)`;
}

/** An import can keep the schema's cookie, but it also replaces all connections. */
function schemaOf(connection: Connection): Schema {
  const [cookie] = connection.queryRow("PRAGMA schema_version");
  const cached = schemas.get(connection);
  if (cached !== undefined && cached.cookie === cookie) return cached.schema;
  if (cached === undefined) connection.defineFunction("_raft_seen", reportValue);
  const schema = new Map<string, SchemaObject>();
  for (const [name, viewSql] of connection.queryRows(LIST_OBJECTS) as [string, string | null][]) {
    schema.set(name.toLowerCase(), { name, viewSql });
  }
  schemas.set(connection, { cookie, schema });
  return schema;
}
