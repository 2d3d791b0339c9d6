/**
 * Prints the result of a query that the server has rejected as too large for one response. Fetching
 * it in pages would repeat the query for each page, and could lose or repeat rows. Instead, the CLI
 * runs the query on an _export_, which is a temporary local copy of the whole database:
 *
 * 1. `checkQuery` refuses a query that could give other rows locally, for example because it uses a
 *    temporary table of the _stream_ (the CLI's SQL session on the server).
 * 2. `openExport` downloads a Raft snapshot, and extracts the SQLite file from it.
 * 3. `printQuery` runs the query on that file, and prints the rows as they are read.
 *
 * @module
 */
import { counted } from "../../../../base/text/counted.ts";
import { sleep } from "../../../../base/runtime/next_turn.ts";
import { type Clock, FileError } from "../../../../base/runtime/runtime.ts";
import {
  type NativeDatabase,
  prepareNative,
  queryNative,
  sqliteQuirks,
  type SqlValue,
} from "../../../../adapters/process/node_sqlite.ts";
import { formatSize } from "../../../../base/text/units.ts";
import type { Session } from "../../../../stores/sql/protocol/baton.ts";
import { Tokenizer, unquote } from "../../../../stores/sql/text/tokenizer.ts";
import { bindArguments } from "../../../../stores/sql/sqlite/bind_arguments.ts";
import { openNative } from "../../../../stores/sql/sqlite/open_native.ts";
import { originalColumnName } from "../../../../stores/sql/sqlite/rewrite_statement.ts";
import { requireSqlite } from "../../../../stores/sql/sqlite/start_process.ts";
import { parseStatement } from "../../../../stores/sql/text/statement.ts";
import { rewriteVectorSyntax } from "../../../../stores/sql/sqlite/vector_search.ts";
import {
  canWrap,
  refuseTruncatedText,
  unwrapRows,
  wrapQuery,
} from "../../../../stores/sql/sqlite/wrapped_query.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { NoSuchFieldError } from "../../../format/json.ts";
import { withProgress } from "../../../output/progress_bar.ts";
import { streamMachineState } from "../../snapshot/open_download.ts";
import { foldName } from "../csv/csv_reader.ts";
import { type Display, printRows } from "../print_rows.ts";
import { writeDatabase } from "../database/write_database.ts";
import { asFailure, interruptedFailure } from "../sql_failure.ts";
import { decodeCell } from "../../../../stores/sql/protocol/statement_result.ts";
import type { SqlStream } from "../sql_stream.ts";

const BATCH_BYTES = 64 * 1024;
const CELL_OVERHEAD_BYTES = 16;
/** SQLite reads rows synchronously. `inBatches` pauses this often, so Ctrl-C and timers work. */
const TURN_MS = 50;
const PROGRESS_ROWS = 250_000;
/** The pragmas that are copied to the export. A stream's other pragmas cannot affect the rows. */
const QUERY_PRAGMAS = ["automatic_index", "case_sensitive_like", "reverse_unordered_selects"];
/** Tables and functions that describe the server's connection or its build of SQLite. */
const SERVER_DEPENDENT_NAME = /^(pragma_|sqlite_(temp_|stmt$|version$|source_id$|compileoption_))/;
/**
 * Lists the names that mean something else on the server than in an export: temporary objects, and
 * built-in functions that an extension has replaced. SQLite lists such a function both as built-in
 * and as not built-in.
 *
 * The replacements that `applySession` reproduces are excluded: the three counter functions, and
 * the `like` of `PRAGMA case_sensitive_like`. An extension's `like` is recognized because it
 * ignores the case of accented letters. An export has the store's vector functions, so their names
 * are listed if an extension has replaced any of them.
 */
const LIST_SERVER_DEPENDENT_NAMES = `SELECT lower(name) FROM temp.sqlite_schema
  UNION SELECT 'temp' FROM temp.sqlite_schema
  UNION SELECT name FROM pragma_function_list WHERE name GLOB 'vector*'
    AND '_raft_has_vector_extension' IN (SELECT name FROM pragma_function_list)
  UNION SELECT name FROM pragma_function_list
  WHERE name NOT IN ('changes', 'total_changes', 'last_insert_rowid')
  AND (name <> 'like' OR 'é' LIKE 'É')
  GROUP BY name HAVING min(builtin) < max(builtin)`;
