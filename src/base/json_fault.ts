/**
 * Finds the first syntax error in hand-written JSON, and reports its line and cause. The messages
 * of `JSON.parse` differ between JavaScript runtimes, and some of them have no position.
 *
 * @module
 */
import { errorMessage } from "./errors.ts";

/** Matches any token except a string. */
const TOKEN = /[{}[\],:]|[^\s{}[\],:"]+/y;

const STRING_STOP = /["\\\n\r\t]/g;

const SHOWN_CHARS_MAX = 40;

const SPACE = /[ \t\r\n]*/y;

const WORD = /^(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$/;

/** The kind of token that is valid next. */
type ExpectedToken = "value" | "first value" | "key" | "first key" | "colon" | "comma" | "end";

interface JsonFault {
  /** Starts at 1. */
  readonly line: number;
  readonly reason: string;
}

/**
 * Returns the token at `position`, or only the opening quote of an unterminated string. Strings are
 * scanned in a loop, because one match of several megabytes would exceed the runtime's limit.
 */
export function tokenAt(text: string, position: number): string {
  if (text[position] !== '"') {
    TOKEN.lastIndex = position;
    return TOKEN.exec(text)?.[0] ?? text[position]!;
  }
  for (let at = position + 1;;) {
    STRING_STOP.lastIndex = at;
    // Unlike `exec`, `test` allocates nothing for each escape sequence.
    const stop = STRING_STOP.test(text) ? text[STRING_STOP.lastIndex - 1] : undefined;
    if (stop === '"') return text.slice(position, STRING_STOP.lastIndex);
    if (stop !== "\\") return '"';
    at = STRING_STOP.lastIndex + 1;
  }
}

function explainUnexpectedToken(token: string, expected: ExpectedToken, previous: string): string {
  if (/^(?:\/\/|\/\*|#)/.test(token)) return "JSON does not allow comments";
  if (token.startsWith("'")) return 'strings must use double quotes: "…"';
  if (token === '"') return "the string has no closing quote on its line";
  if ((token === "}" || token === "]") && (expected === "key" || expected === "value")) {
    return previous === ","
      ? `trailing comma before ${token}: remove it`
      : `a value is missing before ${token}`;
  }
  if (token === "," && /key|value/.test(expected)) {
    return "a key or value is missing before the comma";
  }
  if (expected === "comma" && (token === "}" || token === "]")) {
    return `${token} does not match the last opening bracket`;
  }
  if (expected === "comma") return `a comma is missing before ${token}`;
  if (expected === "colon") return `a colon is missing before ${token}`;
  if (expected === "end") return `unexpected ${token} after the end of the JSON value`;
  return `${token} must be in double quotes`;
}

/**
 * Returns the next parser state, or null if `token` is invalid. Updates the bracket stack `open`.
 */
function nextParserState(
  token: string,
  expected: ExpectedToken,
  open: string[],
): ExpectedToken | null {
  const after = (): ExpectedToken => open.length === 0 ? "end" : "comma";
  const isText = token.startsWith('"') && token.length > 1;
  const wantsValue = expected === "value" || expected === "first value";
  if (token === "}" || token === "]") {
    const isEmpty = expected === (token === "}" ? "first key" : "first value");
    if (!isEmpty && expected !== "comma") return null;
    return open.pop() === (token === "}" ? "{" : "[") ? after() : null;
  }
  if (token === ",") {
    return expected !== "comma" ? null : open.at(-1) === "{" ? "key" : "value";
  }
  if (token === ":") return expected === "colon" ? "value" : null;
  if (expected === "key" || expected === "first key") return isText ? "colon" : null;
  if (!wantsValue) return null;
  if (token === "{" || token === "[") {
    open.push(token);
    return token === "{" ? "first key" : "first value";
  }
  return isText || WORD.test(token) ? after() : null;
}

function findJsonFault(text: string): JsonFault | null {
  const open: string[] = [];
  let expected: ExpectedToken = "value";
  let position = 0;
  let previous = "";
  const lineAt = (end: number): number => text.slice(0, end).split("\n").length;
  for (;;) {
    SPACE.lastIndex = position;
    position += SPACE.exec(text)![0].length;
    if (position === text.length) break;
    const token = tokenAt(text, position);
    const next = nextParserState(token, expected, open);
    if (next === null) {
      const isLong = token.length > SHOWN_CHARS_MAX;
      const shown = isLong ? `${token.slice(0, SHOWN_CHARS_MAX)}…` : token;
      const isBare = previous === "" && /^[\w}\]:,-]/.test(token);
      const reason = isBare
        ? `expected { at the start, found ${shown}`
        : explainUnexpectedToken(shown, expected, previous);
      return { line: lineAt(position), reason };
    }
    expected = next;
    previous = token;
    position += token.length;
  }
  if (expected === "end") return null;
  const isEmpty = text.trim() === "";
  const reason = isEmpty ? "the input is empty" : `the input ends before ${open.at(-1)} is closed`;
  return { line: lineAt(text.trimEnd().length), reason };
}

/**
 * Describes why `text` is not valid JSON, with the line number. `error` is what `JSON.parse` threw.
 * Its message is the fallback.
 */
export function describeJsonFault(text: string, error: unknown): string {
  const fault = findJsonFault(text);
  if (fault !== null) return `line ${fault.line}: ${fault.reason}`;
  return errorMessage(error);
}
