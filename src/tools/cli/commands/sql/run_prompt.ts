/**
 * The interactive prompt of `raft sql`.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import { counted } from "../../../../base/counted.ts";
import type { CommandContext } from "../../command.ts";
import { formatErrorText, toErrorReport } from "../../errors/error_report.ts";
import { printResult } from "./sql_result.ts";
import { type CallOptions, type SendCall, SqlStream } from "./sql_stream.ts";
import {
  DOT_COMMANDS,
  isQuit,
  type Statement,
  StatementReader,
  toExecutableSql,
} from "./statement_reader.ts";

/** The leader's idle timeout is too short for typing. It still applies while a write waits. */
const KEEPALIVE_MS = 1_000;

const HELP = `end each statement with a semicolon; other commands: ${DOT_COMMANDS}, .reconnect`;
const BLOCKS_WRITES = "a write transaction blocks all other writes until COMMIT or ROLLBACK; " +
  "it is rolled back if it stays idle while a write waits";
const RECONNECT = "the connection was lost, so its transaction, pragmas and temporary tables " +
  "were discarded: type .reconnect to continue without them";

class Session {
  readonly #context: CommandContext;
  readonly #send: SendCall;
  #hasSettings = false;
  stream: SqlStream;

  constructor(context: CommandContext, send: SendCall) {
    this.#context = context;
    this.#send = send;
    this.stream = new SqlStream(send);
  }

  async run(statement: Statement, options: CallOptions): Promise<void> {
    const { keyword, text } = statement;
    const { stream } = this;
    const { info, warn } = this.#context;
    if (keyword === ".help") return warn(HELP);
    if (keyword === ".reconnect") return await this.#reconnect();
    if (stream.isLost && (stream.isInTransaction || this.#hasSettings)) {
      const { failure } = await stream.run([]);
      throw new UsageError("The statement was not run", {
        why: [failure!.message],
        fix: [RECONNECT],
      });
    }
    const wasInTransaction = stream.isInTransaction;
    this.#hasSettings ||= keyword === "PRAGMA" || (keyword === "CREATE" && /\bTEMP/i.test(text));
    const { results: [result], failure } = await stream.run([toExecutableSql(statement)], options);
    if (stream.isLost) {
      this.#hasSettings ||= wasInTransaction || keyword === "BEGIN" || keyword === "SAVEPOINT";
      if (this.#hasSettings) warn(RECONNECT);
      else await this.#reconnect();
    } else if (stream.isInTransaction && !wasInTransaction) {
      info(BLOCKS_WRITES);
    } else if (failure !== null && wasInTransaction && !stream.isInTransaction) {
      warn("the transaction was rolled back");
    }
    if (result === undefined) throw failure;
    if (options.signal?.aborted) {
      const outcome = stream.isInTransaction
        ? "the transaction is open"
        : "any changes are committed";
      warn(`the statement finished before it could be stopped, and ${outcome}`);
    }
    await printResult(this.#context, result, { isListing: keyword.startsWith(".") });
    if (result.affected_row_count > 0) info(`${counted(result.affected_row_count, "row")} changed`);
  }

  async #reconnect(): Promise<void> {
    await this.stream.close();
    this.stream = new SqlStream(this.#send);
    this.#hasSettings = false;
  }
}

export async function runPrompt(
  context: CommandContext,
  { send, callOptions }: { readonly send: SendCall; readonly callOptions: CallOptions },
): Promise<void> {
  const { host, style } = context;
  const { clock } = await context.runtime();
  const session = new Session(context, send);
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
  context.info(`raft sql: ${HELP}`);
  const editor = await host.openLineEditor({
    get prompt() {
      const name = reader.isInStatement ? "..." : "sql";
      return style.cyan(`${name}${session.stream.isInTransaction ? "*" : ""}> `);
    },
    historyName: ".raft_sql_history",
    exitHint: "press Ctrl-D or type .quit to quit",
    complete: (replacedText) => Promise.resolve({ candidates: [], replacedText }),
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
  reading: for (let line = await nextLine(); line !== undefined; line = await nextLine()) {
    running = new AbortController();
    try {
      for (const statement of reader.push(`${line}\n`)) {
        if (isQuit(statement)) break reading;
        await session.run(statement, { ...callOptions, signal: running.signal });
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
