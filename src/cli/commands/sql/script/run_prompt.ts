/**
 * The interactive prompt of `raft sql`.
 *
 * @module
 */
import { UsageError } from "../../../../base/usage_error.ts";
import { counted } from "../../../../base/text/counted.ts";
import type { CommandContext } from "../../../command.ts";
import { formatErrorText, toErrorReport } from "../../../errors/error_report.ts";
import { CommandFailure } from "../../../errors/exit_codes.ts";
import { BatchSplitter } from "./batch_splitter.ts";
import { completeSql } from "./complete_sql.ts";
import { DOT_COMMANDS, expandReads, positionOf } from "./dot_commands.ts";
import type { ScriptInput } from "./held_input.ts";
import type { Display } from "../print_rows.ts";
import { runBatch } from "./run_batch.ts";
import { runWholeScript } from "./script_transaction.ts";
import type { Parameters } from "../sql_parameters.ts";
import { type CallOptions, type SendCall, SqlStream } from "../sql_stream.ts";
import { isQuit, type Statement, StatementReader } from "../statement_reader.ts";

/** The leader's idle timeout is too short for typing. It still applies while a write waits. */
const KEEPALIVE_MS = 1_000;

const HELP = `end each statement with a semicolon; other commands: ${DOT_COMMANDS}, .reconnect`;
const BLOCKS_WRITES = "a write transaction blocks all other writes until COMMIT or ROLLBACK; " +
  "it is rolled back if it stays idle while a write waits";
const RECONNECT = "the connection was lost, so its transaction, pragmas and temporary tables " +
  "were discarded: type .reconnect to continue without them";

interface PromptOptions {
  readonly send: SendCall;
  readonly display: Display;
  readonly parameters: Parameters;
  readonly callOptions: CallOptions;
  /** If true, `.read` adds no transaction. */
  readonly autocommit: boolean;
}

class Session {
  readonly #context: CommandContext;
  readonly #send: SendCall;
  readonly #display: Display;
  readonly #parameters: Parameters;
  #hasSettings = false;
  stream: SqlStream;

  constructor(context: CommandContext, { send, display, parameters }: PromptOptions) {
    this.#context = context;
    this.#send = send;
    this.#display = display;
    this.#parameters = parameters;
    this.stream = new SqlStream(send);
  }

  /** Returns the number of statements that have run. */
  async run(
    batch: readonly Statement[],
    options: CallOptions & { signal: AbortSignal },
  ): Promise<number> {
    const { keyword, text, file, isNested } = batch[0]!;
    const isTyped = file === undefined;
    const { stream } = this;
    const { info, warn } = this.#context;
    if (keyword === ".help") {
      warn(HELP);
      return 1;
    }
    if (keyword === ".reconnect" && !isNested) {
      await this.#reconnect();
      return 1;
    }
    if (stream.isLost && (stream.isInTransaction || this.#hasSettings)) {
      const { failure } = await stream.run([]);
      throw new UsageError("The statement was not run", {
        why: [failure!.message],
        fix: [RECONNECT],
      });
    }
    const wasInTransaction = stream.isInTransaction;
    this.#hasSettings ||= keyword === "PRAGMA" || (keyword === "CREATE" && /\bTEMP/i.test(text));
    const { finished, failure, changes, print } = await runBatch(this.#context, batch, {
      stream,
      display: this.#display,
      parameters: this.#parameters,
      request: options,
    });
    if (isNested) {
      // The caller reports the outcome of the whole script.
      if (failure === null) return await print().then(() => finished);
      throw new CommandFailure(`${positionOf(batch[finished])}: ${failure.message}`, failure);
    }
    if (stream.isLost) {
      this.#hasSettings ||= wasInTransaction || keyword === "BEGIN" || keyword === "SAVEPOINT";
      await this.replaceLostStream();
    } else if (stream.isInTransaction && !wasInTransaction) {
      if (isTyped) info(BLOCKS_WRITES);
    } else if (failure !== null && wasInTransaction && !stream.isInTransaction) {
      warn("the transaction was rolled back");
    }
    if (failure !== null) {
      if (isTyped) throw failure;
      const message = `${positionOf(batch[finished])}: ${failure.message}`;
      const outcome = stream.isInTransaction && !stream.isLost
        ? "the transaction is still open: type ROLLBACK; to undo it"
        : "its earlier commits remain";
      const why = [...failure.why, `the rest of the file was not run, and ${outcome}`];
      throw new CommandFailure(message, { ...failure, why });
    }
    if (options.signal.aborted) {
      const outcome = stream.isInTransaction
        ? "the transaction is open"
        : "any changes are committed";
      warn(`the statement finished before it could be stopped, and ${outcome}`);
    }
    await print();
    if (isTyped && changes > 0) info(`${counted(changes, "row")} changed`);
    return finished;
  }

