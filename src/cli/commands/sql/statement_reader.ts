/**
 * Splits input that arrives in chunks into SQL statements and dot commands, such as `.tables`.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { SQL_REQUEST_BYTES_MAX } from "../../../stores/sql/protocol/sql_limits.ts";
import { findStatement, Tokenizer } from "../../../stores/sql/text/tokenizer.ts";
import { type Chunks, decodeChunks } from "../../decode_chunks.ts";
import { CommandFailure, ExitCode } from "../../errors/exit_codes.ts";

export interface Statement {
  readonly text: string;
  /** The first word in upper case, or the name of a dot command with its dot. */
  readonly keyword: string;
  readonly line: number;
  /** Set if the statement comes from `.read`. */
  readonly file?: string;
  /** True if it is already known that no statement follows. */
  readonly isLast: boolean;
  /** True inside the transaction that script_transaction.ts adds, so it cannot commit. */
  readonly isNested?: boolean;
  /** True if the user did not write the statement. It has no position, and prints no result. */
  readonly isAdded?: boolean;
}

/** Returns the bytes of a file. It can record the result of `open`, or replay a recording. */
export type ReadThrough = (open: () => AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

export function addedStatement(text: string): Statement {
  return { text, keyword: text.split(" ", 1)[0]!, line: 0, isLast: false, isAdded: true };
}

export class StatementReader {
  #unparsedText = "";
  /** The end of an unfinished statement, from which the search for its semicolon continues. */
  #tail = "";
  #lineNumber = 1;
  #isInStatement = false;

  get isInStatement(): boolean {
    return this.#isInStatement;
  }

  /** Returns the statements that `chunk` completes. The last one of the input needs no semicolon. */
  push(chunk: string, { isEnd = false, lengthMax = SQL_REQUEST_BYTES_MAX } = {}): Statement[] {
    if (this.#unparsedText.length > lengthMax) {
      throw new CommandFailure(`line ${this.#lineNumber}: The statement is too long`, {
        exit: ExitCode.refused,
        fix: [
          "check for a missing quote or semicolon, or import a database file with raft sql import",
        ],
      });
    }
    this.#unparsedText += chunk;
    if (this.#isInStatement && !isEnd && !this.#findsSemicolon(chunk)) return [];
    if (isEnd) checkLastComment(this.#unparsedText);
    const statements: Statement[] = [];
    for (let span; (span = findStatement(this.#unparsedText, 0)) !== null;) {
      this.#consumeText(span.start);
      const line = this.#lineNumber;
      const dotCommand = /^\.[^\n]*\n?/.exec(this.#unparsedText)?.[0];
      const isComplete = isEnd || (dotCommand?.endsWith("\n") ?? span.hasSemicolon);
      this.#isInStatement = !isComplete && dotCommand === undefined;
      if (!isComplete) break;
      const text = this.#consumeText(dotCommand?.length ?? span.end - span.start);
      const word = /^\.?\w*/.exec(text)![0];
      const isLast = isEnd && findStatement(this.#unparsedText, 0) === null;
      statements.push({ text, keyword: dotCommand ? word : word.toUpperCase(), line, isLast });
    }
    this.#tail = this.#unparsedText;
    return statements;
  }

  /** Scans only new text, so that a long statement takes linear time. */
  #findsSemicolon(chunk: string): boolean {
    this.#tail += chunk;
    if (!chunk.includes(";")) return false;
    const tokens = new Tokenizer(this.#tail);
    let [last, start] = ["", 0];
    for (let token; (token = tokens.next()) !== ""; last = token, start = tokens.start) {
      if (token === ";") return true;
    }
    // The next chunk may continue the last token. The content of a string is not needed for that.
    const shortened = /^['"]/.test(last)
      ? last[0]!.repeat(1 + last.split(last[0]!).length % 2)
      : last;
    this.#tail = shortened + this.#tail.slice(start + last.length);
    return false;
  }

  #consumeText(length: number): string {
    const text = this.#unparsedText.slice(0, length);
    this.#unparsedText = this.#unparsedText.slice(length);
    for (let at = 0; (at = text.indexOf("\n", at) + 1) > 0;) this.#lineNumber += 1;
    return text;
  }
}

/** Only LF ends a comment, so with CR line endings a comment would hide the rest of the input. */
function checkLastComment(sql: string): void {
  let end = 0;
  for (let span; (span = findStatement(sql, end)) !== null;) end = span.end;
  if (!/--.*\r\s*\S/.test(sql.slice(Math.max(end, sql.trimEnd().lastIndexOf("\n"))))) return;
  throw new UsageError(
    "The rest of the input would be read as a comment, because the lines end with CR instead of LF",
    {
      fix: ["save the script with LF or CRLF line endings"],
    },
  );
}

function notTextError(reason: string, line: number, file: string | undefined): UsageError {
  const ofFile = file === undefined ? "" : ` of ${file}`;
  return new UsageError(`line ${line}${ofFile}: The input ${reason}`, {
    fix: ["save the script in UTF-8", "to load a database file: raft sql import FILE"],
  });
}

/** Yields the statements of each chunk without waiting for more input. `file` is for messages. */
export async function* readStatements(
  chunks: Chunks,
  { lengthMax = SQL_REQUEST_BYTES_MAX, file }: {
    readonly lengthMax?: number;
    readonly file?: string;
  } = {},
): AsyncGenerator<Statement[], void> {
  const reader = new StatementReader();
  const texts = decodeChunks(chunks, {
    refuse: (reason, line) => notTextError(reason, line, file),
  });
  for await (const text of texts) yield reader.push(text, { lengthMax });
  yield reader.push("", { isEnd: true, lengthMax });
}

export function isQuit({ keyword }: Statement): boolean {
  return keyword === ".quit" || keyword === ".exit";
}

export function isValidText({ text }: Statement): boolean {
  return text.isWellFormed() && !text.includes("\0");
}
