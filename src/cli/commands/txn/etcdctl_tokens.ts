/**
 * Splits the lines of a transaction into words with the quoting rules of `etcdctl txn`.
 *
 * Unlike in a shell, a quote is special only at the start of a word. An unquoted word ends at the
 * next white space and keeps its quotes and backslashes, so `{"a":1}` is stored unchanged. Double
 * quotes enclose a Go string literal. Single quotes enclose literal text.
 *
 * @module
 */
import { UsageError } from "../../../base/usage_error.ts";
import { escapeBytes } from "../../../base/text/escaped_text.ts";

/** `text` is unquoted, and `end` is the offset of the first character after the word. */
interface Word {
  readonly text: string;
  readonly end: number;
}

/** The parts of `TARGET("KEY") RELATION "OPERAND"`. */
export interface CompareWords {
  readonly target: string;
  readonly key: string;
  readonly relation: string;
  readonly operand: string;
  readonly isOperandQuoted: boolean;
}

/** etcdctl splits only at ASCII white space, so a no-break space is part of a word. */
const BLANK = /[ \t\f\r]|$/g;
const NOT_BLANK = /[^ \t\f\r]|$/g;
const QUOTE_OR_ESCAPE = /["\\]|$/g;

const QUOTE = /["'`]/;

const NUMERIC_ESCAPE = /^(?:[0-3][0-7]{2}|x[\da-fA-F]{2}|u[\da-fA-F]{4}|U[\da-fA-F]{8})/;
const ESCAPE_LENGTH_MAX = "U0010ffff".length;

const SIMPLE_ESCAPES: Readonly<Record<string, string>> = {
  "a": "\x07",
  "b": "\b",
  "f": "\f",
  "n": "\n",
  "r": "\r",
  "t": "\t",
  "v": "\v",
  "\\": "\\",
  '"': '"',
  // etcdctl rejects the following escapes, but files for earlier raft releases may contain them.
  "0": "\0",
  "'": "'",
  "$": "$",
  "`": "`",
};

/**
 * Splits a step, such as `put KEY VALUE`, into words. An unquoted `#` starts a comment only after a
 * complete step, because etcdctl treats `#fff` in `put color #fff` as the value.
 */
export function splitStep(
  line: string,
  isComplete: (words: readonly string[]) => boolean,
): string[] {
  const words: string[] = [];
  for (let at = nextMatchIndex(NOT_BLANK, line, 0); at < line.length;) {
    if (line[at] === "#" && isComplete(words)) break;
    const { text, end } = readWord(line, at);
    words.push(text);
    at = nextMatchIndex(NOT_BLANK, line, end);
  }
  return words;
}

/**
 * Splits an etcdctl comparison into its target, key, relation and operand. Ignores a trailing
 * comment. Returns null if the line is malformed.
 */
export function splitCompare(line: string): CompareWords | null {
  const [opening, target] = /^(\w+)\([ \t]*/.exec(line) ?? [];
  if (opening === undefined || target === undefined) return null;
  const key = readCompareKey(line, opening.length);
  if (line[key.end] !== ")") return null;
  const [between, relation] = /^\)[ \t]+(\S+)[ \t]+/.exec(line.slice(key.end)) ?? [];
  if (between === undefined || relation === undefined) return null;
  const operandStart = key.end + between.length;
  if (operandStart === line.length || line[operandStart] === "#") return null;
  const operand = readCompareWord(line, operandStart);
  const rest = line.slice(operand.end).trimStart();
  if (rest !== "" && !rest.startsWith("#")) return null;
  const isOperandQuoted = QUOTE.test(line.charAt(operandStart));
  return { target, key: key.text, relation, operand: operand.text, isOperandQuoted };
}

/** There is always a match, because each pattern also matches the end of the line. */
function nextMatchIndex(pattern: RegExp, line: string, start: number): number {
  pattern.lastIndex = start;
  return pattern.exec(line)!.index;
}

function readWord(line: string, start: number): Word {
  if (line[start] === '"') return readGoString(line, start);
  if (line[start] === "'") return readLiteral(line, start);
  const end = nextMatchIndex(BLANK, line, start);
  return { text: line.slice(start, end), end };
}

/** In a comparison, etcdctl also accepts Go raw strings in backquotes. */
function readCompareWord(line: string, start: number): Word {
  return line[start] === "`" ? readLiteral(line, start) : readWord(line, start);
}

function readCompareKey(line: string, start: number): Word {
  const word = readCompareWord(line, start);
  const isQuoted = QUOTE.test(line.charAt(start));
  return isQuoted ? word : { text: word.text.slice(0, -1), end: word.end - 1 };
}

function readLiteral(line: string, start: number): Word {
  const quote = line[start]!;
  const closing = line.indexOf(quote, start + 1);
  if (closing < 0) throw unclosedQuote(quote);
  return { text: line.slice(start + 1, closing), end: closing + 1 };
}

function readGoString(line: string, start: number): Word {
  let text = "";
  for (let at = start + 1;;) {
    const stop = nextMatchIndex(QUOTE_OR_ESCAPE, line, at);
    text += line.slice(at, stop);
    if (line[stop] === '"') return { text, end: stop + 1 };
    if (stop + 1 >= line.length) throw unclosedQuote('"');
    const escape = readEscape(line, stop + 1);
    text += escape.text;
    at = escape.end;
  }
}

/** Decodes the escape sequence whose backslash is just before `start`. */
function readEscape(line: string, start: number): Word {
  const [digits] = NUMERIC_ESCAPE.exec(line.slice(start, start + ESCAPE_LENGTH_MAX)) ?? [];
  const sequence = digits ?? String.fromCodePoint(line.codePointAt(start)!);
  const text = digits === undefined ? SIMPLE_ESCAPES[sequence] : decodeNumericEscape(digits);
  if (text !== undefined) return { text, end: start + sequence.length };
  throw new UsageError(`Invalid escape sequence \\${sequence} in double quotes`, {
    fix: ["write \\\\ for a backslash, or use single quotes"],
  });
}

/** Octal and `\x` escapes are single bytes. `\u` and `\U` escapes are Unicode characters. */
function decodeNumericEscape(sequence: string): string | undefined {
  const code = /^\d/.test(sequence) ? parseInt(sequence, 8) : parseInt(sequence.slice(1), 16);
  if (!/^u/i.test(sequence)) return escapeBytes(Uint8Array.of(code));
  const isSurrogate = code >= 0xd800 && code <= 0xdfff;
  return isSurrogate || code > 0x10ffff ? undefined : String.fromCodePoint(code);
}

function unclosedQuote(quote: string): UsageError {
  return new UsageError(`The closing ${quote} is missing`, {
    fix: ["a word that starts with a quote must end with the same quote on the same line"],
  });
}
