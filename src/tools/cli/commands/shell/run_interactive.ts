/**
 * `raft shell` on a terminal. `cliffy` runs one line after the other: its own tokenizer knows
 * neither `/` nor quotes, so a line reaches it as a number that stands for the words of ours; its
 * streams are pipes, for the terminal belongs to the line editor.
 *
 * @module
 */
import { CLI } from "cliffy";
import { toText } from "../../../../base/runtime/escaped_text.ts";
import type { LinePipe } from "../../../../base/runtime/process.ts";
import type { CommandContext } from "../../command.ts";
import { completeLine, type FindKeys } from "../../line/completion.ts";
import { isExit, wordsOf } from "./run_batch.ts";

/** The keys that TAB offers at most. */
const KEYS_OFFERED_MAX = 50;

/** How long TAB may look for keys, in milliseconds. */
const KEYS_TIMEOUT_MS = 500;

/** Keys for TAB; a cluster that cannot answer has none. */
function keyFinder(context: CommandContext): FindKeys {
  return async (prefix) => {
    try {
      const { keyValue } = await context.cluster();
      const { items } = await keyValue.list(prefix, {
        limit: KEYS_OFFERED_MAX,
        withValues: false,
        consistency: "stale",
        timeoutMs: KEYS_TIMEOUT_MS,
      });
      // What is no text cannot be typed.
      return items.map(({ key }) => toText(key)).filter((key) => key !== null);
    } catch {
      return [];
    }
  };
}

/** What a prompt says, and when it ends. */
export interface PromptOptions {
  /** Said before the first line. */
  readonly greeting: readonly string[];
  /** Whether Ctrl-C ends it where nothing runs and nothing is typed. */
  readonly endsWithInterrupt?: boolean;
  /** Ends it whatever is typed. */
  readonly ended?: Promise<unknown>;
}

/**
 * Reads and runs lines from the terminal until Ctrl-D or `exit`.
 *
 * @param context The command that has the terminal.
 * @param options What is said.
 */
export async function runInteractive(
  context: CommandContext,
  { greeting, endsWithInterrupt = false, ended }: PromptOptions,
): Promise<void> {
  const { host, catalogue, style } = context;
  const findKeys = keyFinder(context);
  let running: AbortController | null = null;
  const loop = openCommandLoop(await host.openLinePipe(), async (words) => {
    running = new AbortController();
    await context.runLine(words, { print: true, signal: running.signal });
    running = null;
  });
  greeting.forEach(context.talk);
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
  /** Returns true where the line ends the shell. */
  const runLine = async (line: string): Promise<boolean> => {
    try {
      const words = wordsOf(line);
      if (isExit(words)) return true;
      if (words.length > 0) await loop.run(words);
    } catch (error) {
      context.talk(`error: ${error instanceof Error ? error.message : String(error)}`);
    }
    return false;
  };
  const editor = await host.openLineEditor({
    prompt: style.cyan("raft> "),
    hint: "press Ctrl-D or type exit to quit",
    complete: (text) => completeLine(text, { catalogue, findKeys }),
    onLine: (line) => {
      lines.push(line);
      void runLines();
    },
    onInterrupt: (typed) => {
      if (running === null) {
        if (endsWithInterrupt && typed === "") editor.close();
        return endsWithInterrupt && typed === "";
      }
      // What was typed ahead was meant to follow it.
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
  // Who ignores SIGHUP would try to read a terminal that was closed again and again.
  const release = host.onReaderGone(end);
  editor.prompt();
  await left;
  release();
  loop.close();
}

/** The one command that cliffy knows. */
const COMMAND = "run";

/** Runs command lines one after the other. */
export interface CommandLoop {
  /** Resolves when the words have been run. */
  run(words: readonly string[]): Promise<void>;
  /** Ends the loop. */
  close(): void;
}

/** A line that waits for its turn. */
interface Ticket {
  readonly words: readonly string[];
  readonly done: () => void;
}

type CliOptions = NonNullable<ConstructorParameters<typeof CLI>[0]>;

/**
 * Opens the loop.
 *
 * @param pipe What cliffy reads from and writes to.
 * @param execute Runs the words of a line; never rejects.
 */
export function openCommandLoop(
  pipe: LinePipe,
  execute: (words: readonly string[]) => Promise<void>,
): CommandLoop {
  const tickets = new Map<number, Ticket>();
  let lastTicket = 0;
  const streams = { input: pipe.readable, output: pipe.sink, quietBlank: true } as CliOptions;
  const loop = new CLI(streams).setDelimiter("").addCommand(COMMAND, {
    description: "Runs the words of a line",
    parameters: [{ label: "ticket", type: "number" }],
    action: async ({ ticket }) => {
      const line = tickets.get(ticket);
      if (line === undefined) return;
      tickets.delete(ticket);
      await execute(line.words);
      line.done();
    },
  });
  loop.show();
  return {
    run: (words) =>
      new Promise((resolve) => {
        lastTicket += 1;
        tickets.set(lastTicket, { words, done: resolve });
        pipe.write(`${COMMAND} ${lastTicket}`);
      }),
    close: () => {
      loop.hide();
      pipe.close();
    },
  };
}
