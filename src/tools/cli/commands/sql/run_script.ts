/**
 * Runs a SQL script on one stream, and stops at its first error.
 *
 * @module
 */
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { asFailure, interruptedFailure } from "./sql_failure.ts";
import { printResult } from "./sql_result.ts";
import type { CallOptions, SqlStream } from "./sql_stream.ts";
import { isQuit, isValidText, type Statement, toExecutableSql } from "./statement_reader.ts";

/** Larger statements are sent alone, so that a batch stays below the size limit of a request. */
const BATCHED_LENGTH_MAX = 64 * 1024;
const READS = /^(SELECT|VALUES|EXPLAIN|PRAGMA|ROLLBACK|\..*)$/;

/**
 * True for the inserts that make up most of a dump. Other statements are sent alone, because the
 * limits on time and result size apply to a whole request.
 */
function isSmallInsert(statement: Statement): boolean {
  const { keyword, text } = statement;
  return keyword === "INSERT" && text.length <= BATCHED_LENGTH_MAX && isValidText(statement) &&
    !/\b(SELECT|RETURNING)\b/i.test(text.replace(/'[^']*'/g, ""));
}

interface ScriptOptions {
  readonly stream: SqlStream;
  /** Each item has the statements that one chunk of the input has completed. */
  readonly input: AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>;
  readonly callOptions: () => CallOptions;
  /** Aborted when the user interrupts the script. */
  readonly signal: AbortSignal;
  readonly checksDrops: boolean;
}

export async function runScript(context: CommandContext, options: ScriptOptions): Promise<void> {
  const { stream, input, callOptions, signal, checksDrops } = options;
  const progress: ScriptProgress = { line: 0, transactionLine: 0, committedLine: 0 };
  const runBatch = async (batch: readonly Statement[]): Promise<void> => {
    const { line, keyword } = batch[0]!;
    progress.line = line;
    const request = {
      ...callOptions(),
      signal,
      checksDrops,
      closes: batch.at(-1)!.isLast,
      cannotCommit: batch.length > 1,
    };
    const { results, failure } = await stream.run(batch.map(toExecutableSql), request);
    if (failure === null) {
      progress.transactionLine = stream.isInTransaction ? progress.transactionLine || line : 0;
      if (!stream.isInTransaction && !READS.test(keyword)) progress.committedLine = line;
    }
    const isListing = keyword.startsWith(".");
    for (const result of results) await printResult(context, result, { isListing });
    progress.line = batch[results.length]?.line ?? 0;
    if (failure !== null) throw failure;
  };
  let isWaitingForInput = true;
  const stopped = (): CommandFailure => interruptedFailure("the rest of the input was not run");
  const interruptedWait = new Promise<never>((_, reject) => {
    signal.addEventListener("abort", () => isWaitingForInput && reject(stopped()));
  });
  const runAll = async (): Promise<void> => {
    for await (const statements of input) {
      isWaitingForInput = false;
      for (let end = 0; end < statements.length;) {
        const start = end++;
        if (isQuit(statements[start]!)) return;
        // Outside a transaction, a lost response would not show which inserts were committed.
        if (stream.isInTransaction && isSmallInsert(statements[start]!)) {
          while (end < statements.length && isSmallInsert(statements[end]!)) end += 1;
        }
        await runBatch(statements.slice(start, end));
      }
      if (statements.at(-1)?.isLast) return;
      if (signal.aborted) throw stopped();
      isWaitingForInput = true;
    }
  };
  try {
    await Promise.race([runAll(), interruptedWait]);
    if (!stream.isInTransaction) return;
    throw new CommandFailure("The input ends inside a transaction", {
      exit: ExitCode.usage,
      fix: ["end the transaction with COMMIT, or check that the input is complete"],
    });
  } catch (error) {
    throw withScriptPosition(asFailure(error), progress);
  } finally {
    await stream.close();
  }
}

/** Line numbers. 0 means none. */
interface ScriptProgress {
  line: number;
  transactionLine: number;
  committedLine: number;
}

function withScriptPosition(failure: CommandFailure, progress: ScriptProgress): CommandFailure {
  const { line, transactionLine, committedLine } = progress;
  const why = [...failure.why];
  if (transactionLine > 0 && failure.applied !== "unknown") {
    why.push(`the transaction that began on line ${transactionLine} was rolled back`);
  }
  if (committedLine > 0) why.push(`earlier changes, up to line ${committedLine}, are committed`);
  return new CommandFailure(line > 0 ? `line ${line}: ${failure.message}` : failure.message, {
    ...failure,
    why,
    // Callers repeat the whole command after a retryable exit code, which would repeat the changes.
    ...(committedLine > 0 && failure.isRetryable && {
      exit: ExitCode.unknownOutcome,
      applied: "unknown",
      isRetryable: false,
      fix: ["run only the statements that were not committed"],
    }),
  });
}
