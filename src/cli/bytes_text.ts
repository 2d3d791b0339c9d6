/**
 * Converts between bytes and text for CLI arguments, output and error messages.
 *
 * @module
 */
import { formatSize } from "../base/text/units.ts";
import { UsageError } from "../base/usage_error.ts";
import { TooLargeError } from "../base/errors.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../base/limits.ts";
import { escapeBytes, toText, unescapeBytes } from "../base/text/escaped_text.ts";
import { fromBase64 as decodeBase64 } from "../base/text/base64.ts";
import { singleQuote } from "../base/text/shell_quote.ts";

const SHOWN_MAX = 60;

/** Returns the original bytes of a command-line argument, even if they are not valid UTF-8. */
export function toBytes(text: string): Uint8Array {
  return unescapeBytes(text);
}

export function startsWithBytes(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, position) => bytes[position] === byte);
}

/** Throws a {@linkcode UsageError} if the text is not valid base64. */
export function fromBase64(text: string): Uint8Array {
  // Some tools wrap base64 into lines.
  const bytes = decodeBase64(text.replace(/\s+/g, ""));
  if (typeof bytes !== "number") return bytes;
  throw new UsageError(`Cannot read "${text.slice(0, SHOWN_MAX)}" as base64`);
}

/** Returns the JSON output fields for a value. */
export function valueFields(
  bytes: Uint8Array,
): { readonly value: string; readonly encoding?: "base64" } {
  const text = toText(bytes);
  return text === null ? { value: bytes.toBase64(), encoding: "base64" } : { value: text };
}

/** Returns the JSON output fields for a key. */
export function keyFields(
  bytes: Uint8Array,
): { readonly key: string; readonly keyEncoding?: "base64" } {
  const text = toText(bytes);
  return text === null ? { key: bytes.toBase64(), keyEncoding: "base64" } : { key: text };
}

/** Like `keyFields`, but uses the field name `name` (such as `prefix`) instead of `key`. */
export function keyFieldsAs(name: string, bytes: Uint8Array): Readonly<Record<string, string>> {
  const { key, ...encoding } = keyFields(bytes);
  return { [name]: key, ...encoding };
}

/** Escapes control characters, so that they cannot affect the terminal. */
export function printable(bytes: Uint8Array): string {
  const text = toText(bytes);
  if (text === null) return `base64:${bytes.toBase64()}`;
  // deno-lint-ignore no-control-regex
  return text.replace(/[\x00-\x1f\x7f-\x9f]/g, (character) => {
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  });
}

/** Like `printable`, but keeps line breaks and tabs. Use it for text that can quote stored data. */
export function printableLines(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (control) => printable(toBytes(control)));
}

/** Like `printableLines`, but keeps the sequences that set colours. */
export function printableStyled(text: string): string {
  // deno-lint-ignore no-control-regex
  const colourOrControl = /(\x1b\[[\d;]*m)|\p{Cc}/gu;
  return text.replace(colourOrControl, (control, colour) => colour ?? printableLines(control));
}

/** Like `printableLines`, and also escapes each byte that is not valid UTF-8. */
export function printableValue(bytes: Uint8Array): string {
  return printableLines(escapeBytes(bytes))
    .replace(/\p{Cs}/gu, (escaped) => `\\x${toBytes(escaped)[0]!.toString(16)}`);
}

/** Quotes bytes as a single shell argument that the user can copy and paste. */
export function shellWord(bytes: Uint8Array): string {
  const text = toText(bytes);
  if (text !== null && /^[\w%+=:,./@][\w%+=:,./@-]*$/.test(text)) return text;
  if (text !== null && printable(bytes) === text) return singleQuote(text);
  const characters = Array.from(
    bytes,
    (byte) =>
      byte >= 0x20 && byte < 0x7f && byte !== 0x27 && byte !== 0x5c
        ? String.fromCharCode(byte)
        : `\\x${byte.toString(16).padStart(2, "0")}`,
  );
  return `$'${characters.join("")}'`;
}

/** Quotes a path as a single shell argument that cannot be mistaken for a flag. */
export function shellPath(path: string): string {
  return shellWord(toBytes(path.startsWith("-") ? `./${path}` : path));
}

/**
 * Converts an argument to the bytes of a key. Throws if the key is empty or too long, because every
 * node would reject it.
 */
export function keyBytes(text: string): Uint8Array {
  if (text === "") {
    throw new UsageError("Cannot use an empty key", {
      fix: ["a key must have at least one byte; in a script, check for an empty variable"],
    });
  }
  return checkSize("key", toBytes(text), KEY_BYTES_MAX);
}

/** Returns the value, and throws if it is too large for the store. */
export function checkValue(value: Uint8Array): Uint8Array {
  return checkSize("value", value, VALUE_BYTES_MAX);
}

function checkSize(what: string, bytes: Uint8Array, max: number): Uint8Array {
  if (bytes.length <= max) return bytes;
  throw new TooLargeError(
    `Cannot use the ${what}: it has ${bytes.length} bytes, but the maximum is ${max} ` +
      `(${formatSize(max)})`,
  );
}
