/**
 * Interactive mode of `raft shell`, used on a terminal.
 *
 * @module
 */
import { errorMessage } from "../../../../base/errors.ts";
import { toText } from "../../../../base/runtime/escaped_text.ts";
import type { CommandContext } from "../../command.ts";
import { completeLine, type FindKeys } from "../../line/completion.ts";
import { isExit, splitCommandLine } from "./run_batch.ts";

const COMPLETIONS_MAX = 50;

const LOOKUP_TIMEOUT_MS = 500;

function keyFinder(context: CommandContext): FindKeys {
  return async (prefix) => {
    try {
      const { keyValue } = await context.cluster();
      const { items } = await keyValue.list(prefix, {
        limit: COMPLETIONS_MAX,
        withValues: false,
        consistency: "stale",
        timeoutMs: LOOKUP_TIMEOUT_MS,
      });
      // Skip keys that are not valid UTF-8, because the user cannot type them.
      return items.map(({ key }) => toText(key)).filter((key) => key !== null);
    } catch {
      return [];
    }
  };
}

export interface PromptOptions {
  /** The lines printed before the first prompt. */
  readonly greeting: readonly string[];
  /** True if Ctrl-C exits the shell when it is idle and the input line is empty. */
  readonly exitsOnInterrupt?: boolean;
  /** The shell exits when this promise resolves, even if a command is running. */
  readonly ended?: Promise<unknown>;
}

export async function runInteractive(
  context: CommandContext,
  { greeting, exitsOnInterrupt = false, ended }: PromptOptions,
): Promise<void> {
  const { host, catalogue, style } = context;
  const findKeys = keyFinder(context);
  let running: AbortController | null = null;
  const run = async (words: readonly string[]): Promise<void> => {
    running = new AbortController();
    await context.runLine(words, { print: true, signal: running.signal });
    running = null;
  };
  greeting.forEach(context.info);
  let leave = (): void => {};
  const left = new Promise<void>((resolve) => void (leave = resolve));
  const lines: string[] = [];
  let isRunning = false;
  const runLines = async (): Promise<void> => {
    if (isRunning) return;
    isRunning = true;
    for (let line = lines.shift(); line !== undefined; line = lines.shift()) {
      if (await runLine(line)) editor.close();
    }
    isRunning = false;
    editor.prompt();
  };
  /** Returns true if the shell should exit. */
  const runLine = async (line: string): Promise<boolean> => {
    try {
      const words = splitCommandLine(line);
      if (isExit(words)) return true;
      if (words.length > 0) await run(words);
    } catch (error) {
      context.warn(`error: ${errorMessage(error)}`);
    }
    return false;
  };
  const editor = await host.openLineEditor({
    prompt: style.cyan("raft> "),
    exitHint: "press Ctrl-D or type exit to quit",
    complete: (text) => completeLine(text, { catalogue, findKeys }),
    onLine: (line) => {
      lines.push(line);
      void runLines();
    },
    onInterrupt: (typed) => {
      if (running === null) {
        if (exitsOnInterrupt && typed === "") editor.close();
        return exitsOnInterrupt && typed === "";
      }
      // Discard the lines that were typed ahead, because they may depend on the interrupted
      // command.
      lines.length = 0;
      running.abort();
      return true;
    },
    onClose: leave,
  });
  const end = (): void => {
    running?.abort();
    editor.close();
  };
  ended?.then(end);
  // Exit if the terminal is closed. Otherwise a process that ignores SIGHUP would retry reading
  // from it forever.
  const release = host.onReaderGone(end);
  editor.prompt();
  await left;
  release();
}