  /** The user must confirm this if the stream had state that later statements may rely on. */
  async replaceLostStream(): Promise<void> {
    if (this.#hasSettings) this.#context.warn(RECONNECT);
    else await this.#reconnect();
  }

  async #reconnect(): Promise<void> {
    await this.stream.close();
    this.stream = new SqlStream(this.#send);
    this.#hasSettings = false;
  }
}

export async function runPrompt(
  context: CommandContext,
  options: PromptOptions,
): Promise<void> {
  const { send, callOptions } = options;
  const { host, style } = context;
  const { clock } = await context.runtime();
  const session = new Session(context, options);
  const splitter = new BatchSplitter({
    stream: () => session.stream,
    parameters: options.parameters,
    // If a result cannot be printed, the transaction stays open, so no later statement may have run.
    needsSingleResults: () => true,
  });
  const lines: string[] = [];
  let reader = new StatementReader();
  let running: AbortController | null = null;
  let isClosed = false;
  let wake = (): void => {};
  // Lines that were pasted or typed ahead may depend on a statement that has failed.
  const discardInput = (): void => {
    if (lines.length > 0) context.warn(`discarded ${counted(lines.length, "line")} of input`);
    lines.length = 0;
    reader = new StatementReader();
  };
  context.info("raft sql: end each statement with a semicolon; type .help for other commands");
  const editor = await host.openLineEditor({
    get prompt() {
      const name = reader.isInStatement ? "..." : "sql";
      return style.cyan(`${name}${session.stream.isInTransaction ? "*" : ""}> `);
    },
    historyName: ".raft_sql_history",
    exitHint: "press Ctrl-D or type .quit to quit",
    complete: (line) => completeSql(send, line, context.globals.timeoutMs),
    onLine: (line) => {
      lines.push(line);
      wake();
    },
    onInterrupt: () => {
      discardInput();
      running?.abort();
      return running !== null;
    },
    onClose: () => {
      isClosed = true;
      wake();
    },
  });
  const release = host.onReaderGone(() => editor.close());
  const nextLine = async (): Promise<string | undefined> => {
    if (lines.length === 0) editor.prompt();
    while (lines.length === 0 && !isClosed) {
      const isIdle = await new Promise<boolean>((resolve) => {
        wake = () => resolve(false);
        clock.setTimer(() => resolve(true), KEEPALIVE_MS);
      });
      if (isIdle) await session.stream.keepAlive({ timeoutMs: context.globals.timeoutMs });
    }
    return lines.shift();
  };
  const runTyped = async (typed: Statement, signal: AbortSignal): Promise<void> => {
    const request = { ...callOptions, signal };
    const run = async (statements: readonly Statement[]): Promise<void> => {
      for (const batch of splitter.split(statements)) {
        splitter.advance(await session.run(batch, request));
      }
    };
    const { stream } = session;
    // A file is a script, but typed statements run exactly as the user has entered them.
    if (typed.keyword === ".read" && !options.autocommit && !stream.isInTransaction) {
      const input: ScriptInput = (through) => expandReads(context, [[typed]], { through });
      try {
        return await runWholeScript(context, input, { stream, run, callOptions: () => request });
      } finally {
        if (session.stream.isLost) await session.replaceLostStream();
      }
    }
    for await (const statements of expandReads(context, [[typed]])) await run(statements);
  };
  reading: for (let line = await nextLine(); line !== undefined; line = await nextLine()) {
    running = new AbortController();
    try {
      for (const typed of reader.push(`${line}\n`)) {
        if (isQuit(typed)) break reading;
        await runTyped(typed, running.signal);
      }
    } catch (error) {
      await host.standardError.write(formatErrorText(toErrorReport(error), style));
      discardInput();
    }
    running = null;
  }
  release();
  editor.close();
  const { stream } = session;
  await stream.close();
  if (stream.isInTransaction && !stream.isLost) context.warn("the transaction was rolled back");
}