const LIST_VIEWS = "SELECT lower(name), sql FROM sqlite_schema WHERE type = 'view'";
/** The offset from UTC on each day from 1970 to 2037. */
const DESCRIBE_TIME_ZONE =
  `WITH days(t) AS (SELECT 0 UNION ALL SELECT t + 86400 FROM days LIMIT 24837)
  SELECT group_concat(unixepoch(t, 'unixepoch', 'localtime') - t) FROM days`;
const MAY_NEED_EXTENSION = /^no such (module|function|collation|table|tokenizer)/;
const READ_IN_PARTS = "read the rows in parts: WHERE id > LAST_ID ORDER BY id LIMIT 10000";
const NEEDS_SPACE = "set TMPDIR to a writable directory with free space for the whole database";

interface LargeQuery {
  readonly sql: string;
  readonly args: readonly SqlValue[];
  /** The error of the server, which is reported if an export cannot answer the query. */
  readonly failure: CommandFailure;
  readonly stream: SqlStream;
  /**
   * The stream's pragmas and counters before the query. Null if the server does not report them.
   */
  readonly session: Session | null;
  readonly display: Display;
  readonly signal: AbortSignal;
  readonly deadlineMs: number;
}

/** Returns the server's original error, with the reason why an export could not help. */
function refusal({ failure }: LargeQuery, why: string, ...fix: string[]): CommandFailure {
  return new CommandFailure(failure.message, { ...failure, why: [why], fix });
}

/** Throws unless an export gives the same rows as the stream. */
async function checkQuery(query: LargeQuery): Promise<void> {
  const { sql, stream, session } = query;
  const { kind } = parseStatement(sql);
  // A write must run on the cluster. Its result can be large only because of RETURNING.
  if (kind === "change") {
    const fix = "remove RETURNING, or change fewer rows in each statement";
    throw refusal(query, "the statement was rolled back", fix);
  }
  // An export has neither the transaction's snapshot nor its uncommitted writes.
  if (stream.isInTransaction) {
    const fix = "run the query outside a transaction, where its result can have any size";
    throw refusal(query, "the query is part of a transaction", fix, READ_IN_PARTS);
  }
  // Other statements, such as PRAGMA, can depend on the server's connection. Without `session`, the
  // export cannot reproduce the stream's settings.
  if (kind !== "query" || session === null) throw query.failure;
  const serverNames = (await selectOnServer(query, LIST_SERVER_DEPENDENT_NAMES)).flat();
  const words = collectWords(sql, await selectOnServer(query, LIST_VIEWS));
  const name = words.find((word) => serverNames.includes(word) || SERVER_DEPENDENT_NAME.test(word));
  if (name !== undefined) {
    const why = `the query cannot run on an export, because ${name} depends on the server`;
    throw refusal(query, why, `remove ${name} from the query`, READ_IN_PARTS);
  }
  const usesTimeZone = words.includes("localtime") || words.includes("utc");
  if (usesTimeZone) await requireSameTimeZone(query);
}

async function selectOnServer({ stream, signal }: LargeQuery, sql: string): Promise<string[][]> {
  const { results, failure } = await stream.run([sql], { signal });
  if (failure !== null) throw failure;
  return results[0]!.rows.map((row) => row.map(decodeCell) as string[]);
}

async function requireSameTimeZone(query: LargeQuery): Promise<void> {
  requireSqlite();
  const local = openNative(":memory:", []);
  const localZone = prepareNative(local, DESCRIBE_TIME_ZONE).all().join();
  local.close();
  const serverZone = (await selectOnServer(query, DESCRIBE_TIME_ZONE)).join();
  if (localZone === serverZone) return;
  const why = "the query cannot run on an export, because the server has another time zone";
  throw refusal(query, why, "set TZ to the server's time zone, as in TZ=UTC", READ_IN_PARTS);
}

/** Returns the tokens of a query and of the views that it uses, unquoted and in lower case. */
function collectWords(sql: string, views: readonly string[][]): string[] {
  const words = new Set<string>();
  const texts = new Set([sql]);
  // The loop also visits the definitions that it adds, and so finds the views within views.
  for (const text of texts) {
    const tokens = new Tokenizer(text);
    for (let token = tokens.next(); token !== ""; token = tokens.next()) {
      words.add(foldName(unquote(token)));
    }
    for (const [name, definition] of views) {
      if (words.has(name!)) texts.add(definition!);
    }
  }
  return [...words];
}

