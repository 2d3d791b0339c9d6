/**
 * Runs a SQL script on one stream, and stops at its first error.
 *
 * @module
 */
import { onlyReads } from "../../../../stores/sql/text/only_reads.ts";
import type { CommandContext } from "../../../command.ts";
import { CommandFailure, ExitCode } from "../../../errors/exit_codes.ts";
import { BatchSplitter } from "./batch_splitter.ts";
import { positionOf } from "./dot_commands.ts";
import type { ScriptInput, ScriptParts } from "./held_input.ts";
import { withKeptChanges } from "./kept_changes.ts";
import { unfinishedTransaction } from "./nested_transactions.ts";
import type { Display } from "../print_rows.ts";
import { runBatch } from "./run_batch.ts";
import { runWholeScript } from "./script_transaction.ts";
import { asFailure, interruptedFailure } from "../sql_failure.ts";
import type { Parameters } from "../sql_parameters.ts";
import { type CallOptions, type SendCall, SqlStream } from "../sql_stream.ts";
import { isQuit, type Statement } from "../statement_reader.ts";

/** True if the statement may have committed a change, given that it left no transaction open. */
function mayHaveCommitted({ keyword, text }: Statement): boolean {
  if (keyword.startsWith(".")) return keyword === ".import";
  return keyword !== "ROLLBACK" && !onlyReads(text);
}

interface ScriptOptions {
  readonly send: SendCall;
  readonly display: Display;
  readonly parameters: Parameters;
  readonly input: ScriptInput;
  readonly callOptions: () => CallOptions;
  /** Aborted when the user interrupts the script. */
  readonly signal: AbortSignal;
  /** If true, each statement runs as it arrives, and no transaction is added. */
  readonly autocommit: boolean;
}

export async function runScript(
  context: CommandContext,
  options: ScriptOptions,
): Promise<{ readonly hasOnlyRead: boolean }> {
  const { send, display, parameters, input, callOptions, signal, autocommit } = options;
  const stream = new SqlStream(send);
  const progress: ScriptProgress = { line: "", transactionLine: "", committedLine: "" };
  const splitter = new BatchSplitter({
    stream: () => stream,
    parameters,
    needsSingleResults: () => display.hasTimer === true,
  });
  const runNext = async (batch: readonly Statement[]): Promise<void> => {
    const line = positionOf(batch[0]);
    progress.line = line;
    const { keyword, text, isNested } = batch[0]!;
    const request = { ...callOptions(), signal, closes: batch.at(-1)!.isLast };
    const { finished, failure, print } = await runBatch(context, batch, {
      stream,
      display,
      parameters,
      request,
    });
    if (failure === null && !isNested) {
      progress.transactionLine = stream.isInTransaction ? progress.transactionLine || line : "";
      if (!stream.isInTransaction && mayHaveCommitted(batch[0]!)) {
        progress.committedLine = line || progress.committedLine;
      }
    }
    splitter.advance(finished);
    await print((statement) => progress.line = positionOf(statement));
    progress.line = positionOf(batch[finished]);
    if (failure === null) return;
    // If a whole request fails, as after a timeout, any of its statements may have been running.
    const isRange = stream.isLost && batch.length > 1 && line !== "";
    if (isRange) progress.line += ` to ${positionOf(batch.at(-1))}`;
    const isRolledBack = progress.transactionLine !== "" || isNested || keyword === ".import";
    if (isRolledBack) throw failure;
    throw await withKeptChanges(failure, {
      sql: text,
      send,
      options: { ...callOptions(), signal },
    });
  };
  const run = async (statements: readonly Statement[]): Promise<void> => {
    for (const batch of splitter.split(statements)) await runNext(batch);
  };
  try {
    if (autocommit) await runAsItArrives(input((open) => open()), run, signal);
    else {
      await runWholeScript(context, input, {
        stream,
        run,
        callOptions: () => ({ ...callOptions(), signal }),
        onCommit: () => progress.committedLine = "the end of the script",
      });
    }
    if (stream.isInTransaction) throw unfinishedTransaction();
    return { hasOnlyRead: progress.committedLine === "" };
  } catch (error) {
    throw withScriptPosition(asFailure(error), progress);
  } finally {
    await stream.close();
  }
}

async function runAsItArrives(
  parts: ScriptParts,
  run: (statements: readonly Statement[]) => Promise<void>,
  signal: AbortSignal,
): Promise<void> {
  let isWaitingForInput = true;
  const stopped = (): CommandFailure => interruptedFailure("the rest of the input was not run");
  const interruptedWait = new Promise<never>((_, reject) => {
    signal.addEventListener("abort", () => isWaitingForInput && reject(stopped()));
  });
  const runAll = async (): Promise<void> => {
    for await (const statements of parts) {
      isWaitingForInput = false;
      const quitAt = statements.findIndex(isQuit);
      await run(quitAt < 0 ? statements : statements.slice(0, quitAt));
      if (quitAt >= 0 || statements.at(-1)?.isLast) return;
      if (signal.aborted) throw stopped();
      isWaitingForInput = true;
    }
  };
  await Promise.race([runAll(), interruptedWait]);
}

/** Places in the script, such as those of `positionOf`. An empty string means none. */
interface ScriptProgress {
  line: string;
  transactionLine: string;
  committedLine: string;
}

function withScriptPosition(failure: CommandFailure, progress: ScriptProgress): CommandFailure {
  const { line, transactionLine, committedLine } = progress;
  const why = [...failure.why];
  if (transactionLine !== "" && failure.applied !== "unknown") {
    why.push(`the transaction that began on ${transactionLine} was rolled back`);
  }
  if (committedLine !== "") why.push(`earlier changes, up to ${committedLine}, are committed`);
  return new CommandFailure(line !== "" ? `${line}: ${failure.message}` : failure.message, {
    ...failure,
    why,
    applied: committedLine !== "" && failure.applied === "no" ? "unknown" : failure.applied,
    // Callers repeat the whole command after a retryable exit code, which would repeat the changes.
    ...(committedLine !== "" && failure.isRetryable && {
      exit: ExitCode.unknownOutcome,
      isRetryable: false,
      fix: ["run only the statements that were not committed"],
    }),
  });
}
