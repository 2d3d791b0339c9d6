/** Batch mode of `raft shell`, used if the input is piped. Each line is one command. */
import { UsageError } from "../../../../core/config/usage_error.ts";
import type { CommandContext, LineOutcome } from "../../command.ts";
import { errorDocument, toErrorReport } from "../../errors/error_report.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import { readLines, requireStandardInput } from "../../terminal.ts";

export function isExit(words: readonly string[]): boolean {
  return words.length === 1 && (words[0] === "exit" || words[0] === "quit");
}

/**
 * Splits a line into arguments. Drops a leading `raft`, because users often paste complete
 * commands.
 */
export function splitCommandLine(line: string): string[] {
  const words = splitWords(line);
  return words[0] === "raft" ? words.slice(1) : words;
}

export interface BatchOptions {
  readonly continuesOnError?: boolean;
  /** Default: the lines of standard input. */
  readonly lines?: Iterable<string> | AsyncIterable<string>;
}

/** Runs one command per line. Returns the exit code of the last command that failed, or 0. */
export async function runBatch(context: CommandContext, options: BatchOptions): Promise<number> {
  const { host, isJson } = context;
  const { continuesOnError = false } = options;
  const lines = options.lines ??
    readLines(
      requireStandardInput(host, [
        "pass one command per line on standard input: raft shell < FILE",
      ]),
    );
  let exit: number = ExitCode.ok;
  let lineNumber = 0;
  for await (const line of lines) {
    lineNumber += 1;
    let outcome: LineOutcome;
    try {
      const words = splitCommandLine(line);
      if (words.length === 0) continue;
      if (isExit(words)) break;
      outcome = await context.runLine(words, { print: !isJson });
    } catch (error) {
      // The line could not be split, for example because of an unclosed quote.
      const report = toErrorReport(error);
      if (!isJson) {
        [`error: ${report.message}`, ...report.fix].forEach(context.warn);
      }
      outcome = { exit: report.exit, document: errorDocument(report) };
    }
    if (isJson) await context.emitJson({ ...outcome.document, exit: outcome.exit });
    if (outcome.exit === ExitCode.ok) continue;
    exit = outcome.exit;
    if (!isJson) {
      const skippedText = continuesOnError ? "" : "; later lines were not run";
      context.warn(`the error was on line ${lineNumber}${skippedText}`);
    }
    if (!continuesOnError) break;
  }
  return exit;
}

/** Escape sequences inside double quotes. */
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r", "0": "\0" };

/**
 * Splits a line into arguments at spaces and tabs, much like a POSIX shell:
 *
 * - Single or double quotes group text into one argument.
 * - A backslash escapes the next character, except inside single quotes.
 * - Inside double quotes, `\n`, `\t`, `\r` and `\0` stand for control characters.
 * - `#` at the start of an argument begins a comment.
 *
 * @throws {UsageError} If a quote is not closed, or the line ends with a backslash.
 */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  const characters = line[Symbol.iterator]();
  let word: string | null = null;
  for (const character of characters) {
    if (character === "#" && word === null) break;
    if (character === " " || character === "\t") {
      if (word !== null) words.push(word);
      word = null;
      continue;
    }
    word ??= "";
    if (character === "'" || character === '"') word += readQuoted(characters, character);
    else word += character === "\\" ? readEscaped(characters) : character;
  }
  return word === null ? words : [...words, word];
}

function readEscaped(characters: Iterator<string>): string {
  const { done, value } = characters.next();
  if (!done) return value;
  throw new UsageError("The line ends with a backslash", {
    fix: ["write \\\\ for a literal backslash"],
  });
}

function readQuoted(characters: IterableIterator<string>, quote: string): string {
  let text = "";
  for (const character of characters) {
    if (character === quote) return text;
    if (quote === '"' && character === "\\") {
      const escaped = readEscaped(characters);
      text += ESCAPES[escaped] ?? escaped;
    } else text += character;
  }
  throw new UsageError(`The closing ${quote} is missing`, {
    fix: ["close the quote, or write \\' or \\\" for a literal quote"],
  });
}