/** Runs a query on a temporary export, and prints a result that is too large for one response. */
export async function printLargeResult(context: CommandContext, query: LargeQuery): Promise<void> {
  await checkQuery(query);
  // The output pipe is closed, as after `| head`, so the download would be wasted.
  if (context.host.standardOutput.readerIsGone) return;
  context.info("the result is too large for one response, so the query runs on a temporary export");
  const { clock } = await context.runtime();
  const failExport = (error: unknown): Promise<never> =>
    Promise.reject(exportFailure(query, error));
  const directory = await context.host.files.makeTemporaryDirectory("raft-query-").catch(
    failExport,
  );
  const stop = watchForStop(query, clock, context.host.nowMs());
  const stoppable = { ...query, signal: stop.signal };
  let database: NativeDatabase | undefined;
  try {
    database = await openExport(context, directory, stoppable).catch(failExport);
    stop.signal.throwIfAborted();
    const stopped = new Promise<never>((_, reject) =>
      stop.signal.addEventListener("abort", reject)
    );
    // `printQuery` can be waiting for a full output pipe, where it cannot check the signal. The
    // race lets the command stop anyway.
    await Promise.race([printQuery(context, database, stoppable), stopped]);
  } catch (error) {
    // After an interrupt or a timeout, `error` is only a consequence, so report the cause.
    throw stop.signal.reason ?? error;
  } finally {
    stop.release();
    database?.close();
    context.host.files.removeDirectory(directory);
  }
}

/** The signal aborts after an interrupt or at the deadline. Its reason is the failure to report. */
function watchForStop(
  query: LargeQuery,
  clock: Clock,
  nowMs: number,
): { signal: AbortSignal; release(): void } {
  const stop = new AbortController();
  const interrupt = (): void => stop.abort(interruptedFailure("the output is incomplete"));
  const expire = (): void => {
    const why = "--timeout has expired, so the output is incomplete";
    stop.abort(refusal(query, why, "run raft sql with a higher --timeout"));
  };
  const remainingMs = Math.max(0, query.deadlineMs - nowMs);
  const timer = remainingMs < Infinity ? clock.setTimer(expire, remainingMs) : null;
  if (query.signal.aborted) interrupt();
  query.signal.addEventListener("abort", interrupt);
  return {
    signal: stop.signal,
    release(): void {
      if (timer !== null) clock.clearTimer(timer);
      query.signal.removeEventListener("abort", interrupt);
    },
  };
}

function exportFailure(query: LargeQuery, error: unknown): CommandFailure {
  const { message, fix } = asFailure(error);
  const advice = error instanceof FileError ? [NEEDS_SPACE] : fix;
  return refusal(query, `the temporary export failed: ${message}`, ...advice, READ_IN_PARTS);
}

/**
 * Downloads the database, and returns a connection to it. Both this function and SQLite open the
 * file while it is empty, and it is then unlinked. They keep using it through their descriptors, so
 * even a killed process leaves no data behind.
 */
async function openExport(
  context: CommandContext,
  directory: string,
  { stream, signal }: LargeQuery,
): Promise<NativeDatabase> {
  const { timeoutMs, consistency: { maxAgeMs } } = context.globals;
  requireSqlite();
  const { files } = await context.runtime();
  const cluster = await context.cluster();
  const freeBytes = await files.freeBytes(directory) ?? Infinity;
  const path = `${directory}/export`;
  const file = await files.open(path, "create");
  const database = openNative(path, [], { readOnly: true });
  let position = 0;
  const write = (chunk: Uint8Array): Promise<void> => {
    signal.throwIfAborted();
    file.write([chunk], position);
    position += chunk.length;
    return Promise.resolve();
  };
  try {
    await files.remove(path);
    // A snapshot request cannot limit the age of stale data. It may therefore be stale only if the
    // user accepts any age (`maxAgeMs` is 0).
    const consistency = stream.isStale && maxAgeMs === 0 ? "stale" : "linearizable";
    const download = await cluster.openSnapshot({ consistency, timeoutMs, signal });
    signal.addEventListener("abort", () => download.close());
    await withProgress(context, "exporting", (progress) => {
      const { totalBytes } = download.source;
      if (totalBytes > freeBytes) {
        const message = `it needs ${formatSize(totalBytes)}, and ${formatSize(freeBytes)} is free`;
        throw new CommandFailure(message, { exit: ExitCode.refused, fix: [NEEDS_SPACE] });
      }
      const state = streamMachineState(download, progress);
      // The query needs no archived changes (`replay`), and none of the snapshot's key-value data.
      return writeDatabase(state, { write }, { replay: (pages) => pages, onKeys: () => {} });
    }).finally(() => download.close());
    return database;
  } catch (error) {
    database.close();
    throw error;
  } finally {
    await file.close();
  }
}

