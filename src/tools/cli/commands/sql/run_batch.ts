/**
 * Runs SQL statements and dot commands, such as `.tables`, for the scripts and the prompt of
 * `raft sql`. The _stream_ is the CLI's SQL session on the server.
 *
 * A _batch_ is what one request carries, which is usually one statement. A dump would then need a
 * round trip for each row, so consecutive small inserts within a transaction share a batch.
 *
 * @module
 */
import { toHranaValue } from "../../../../server/sql/subscribe_sql.ts";
import type { CommandContext } from "../../command.ts";
import { type CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { changeDisplay, importArguments, toExecutableSql } from "./dot_commands.ts";
import { importFlagAdvice, withFix, withServerFlagAdvice } from "./flag_advice.ts";
import { type Display, printResult } from "./print_rows.ts";
import { asFailure, hasSqlCode } from "./sql_failure.ts";
import { argumentsFor, type Parameters } from "./sql_parameters.ts";
import type { RunOptions, SqlStream } from "./sql_stream.ts";
import { isValidText, type Statement } from "./statement_reader.ts";

/** Larger statements are sent alone, so that a batch stays below the size limit of a request. */
const BATCHED_LENGTH_MAX = 64 * 1024;
const BATCH_LENGTH_MAX = 1024 * 1024;
const STRING_LITERAL = /'[^']*'/g;
const READS_OR_RETURNS_ROWS = /\b(SELECT|RETURNING)\b/i;

/**
 * True for the inserts that make up most of a dump. Other statements are sent alone, because the
 * limits on time and result size apply to a whole request.
 */
function isSmallInsert(statement: Statement): boolean {
  const { keyword, text } = statement;
  if (keyword !== "INSERT" || text.length > BATCHED_LENGTH_MAX) return false;
  // Invalid text makes `toExecutableSql` throw, which would fail the valid inserts of its batch
  // too. String literals are removed, so that words in the data do not count as keywords.
  return isValidText(statement) && !READS_OR_RETURNS_ROWS.test(text.replace(STRING_LITERAL, ""));
}

/**
 * Groups consecutive small inserts inside a transaction, and yields any other statement alone. The
 * caller must run each batch before it takes the next one, because a batch can begin or end a
 * transaction, and so change the result of `isInTransaction`.
 */
export function* splitBatches(
  statements: readonly Statement[],
  isInTransaction: () => boolean,
): Generator<Statement[], void> {
  let start = 0;
  while (start < statements.length) {
    let end = start + 1;
    // Outside a transaction, each insert commits separately. If the response to a batch were lost,
    // the user could not know which of them had committed, so they are sent alone.
    if (isInTransaction() && isSmallInsert(statements[start]!)) {
      let length = 0;
      while (
        end < statements.length && length < BATCH_LENGTH_MAX && isSmallInsert(statements[end]!)
      ) {
        length += statements[end]!.text.length;
        end += 1;
      }
    }
    yield statements.slice(start, end);
    start = end;
  }
}

interface BatchOptions {
  readonly stream: SqlStream;
  readonly display: Display;
  readonly parameters: Parameters;
  readonly request: RunOptions & { readonly signal: AbortSignal };
}

interface BatchOutcome {
  /** The number of statements before the first error. */
  readonly finished: number;
  readonly failure: CommandFailure | null;
  readonly changes: number;
  /** A separate step, because the caller must record a commit even if printing fails. */
  print(): Promise<void>;
}

const DONE: BatchOutcome = { finished: 1, failure: null, changes: 0, print: async () => {} };

function failed(error: unknown): BatchOutcome {
  return { ...DONE, finished: 0, failure: asFailure(error) };
}

/**
 * Runs one batch of a SQL script. `batch` comes from `splitBatches`: one statement, one dot
 * command, or several small inserts.
 */
export async function runBatch(
  context: CommandContext,
  batch: readonly Statement[],
  options: BatchOptions,
): Promise<BatchOutcome> {
  const { stream, display, request } = options;
  const first = batch[0]!;
  const { signal } = request;
  // `.mode`, `.headers` and `.timer` only change `display`, and need no request.
  if (changeDisplay(context, first, display)) return DONE;
  if (first.keyword === ".import") return await runImport(context, first, { stream, signal });
  // The remaining dot commands, such as `.tables`, become queries.
  const outcome = await runSql(context, batch, options);
  return { ...outcome, failure: outcome.failure && withServerFlagAdvice(outcome.failure) };
}

async function runImport(
  context: CommandContext,
  statement: Statement,
  options: { readonly stream: SqlStream; readonly signal: AbortSignal },
): Promise<BatchOutcome> {
  const target = importArguments(statement);
  const { importCsv } = await import("./import_csv.ts");
  try {
    const { rows, advisesFlag } = await importCsv(context, { ...target, ...options });
    if (advisesFlag) context.warn(importFlagAdvice(context, target));
    return { ...DONE, changes: rows };
  } catch (error) {
    const failure = asFailure(error);
    // The advice for a bad CSV file always includes a flag.
    const advisesFlag = failure.exit === ExitCode.badData && failure.fix.length > 0;
    return failed(advisesFlag ? withFix(failure, [importFlagAdvice(context, target)]) : failure);
  }
}

async function runSql(
  context: CommandContext,
  batch: readonly Statement[],
  { stream, display, parameters, request }: BatchOptions,
): Promise<BatchOutcome> {
  const { signal } = request;
  const isListing = batch[0]!.keyword.startsWith(".");
  const texts = batch.map(toExecutableSql);
  const args = texts.map((sql) => argumentsFor(sql, parameters));
  const bound = texts.map((sql, at) => ({ sql, args: args[at]!.map(toHranaValue) }));
  const startMs = context.host.nowMs();
  const { session } = stream;
  const { results, failure } = await stream.run(bound, {
    ...request,
    // The last request of a script normally closes the stream, which drops its temporary tables. If
    // the result is too large, `printLargeResult` must still check whether the query uses such a
    // table. A stream that may have some (`hasLocalState`) therefore stays open.
    closes: request.closes === true && !session?.hasLocalState,
    // Several statements are always inserts within a transaction, so they commit nothing.
    cannotCommit: batch.length > 1,
  });
  const print = async (): Promise<void> => {
    // The user did not write this statement.
    if (batch[0]!.isInRebuild && batch[0]!.keyword === "COMMIT") return;
    for (const result of results) await printResult(context, result, { ...display, isListing });
    const seconds = (context.host.nowMs() - startMs) / 1_000;
    if (display.hasTimer && !isListing) context.warn(`run time: ${seconds.toFixed(3)} s`);
  };
  if (!hasSqlCode(failure, "RESPONSE_TOO_LARGE")) {
    const changes = results.reduce((sum, result) => sum + result.affected_row_count, 0);
    return { finished: results.length, failure, changes, print };
  }
  // The result exceeds one response, so the query runs again on a temporary export of the database.
  // A statement that returns rows is always alone in its batch.
  const { printLargeResult } = await import("./large_result.ts");
  const deadlineMs = startMs + (request.timeoutMs ?? Infinity);
  const query = {
    sql: texts[0]!,
    args: args[0]!,
    failure,
    stream,
    session,
    display,
    signal,
    deadlineMs,
  };
  // This prints the rows at once, so `print` only adds the run time.
  return await printLargeResult(context, query).then(() => ({ ...DONE, print }), failed);
}
