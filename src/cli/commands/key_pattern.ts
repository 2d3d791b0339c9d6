/**
 * Glob patterns for `raft ls --match`. A pattern matches a whole key, and `*` also matches `/`.
 *
 * @module
 */
import { escapeBytes } from "../../base/text/escaped_text.ts";
import { UsageError } from "../../base/usage_error.ts";
import { printable, toBytes } from "../bytes_text.ts";

/** A string is one literal character, and a function tests one character. */
type PatternToken = string | ((character: string) => boolean) | typeof STAR;

const STAR = Symbol("*");

/** An escaped character, a character set, or any other character. */
const TOKEN = /\\.|\[[!^]?(?:\\.|[^\\\]])+\]|./gsu;
const SET_MEMBER = /\\?(.)(?:-\\?(.))?/gsu;

export class KeyPattern {
  /** The bytes with which every matching key starts. */
  readonly prefix: Uint8Array;
  readonly #tokens: readonly PatternToken[];

  /** @throws {UsageError} If the pattern is malformed. */
  constructor(pattern: string) {
    if (pattern === "") throw invalidPattern(pattern, "it is empty");
    this.#tokens = Array.from(pattern.matchAll(TOKEN), ([text]) => parseToken(text, pattern));
    const end = this.#tokens.findIndex((token) => typeof token !== "string");
    this.prefix = toBytes(this.#tokens.slice(0, end < 0 ? undefined : end).join(""));
  }

  /** Backtracks only to the last `*`. A regular expression could take exponential time. */
  matches(key: Uint8Array): boolean {
    const tokens = this.#tokens;
    const characters = [...escapeBytes(key)];
    let next = 0;
    let star = -1;
    let starEnd = 0;
    for (let at = 0; at < characters.length;) {
      const token = tokens[next];
      if (token === STAR) {
        star = next++;
        starEnd = at;
      } else if (typeof token === "function" ? token(characters[at]!) : token === characters[at]) {
        next += 1;
        at += 1;
      } else if (star < 0) return false;
      else {
        next = star + 1;
        at = ++starEnd;
      }
    }
    return tokens.slice(next).every((token) => token === STAR);
  }
}

function parseToken(text: string, pattern: string): PatternToken {
  if (text === "*") return STAR;
  if (text === "?") return () => true;
  if (text === "[") throw invalidPattern(pattern, "a [ has no characters or no closing ]");
  if (text === "\\") throw invalidPattern(pattern, "it ends with a backslash");
  if (text.startsWith("[")) return parseCharacterClass(text.slice(1, -1), pattern);
  return text.replace(/^\\/, "");
}

function parseCharacterClass(text: string, pattern: string): PatternToken {
  const isNegated = /^[!^]./s.test(text);
  const members = text.slice(Number(isNegated)).matchAll(SET_MEMBER);
  const ranges = Array.from(members, ([, first = "", last = first]) => {
    const range = { min: first.codePointAt(0)!, max: last.codePointAt(0)! };
    if (range.min > range.max) throw invalidPattern(pattern, "a range ends before its start");
    return range;
  });
  return (character) => {
    const code = character.codePointAt(0)!;
    return ranges.some(({ min, max }) => min <= code && code <= max) !== isNegated;
  };
}

function invalidPattern(pattern: string, why: string): UsageError {
  return new UsageError(`Cannot use the pattern "${printable(toBytes(pattern))}": ${why}`, {
    fix: [
      "use * for any text, ? for one character, and [a-z] or [!a-z] for one character of a set",
      "to match one of * ? [ \\ itself, put a backslash before it",
    ],
  });
}
