/**
 * Lossless conversion between strings and bytes that may be invalid UTF-8, such as command-line
 * arguments. Each invalid byte is mapped to a lone surrogate from U+DC80 to U+DCFF, as in Python's
 * "surrogateescape".
 *
 * @module
 */
import { joinBytes } from "../bytes.ts";
import { orElse } from "../or_else.ts";

const ESCAPE = 0xdc00;
const escaped = /([\u{dc80}-\u{dcff}])/u;

/** The character that runtimes substitute for invalid UTF-8. */
export const REPLACEMENT = "\ufffd";

/** Marks invalid bytes whose original value could not be recovered. */
export const LOST_BYTES = "\ud800";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Decodes UTF-8. Returns null if the bytes are invalid. */
export function toText(bytes: Uint8Array): string | null {
  return orElse(() => decoder.decode(bytes), null);
}

/** Returns the length of the UTF-8 sequence that starts with the lead byte `byte`. */
function utf8SequenceLength(byte: number): number {
  return byte < 0x80 ? 1 : byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4;
}

/**
 * Decodes UTF-8 without loss: each invalid byte becomes a lone surrogate, from U+DC80 to U+DCFF.
 */
export function escapeBytes(bytes: Uint8Array): string {
  const text = toText(bytes);
  if (text !== null) return text;
  const characters: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = utf8SequenceLength(bytes[at]!);
    const character = length === 1
      ? String.fromCharCode(bytes[at]!)
      : toText(bytes.subarray(at, at + length));
    characters.push(character ?? String.fromCharCode(ESCAPE + bytes[at]!));
    at += character === null ? 1 : length;
  }
  return characters.join("");
}

/** Reverses `escapeBytes`: encodes text as UTF-8, and turns each escape back into its byte. */
export function unescapeBytes(text: string): Uint8Array {
  if (text.isWellFormed()) return encoder.encode(text);
  const chunks = text.split(escaped).map((chunk, position) =>
    position % 2 === 0 ? encoder.encode(chunk) : Uint8Array.of(chunk.charCodeAt(0) - ESCAPE)
  );
  return joinBytes(chunks);
}

/**
 * True if `text` has a lone surrogate that is not an escaped byte, so its bytes cannot be restored.
 */
export function hasLostBytes(text: string): boolean {
  return !text.isWellFormed() &&
    !text.split(escaped).every((chunk, position) => position % 2 === 1 || chunk.isWellFormed());
}
