/**
 * Reads information from a JSON text that `JSON.parse` discards: duplicate keys, and the exact
 * digits of numbers.
 *
 * @module
 */
import { createScanner } from "jsonc-parser";

const LINE_END = 10;
const SPACE = 32;
const NUMBER = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;

export interface JsonToken {
  readonly text: string;
  /** Starts at 1. */
  readonly line: number;
}

export interface DuplicateKey {
  readonly key: string;
  readonly previousLine: number;
  readonly line: number;
}

/** Unlike the library's parser, its scanner is not recursive, so it handles any nesting. */
function* tokenizeJson(json: string): Generator<JsonToken, void> {
  const scanner = createScanner(json);
  let line = 1;
  for (let at = 0; at < json.length;) {
    const code = json.charCodeAt(at);
    // White space skips the scanner, which is too slow for megabytes of it.
    if (code <= SPACE) {
      if (code === LINE_END) line += 1;
      at += 1;
      continue;
    }
    scanner.setPosition(at);
    scanner.scan();
    yield { text: json.slice(at, scanner.getPosition()), line };
    at = scanner.getPosition();
  }
}

/** Returns the duplicate keys of a valid JSON text, at any depth. */
export function findDuplicateKeys(json: string): DuplicateKey[] {
  const duplicates: DuplicateKey[] = [];
  // Each open object has a map from its keys to their line numbers.
  const open: Map<string, number>[] = [];
  let previous: JsonToken | undefined;
  for (const token of tokenizeJson(json)) {
    if (token.text === "{") open.push(new Map());
    else if (token.text === "}") open.pop();
    else if (token.text === ":") {
      const { text, line } = previous!;
      const key: string = JSON.parse(text);
      const lines = open.at(-1)!;
      const previousLine = lines.get(key);
      if (previousLine !== undefined) duplicates.push({ key, previousLine, line });
      lines.set(key, line);
    }
    previous = token;
  }
  return duplicates;
}

/**
 * Returns the source text, without white space, of the value at `path` in a valid JSON object. As
 * in `JSON.parse`, the last duplicate wins. Case is ignored, because Consul's API capitalizes keys.
 */
export function jsonSourceAt(json: string, path: readonly string[]): string | undefined {
  const [key, ...nested] = path;
  if (key === undefined) return json;
  let depth = 0;
  let previous = "";
  let isInValue = false;
  let source: string | undefined;
  for (const { text } of tokenizeJson(json)) {
    if (text === "}" || text === "]") depth -= 1;
    if (depth === 0 || (depth === 1 && text === ",")) isInValue = false;
    if (isInValue) source += text;
    if (depth === 1 && text === ":" && JSON.parse(previous).toLowerCase() === key.toLowerCase()) {
      isInValue = true;
      source = "";
    }
    if (text === "{" || text === "[") depth += 1;
    previous = text;
  }
  return source === undefined ? undefined : jsonSourceAt(source, nested);
}

/** Like {@linkcode findRoundedNumber}, but only for integers without an exponent. */
export function findRoundedInteger(json: string): JsonToken | undefined {
  // Fast path: every integer of up to 15 digits is exact.
  return /\d{16}/.test(json) ? findRoundedNumber(json, /^-?\d+(?:\.0+)?$/) : undefined;
}

/**
 * Returns the first number that would lose digits as a 64-bit float. The text does not have to be
 * valid JSON.
 */
export function findRoundedNumber(json: string, form: RegExp = NUMBER): JsonToken | undefined {
  for (const token of tokenizeJson(json)) {
    if (!form.test(token.text)) continue;
    const parsed = String(Number(token.text));
    if (significantDigits(parsed) !== significantDigits(token.text)) return token;
  }
  return undefined;
}

function significantDigits(number: string): string {
  const digits = number.replace(/e.*/i, "").replace(/\D/g, "");
  return /[1-9](?:\d*[1-9])?/.exec(digits)?.[0] ?? "";
}