/** Gives the export the settings and the counters that the query had on the server. */
function applySession(database: NativeDatabase, { pragmas, counters }: Session): void {
  for (const [name, value] of pragmas) {
    if (QUERY_PRAGMAS.includes(name)) database.exec(`PRAGMA ${name} = ${value}`);
  }
  database.function("last_insert_rowid", () => counters.lastInsertRowid);
  database.function("changes", () => counters.changes);
  database.function("total_changes", () => counters.totalChanges);
}

function adviceForSqliteError(message: string): string[] {
  if (MAY_NEED_EXTENSION.test(message)) {
    return ["if the query needs an extension, load it in sqlite3 after: raft sql export FILE"];
  }
  return message.includes("disk") ? [NEEDS_SPACE] : [];
}

async function printQuery(
  context: CommandContext,
  database: NativeDatabase,
  query: LargeQuery,
): Promise<void> {
  const { display, signal } = query;
  applySession(database, query.session!);
  try {
    const statement = parseStatement(query.sql);
    const input = { args: query.args, namedArgs: [], wantsRows: true };
    const bindings = bindArguments(statement, input);
    const { sql } = rewriteVectorSyntax(
      statement,
      input,
      (text, args = []) => queryNative(database, text, ...args),
    );
    const prepared = prepareNative(database, sql);
    const columns = prepared.columns().map(({ name }) => originalColumnName(name));
    // Some runtimes truncate text at a NUL, or end the iteration silently after an error. An outer
    // query works around both (wrapped_query.ts). If it cannot be used, a silent error could make
    // partial output look complete, so the query is refused on a runtime with that defect.
    const { iterateHidesErrors, truncatesText } = sqliteQuirks();
    const isWrapped = (iterateHidesErrors || truncatesText) && canWrap(sql);
    if (iterateHidesErrors && !isWrapped) throw new Error("Deno cannot stream a compound query");
    if (truncatesText && !isWrapped) {
      const search = (text: string): unknown[] => prepareNative(database, text).all(...bindings);
      refuseTruncatedText(sql, columns.length, search);
    }
    const rows = isWrapped
      ? unwrapRows(prepareNative(database, wrapQuery(sql, columns.length)), bindings)
      : prepared.iterate(...bindings);
    const batches = inBatches(context, rows, signal);
    await printRows(context, { columns, batches, changes: 0 }, display);
  } catch (error) {
    // These errors come from writing the output or from a wrong `--field`, and not from the query.
    if (error instanceof FileError || error instanceof NoSuchFieldError) throw error;
    const { message } = error as Error;
    const fix = adviceForSqliteError(message);
    const why = `the query failed on the export, so the output is incomplete: ${message}`;
    throw refusal(query, why, ...fix, READ_IN_PARTS);
  }
}

function estimateBytes(row: readonly SqlValue[]): number {
  let bytes = 0;
  for (const cell of row) {
    const hasLength = typeof cell === "string" || cell instanceof Uint8Array;
    bytes += CELL_OVERHEAD_BYTES + (hasLength ? cell.length : 0);
  }
  return bytes;
}

/** Ends early if the output pipe is closed. */
async function* inBatches(
  context: CommandContext,
  rows: Iterable<SqlValue[]>,
  signal: AbortSignal,
): AsyncGenerator<SqlValue[][], void> {
  const { host } = context;
  const { clock } = await context.runtime();
  const batch: SqlValue[][] = [];
  let count = 0;
  let bytes = 0;
  let turnEndMs = host.nowMs() + TURN_MS;
  for (const row of rows) {
    batch.push(row);
    bytes += estimateBytes(row);
    count += 1;
    // On a terminal, the rows themselves show the progress.
    if (count % PROGRESS_ROWS === 0 && !host.standardOutput.isTerminal) {
      context.info(`${counted(count, "row")} so far`);
    }
    if (host.nowMs() > turnEndMs) {
      await sleep(clock, 1);
      turnEndMs = host.nowMs() + TURN_MS;
    }
    signal.throwIfAborted();
    if (bytes < BATCH_BYTES) continue;
    yield batch.splice(0);
    if (host.standardOutput.readerIsGone) return;
    bytes = 0;
  }
  yield batch;
}
