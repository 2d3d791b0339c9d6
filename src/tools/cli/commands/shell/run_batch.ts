/**
 * `raft shell` with piped input: one command a line, cut into words as a shell would.
 *
 * @module
 */
import { UsageError } from "../../../../core/config/usage_error.ts";
import type { CommandContext, LineOutcome } from "../../command.ts";
import { errorDocument, reportError } from "../../errors/error_report.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { readLines, standardInputOf } from "../../terminal.ts";

/** The words that end a shell. */
export function isExit(words: readonly string[]): boolean {
  return words.length === 1 && (words[0] === "exit" || words[0] === "quit");
}

/** The words of a line; people paste lines with the name of the program in front. */
export function wordsOf(line: string): string[] {
  const words = splitWords(line);
  return words[0] === "raft" ? words.slice(1) : words;
}

/** What a batch runs, and how. */
export interface BatchOptions {
  /** Whether it goes on behind an error. */
  readonly keepsGoing?: boolean;
  /** The lines; those of standard input unless given. */
  readonly lines?: Iterable<string> | AsyncIterable<string>;
}

/**
 * Runs one command a line; an empty line and a comment are none.
 *
 * @param context The command that has the lines.
 * @param options What to run.
 * @returns The exit code of the last error, or 0.
 */
export async function runBatch(context: CommandContext, options: BatchOptions): Promise<number> {
  const { host, isJson } = context;
  const { keepsGoing = false } = options;
  const lines = options.lines ??
    readLines(
      standardInputOf(host, ["pass one command per line on standard input: raft shell < FILE"]),
    );
  let exit: number = ExitCode.ok;
  let lineNumber = 0;
  for await (const line of lines) {
    lineNumber += 1;
    let outcome: LineOutcome;
    try {
      const words = wordsOf(line);
      if (words.length === 0) continue;
      if (isExit(words)) break;
      outcome = await context.runLine(words, { print: !isJson });
    } catch (error) {
      // The line cannot be cut into words.
      const report = reportError(error);
      if (!isJson) {
        [`error: ${report.message}`, ...report.fix].forEach((text) => context.talk(text));
      }
      outcome = { exit: report.exit, document: errorDocument(report) };
    }
    if (isJson) await context.emit({ ...outcome.document, exit: outcome.exit });
    if (outcome.exit === ExitCode.ok) continue;
    exit = outcome.exit;
    if (!isJson) {
      context.talk(
        `the error was on line ${lineNumber}${keepsGoing ? "" : "; later lines were not run"}`,
      );
    }
    if (!keepsGoing) break;
  }
  return exit;
}

/** What a backslash means inside double quotes. */
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r", "0": "\0" };

/** A line cut into words, or the reason why it cannot be. */
class WordSplitter {
  readonly words: string[] = [];
  readonly #line: string;
  #position = 0;
  #word: string | null = null;

  constructor(line: string) {
    this.#line = line;
  }

  split(): string[] {
    while (this.#position < this.#line.length) {
      const character = this.#line[this.#position]!;
      this.#position += 1;
      if (character === " " || character === "\t") this.#endWord();
      else if (character === "#" && this.#word === null) break;
      else if (character === "'") this.#append(this.#until("'", false));
      else if (character === '"') this.#append(this.#until('"', true));
      else if (character === "\\") this.#append(this.#next());
      else this.#append(character);
    }
    this.#endWord();
    return this.words;
  }

  #append(text: string): void {
    this.#word = (this.#word ?? "") + text;
  }

  #endWord(): void {
    if (this.#word !== null) this.words.push(this.#word);
    this.#word = null;
  }

  #next(): string {
    const character = this.#line[this.#position];
    if (character === undefined) {
      throw new UsageError("The line ends with a backslash", {
        fix: ["write \\\\ for a literal backslash"],
      });
    }
    this.#position += 1;
    return character;
  }

  /** The text up to the closing quote. */
  #until(quote: string, hasEscapes: boolean): string {
    let text = "";
    for (;;) {
      const character = this.#line[this.#position];
      if (character === undefined) {
        throw new UsageError(`The closing ${quote} is missing`, {
          fix: ["close the quote, or write \\' or \\\" for a literal quote"],
        });
      }
      this.#position += 1;
      if (character === quote) return text;
      if (hasEscapes && character === "\\") {
        const escaped = this.#next();
        text += ESCAPES[escaped] ?? escaped;
      } else text += character;
    }
  }
}

/**
 * Cuts a line of the shell into words: quotes hold words together, a backslash takes the next
 * character as it is (and `\n`, `\t`, `\r`, `\0` inside double quotes), `#` begins a comment.
 *
 * @param line What was typed.
 */
export function splitWords(line: string): string[] {
  return new WordSplitter(line).split();
}
