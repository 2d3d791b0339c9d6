/**
 * Runs a SQL script on one stream, and stops at its first error.
 *
 * @module
 */
import { onlyReads } from "../../../../stores/sql/text/only_reads.ts";
import type { CommandContext } from "../../command.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { withAtomicRebuilds } from "./atomic_rebuilds.ts";
import { BatchSplitter } from "./batch_splitter.ts";
import { expandReads, positionOf } from "./dot_commands.ts";
import { withKeptChanges } from "./kept_changes.ts";
import type { Display } from "./print_rows.ts";
import { runBatch } from "./run_batch.ts";
import { asFailure, interruptedFailure } from "./sql_failure.ts";
import type { Parameters } from "./sql_parameters.ts";
import { type CallOptions, type SendCall, SqlStream } from "./sql_stream.ts";
import { isQuit, type Statement } from "./statement_reader.ts";

/** True if the statement may have committed a change, given that it left no transaction open. */
function mayHaveCommitted({ keyword, text }: Statement): boolean {
  if (keyword.startsWith(".")) return keyword === ".import";
  return keyword !== "ROLLBACK" && !onlyReads(text);
}

interface ScriptOptions {
  readonly send: SendCall;
  readonly display: Display;
  readonly parameters: Parameters;
  /** Each item has the statements that one chunk of the input has completed. */
  readonly input: AsyncIterable<readonly Statement[]> | Iterable<readonly Statement[]>;
  readonly callOptions: () => CallOptions;
  /** Aborted when the user interrupts the script. */
  readonly signal: AbortSignal;
  readonly checksDrops: boolean;
}

export async function runScript(
  context: CommandContext,
  options: ScriptOptions,
): Promise<{ readonly hasOnlyRead: boolean }> {
  const { send, display, parameters, input, callOptions, signal, checksDrops } = options;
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
    const request = {
      ...callOptions(),
      signal,
      checksDrops,
      closes: batch.at(-1)!.isLast,
    };
    const { finished, failure, print } = await runBatch(context, batch, {
      stream,
      display,
      parameters,
      request,
    });
    if (failure === null) {
      progress.transactionLine = stream.isInTransaction ? progress.transactionLine || line : "";
      if (!stream.isInTransaction && mayHaveCommitted(batch[0]!)) progress.committedLine = line;
    }
    splitter.advance(finished);
    await print((statement) => progress.line = positionOf(statement));
    progress.line = positionOf(batch[finished]);
    if (failure === null) return;
    // If a whole request fails, as after a timeout, any of its statements may have been running.
    if (stream.isLost && batch.length > 1) progress.line += ` to ${positionOf(batch.at(-1))}`;
    const { keyword, text, isInRebuild } = batch[0]!;
    const isRolledBack = progress.transactionLine !== "" || isInRebuild || keyword === ".import";
    if (isRolledBack) throw failure;
    throw await withKeptChanges(failure, {
      sql: text,
      send,
      options: { ...callOptions(), signal },
    });
  };
  let isWaitingForInput = true;
  const stopped = (): CommandFailure => interruptedFailure("the rest of the input was not run");
  const interruptedWait = new Promise<never>((_, reject) => {
    signal.addEventListener("abort", () => isWaitingForInput && reject(stopped()));
  });
  const runAll = async (): Promise<void> => {
    const { clock } = await context.runtime();
    const session = { stream, clock, callOptions: () => ({ ...callOptions(), signal }) };
    for await (const statements of withAtomicRebuilds(expandReads(context, input), session)) {
      isWaitingForInput = false;
      for (const batch of splitter.split(statements)) {
        if (isQuit(batch[0]!)) return;
        await runNext(batch);
      }
      if (statements.at(-1)?.isLast) return;
      if (signal.aborted) throw stopped();
      isWaitingForInput = true;
    }
  };
  try {
    await Promise.race([runAll(), interruptedWait]);
    if (!stream.isInTransaction) return { hasOnlyRead: progress.committedLine === "" };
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

/** Results of `positionOf`. An empty string means none. */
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
