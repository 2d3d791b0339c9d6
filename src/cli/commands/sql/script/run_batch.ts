/**
 * Runs SQL statements and dot commands, such as `.tables`, for the scripts and the prompt of
 * `raft sql`. The _stream_ is the CLI's SQL session on the server.
 *
 * A _batch_ is what one request carries (batch_splitter.ts).
 *
 * @module
 */
import { toHranaValue } from "../../../../server/sql/subscribe_sql.ts";
import type { CommandContext } from "../../../command.ts";
import { type CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { isPlainInsert } from "./batch_splitter.ts";
import { changeDisplay, importArguments, toExecutableSql } from "./dot_commands.ts";
import { importFlagAdvice, withFix, withServerFlagAdvice } from "./flag_advice.ts";
import { type Display, printResult } from "../print_rows.ts";
import { asFailure, hasSqlCode, withScriptSizeAdvice } from "../sql_failure.ts";
import { argumentsFor, type Parameters } from "../sql_parameters.ts";
import type { RunOptions, SqlStream } from "../sql_stream.ts";
import type { Statement } from "../statement_reader.ts";

interface BatchOptions {
  readonly stream: SqlStream;
  readonly display: Display;
  readonly parameters: Parameters;
  readonly request: RunOptions & { readonly signal: AbortSignal };
}

interface BatchOutcome {
  /** The number of statements before the first error, or before a pause. */
  readonly finished: number;
  readonly failure: CommandFailure | null;
  readonly changes: number;
  /**
   * A separate step, because the caller must record a commit even if printing fails. It calls
   * `onStatement` before it prints the result of that statement.
   */
  print(onStatement?: (statement: Statement) => void): Promise<void>;
}

const DONE: BatchOutcome = { finished: 1, failure: null, changes: 0, print: async () => {} };

function failed(error: unknown): BatchOutcome {
  return { ...DONE, finished: 0, failure: asFailure(error) };
}

/**
 * Runs one batch of a SQL script. `batch` comes from `BatchSplitter`: one dot command, or one or
 * more statements.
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
  const isInScript = statement.isNested === true;
  const { importCsv } = await import("../csv/import_csv.ts");
  try {
    const { rows, advisesFlag } = await importCsv(context, { ...target, ...options, isInScript });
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
  const { session, isInTransaction: wasInTransaction } = stream;
  const isShared = batch.length > 1;
  const { results, failure } = await stream.run(bound, {
    ...request,
    // The last request of a script normally closes the stream, which drops its temporary tables. If
    // the result is too large, `printLargeResult` must still check whether the query uses such a
    // table. A stream that may have some (`hasLocalState`) therefore stays open.
    closes: request.closes === true && !session?.hasLocalState && !isShared,
    cannotCommit: isShared || batch[0]!.isNested === true,
    mayPause: isShared && !batch.every(isPlainInsert),
  });
  const print: BatchOutcome["print"] = async (onStatement) => {
    // An added statement never shares a request with one that prints.
    if (display.isHidden || batch[0]!.isAdded) return;
    for (const [at, result] of results.entries()) {
      onStatement?.(batch[at]!);
      await printResult(context, result, { ...display, isListing });
    }
    const seconds = (context.host.nowMs() - startMs) / 1_000;
    if (display.hasTimer && !isListing) context.warn(`run time: ${seconds.toFixed(3)} s`);
  };
  const changes = results.reduce((sum, result) => sum + result.affected_row_count, 0);
  const outcome = { finished: results.length, failure, changes, print };
  if (failure === null) return outcome;
  const isTooLarge = hasSqlCode(failure, "RESPONSE_TOO_LARGE");
  // The statement has changed nothing, and its result may fit if it has a response to itself.
  const canRepeat = !stream.isLost && stream.isInTransaction === wasInTransaction;
  if (isTooLarge && isShared && canRepeat) return { ...outcome, failure: null };
  if (batch[0]!.isNested) return { ...outcome, failure: withScriptSizeAdvice(failure) };
  if (!isTooLarge || isShared) return outcome;
  // The result exceeds one response, so the query runs again on a temporary export of the database.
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
