/** Batch mode of `raft shell`, used if the input is piped. Each line is one command. */
import { UsageError } from "../../../base/usage_error.ts";
import type { CommandContext, LineOutcome } from "../../command.ts";
import { errorDocument, toErrorReport } from "../../errors/error_report.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";
import { readLines } from "../../read_lines.ts";
import { requireStandardInput } from "../../terminal.ts";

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

/** Returns null if the line has no command, and "exit" if it ends the batch. */
async function runLine(
  context: CommandContext,
  line: string,
): Promise<LineOutcome | "exit" | null> {
  try {
    const words = splitCommandLine(line);
    if (words.length === 0) return null;
    return isExit(words) ? "exit" : await context.runLine(words, { print: !context.isJson });
  } catch (error) {
    // The line could not be split, for example because of an unclosed quote.
    const report = toErrorReport(error);
    if (!context.isJson) [`error: ${report.message}`, ...report.fix].forEach(context.warn);
    return { exit: report.exit, document: errorDocument(report), mayHaveWritten: false };
  }
}

/**
 * Runs one command per line. Returns the exit code of the last command that failed, or 0. After a
 * write, it never returns a code that permits the caller to repeat the whole batch.
 */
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
  let mayHaveWritten = false;
  try {
    for await (const line of lines) {
      lineNumber += 1;
      const outcome = await runLine(context, line);
      if (outcome === null) continue;
      if (outcome === "exit") break;
      mayHaveWritten ||= outcome.mayHaveWritten;
      if (isJson) await context.emitJson({ ...outcome.document, exit: outcome.exit });
      if (outcome.exit === ExitCode.ok) continue;
      exit = outcome.exit;
      if (!isJson) {
        const skippedText = continuesOnError ? "" : "; later lines were not run";
        context.warn(`the error was on line ${lineNumber}${skippedText}`);
      }
      if (!continuesOnError) break;
    }
  } catch (error) {
    // Reading the input or printing a result has failed.
    if (!mayHaveWritten) throw error;
    const report = toErrorReport(error);
    const why = [...report.why, `the script ran up to line ${lineNumber}`];
    throw new CommandFailure(report.message, { ...report, why, applied: "unknown" });
  }
  if (exit === ExitCode.ok || !mayHaveWritten) return exit;
  if (!isJson) context.warn("the script may be partly applied: do not repeat lines that succeeded");
  const permitsRetry = exit === ExitCode.unreachable || exit === ExitCode.noQuorum;
  return permitsRetry ? ExitCode.unknownOutcome : exit;
}

export interface Word {
  /** Without the quotes. */
  text: string;
  isQuoted: boolean;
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
 * @throws {UsageError} If a quote is not closed, the line ends with a backslash, or a comment
 * hides further lines.
 */
export function readWords(line: string): Word[] {
  const words: Word[] = [];
  const characters = line[Symbol.iterator]();
  let word: Word | null = null;
  for (const character of characters) {
    if (character === "#" && word === null) {
      checkComment([...characters].join(""));
      break;
    }
    if (character === " " || character === "\t") {
      if (word !== null) words.push(word);
      word = null;
      continue;
    }
    word ??= { text: "", isQuoted: false };
    if (character === "'" || character === '"') {
      word.text += readQuoted(characters, character);
      word.isQuoted = true;
    } else word.text += character === "\\" ? readEscaped(characters) : character;
  }
  return word === null ? words : [...words, word];
}

/** Like {@linkcode readWords}, but returns only the texts. */
export function splitWords(line: string): string[] {
  return readWords(line).map(({ text }) => text);
}

/** Throws if a comment hides further lines, which would otherwise be skipped silently. */
export function checkComment(comment: string): void {
  if (!comment.trimEnd().includes("\r")) return;
  throw new UsageError(
    "The rest of the input would be read as a comment, because the lines end with CR instead of LF",
    { fix: ["save the script with LF or CRLF line endings"] },
  );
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
