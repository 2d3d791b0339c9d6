/**
 * Interactive mode of `raft shell`, used on a terminal.
 *
 * @module
 */
import { errorMessage } from "../../../base/errors.ts";
import { toText } from "../../../base/text/escaped_text.ts";
import { clusterLabel } from "../../cluster/cluster_label.ts";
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

/** Runs the lines that the user enters, one at a time and in order. */
class LineQueue {
  readonly #lines: string[] = [];
  readonly #runLine: (line: string) => Promise<void>;
  readonly #onIdle: () => void;
  #isDraining = false;

  constructor(runLine: (line: string) => Promise<void>, onIdle: () => void) {
    this.#runLine = runLine;
    this.#onIdle = onIdle;
  }

  add(line: string): void {
    this.#lines.push(line);
    if (!this.#isDraining) void this.#drain();
  }

  /** Discards the lines that have not started. */
  clear(): void {
    this.#lines.length = 0;
  }

  async #drain(): Promise<void> {
    this.#isDraining = true;
    while (this.#lines.length > 0) await this.#runLine(this.#lines.shift()!);
    this.#isDraining = false;
    this.#onIdle();
  }
}

/** Prompts for commands and runs them, until the user exits or the terminal is closed. */
export async function runInteractive(
  context: CommandContext,
  { greeting, exitsOnInterrupt = false, ended }: PromptOptions,
): Promise<void> {
  const { host, catalogue, style } = context;
  const findKeys = keyFinder(context);
  let currentCommand: AbortController | null = null;
  const run = async (words: readonly string[]): Promise<void> => {
    currentCommand = new AbortController();
    await context.runLine(words, { print: true, signal: currentCommand.signal });
    currentCommand = null;
  };
  const label = await clusterLabel(context);
  greeting.forEach(context.info);
  let leave = (): void => {};
  const left = new Promise<void>((resolve) => void (leave = resolve));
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
  const runLineOrExit = async (line: string): Promise<void> => {
    const shouldExit = await runLine(line);
    if (shouldExit) editor.close();
  };
  const queue = new LineQueue(runLineOrExit, () => editor.prompt());
  const editor = await host.openLineEditor({
    prompt: style.cyan(`(${label}) raft> `),
    exitHint: "press Ctrl-D or type exit to quit",
    complete: (text) => completeLine(text, { catalogue, findKeys }),
    onLine: (line) => queue.add(line),
    onInterrupt: (typed) => {
      if (currentCommand === null) {
        if (exitsOnInterrupt && typed === "") editor.close();
        return exitsOnInterrupt && typed === "";
      }
      // Discard the lines that were typed ahead, because they may depend on the interrupted
      // command.
      queue.clear();
      currentCommand.abort();
      return true;
    },
    onClose: leave,
  });
  const end = (): void => {
    currentCommand?.abort();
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
