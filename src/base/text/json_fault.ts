/**
 * Finds the first syntax error in hand-written JSON, and reports its line and cause. The messages
 * of `JSON.parse` differ between JavaScript runtimes, and some of them have no position.
 *
 * @module
 */
import { type ParseOptions, printParseErrorCode, visit } from "jsonc-parser";
import { errorMessage } from "../errors.ts";
import { orElse } from "../or_else.ts";

const SHOWN_CHARS_MAX = 40;

/** An unquoted word. The parser splits one such as `3s`, but a message shows all of it. */
const WORD = /^[^\s{}[\],:"]+/;

/** The kind of token that is valid next. */
type ExpectedToken = "value" | "key" | "colon" | "comma" | "end";

interface JsonFault {
  readonly expected: ExpectedToken;
  /** The innermost open bracket. */
  readonly open: string | undefined;
  readonly code: ReturnType<typeof printParseErrorCode>;
  readonly offset: number;
  readonly length: number;
}

/** Returns the first error of the parser, or null if there is none. */
function findJsonFault(text: string, options: ParseOptions): JsonFault | null {
  const open: string[] = [];
  let expected: ExpectedToken = "value";
  let fault: JsonFault | null = null;
  const afterValue = (): void => void (expected = open.length === 0 ? "end" : "comma");
  const afterComma = (): void => void (expected = open.at(-1) === "{" ? "key" : "value");
  const begin = (offset: number): void => {
    open.push(text[offset]!);
    afterComma();
  };
  const end = (offset: number): void => {
    // The parser also reports the end of a bracket that the input never closes.
    if (offset === text.length) return;
    open.pop();
    afterValue();
  };
  const parse = (): void =>
    visit(text, {
      onObjectBegin: begin,
      onArrayBegin: begin,
      onObjectEnd: end,
      onArrayEnd: end,
      onObjectProperty: () => void (expected = "colon"),
      onSeparator: (mark) => mark === "," ? afterComma() : void (expected = "value"),
      onLiteralValue: (_, offset, length) => {
        if (text[offset] === '"' || !WORD.test(text.charAt(offset + length))) return afterValue();
        stop("InvalidSymbol", offset, length);
      },
      onError: (code, offset, length) => stop(printParseErrorCode(code), offset, length),
    }, options);
  const stop = (code: JsonFault["code"], offset: number, length: number): never => {
    fault = { code, offset, length, expected, open: open.at(-1) };
    throw new SyntaxError(code);
  };
  // The parser is recursive, so it also throws if the nesting is too deep.
  orElse(parse, undefined);
  return fault;
}

/** `previous` is the last character before the token, apart from white space. */
function explainUnexpectedToken(token: string, expected: ExpectedToken, previous: string): string {
  if (previous === "" && /^[\w}\]:,-]/.test(token)) {
    return `expected { at the start, found ${token}`;
  }
  if (/^(?:\/\/|\/\*|#)/.test(token)) return "JSON does not allow comments";
  if (token.startsWith("'")) return 'strings must use double quotes: "…"';
  if (token === '"') return "the string has no closing quote on its line";
  if ((token === "}" || token === "]") && (previous === "," || previous === ":")) {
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

/** Returns the token of a fault, or only the opening quote of an unterminated string. */
function shownToken(text: string, { code, offset, length }: JsonFault): string {
  if (code === "UnexpectedEndOfString" || code === "InvalidCharacter") return '"';
  const start = text.slice(offset, offset + SHOWN_CHARS_MAX + 1);
  const token = start[0] === '"' ? start.slice(0, length) : WORD.exec(start)?.[0] ?? start[0]!;
  return token.length > SHOWN_CHARS_MAX ? `${token.slice(0, SHOWN_CHARS_MAX)}…` : token;
}

/**
 * Describes why `text` is not valid JSON, with the line number. `error` is what the caller's parser
 * threw. Its message is the fallback.
 */
export function describeJsonFault(
  text: string,
  error: unknown,
  options: ParseOptions = { disallowComments: true },
): string {
  const fault = findJsonFault(text, options);
  const isBadEscape = fault?.code === "InvalidEscapeCharacter" || fault?.code === "InvalidUnicode";
  if (fault === null || isBadEscape) return errorMessage(error);
  const before = text.slice(0, fault.offset);
  if (fault.offset < text.length) {
    const previous = before.trimEnd().slice(-1);
    const reason = explainUnexpectedToken(shownToken(text, fault), fault.expected, previous);
    return `line ${before.split("\n").length}: ${reason}`;
  }
  const reason = fault.open === undefined
    ? "the input is empty"
    : `the input ends before ${fault.open} is closed`;
  return `line ${before.trimEnd().split("\n").length}: ${reason}`;
}
