/**
 * Bytes as text and back without loss, also where they are not UTF-8: the arguments of a program
 * are any bytes, and JavaScript gets them as text.
 *
 * A byte that belongs to no character becomes a lone surrogate from U+DC80 to U+DCFF, which no
 * valid text has. Python calls the same "surrogateescape".
 *
 * @module
 */
import { joinBytes } from "../bytes.ts";

const ESCAPE = 0xdc00;
const escaped = /([\u{dc80}-\u{dcff}])/u;

/** What a runtime leaves in the place of bytes that it could not read. */
export const REPLACEMENT = "\ufffd";

/** Stands for bytes that are lost: no text and no escaped byte. */
export const LOST_BYTES = "\ud800";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** The text that the bytes are, or null where they are not UTF-8. */
export function toText(bytes: Uint8Array): string | null {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** How many bytes the character has that begins with `byte`, if one does. */
function characterBytes(byte: number): number {
  return byte < 0x80 ? 1 : byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4;
}

/** The text that the bytes are, with an escape for each byte that is none. */
export function escapeBytes(bytes: Uint8Array): string {
  const text = toText(bytes);
  if (text !== null) return text;
  const characters: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = characterBytes(bytes[at]!);
    const character = length === 1
      ? String.fromCharCode(bytes[at]!)
      : toText(bytes.subarray(at, at + length));
    characters.push(character ?? String.fromCharCode(ESCAPE + bytes[at]!));
    at += character === null ? 1 : length;
  }
  return characters.join("");
}

/** The bytes that {@linkcode escapeBytes} was given; of any other text its UTF-8. */
export function unescapeBytes(text: string): Uint8Array {
  if (text.isWellFormed()) return encoder.encode(text);
  const pieces = text.split(escaped).map((piece, position) =>
    position % 2 === 0 ? encoder.encode(piece) : Uint8Array.of(piece.charCodeAt(0) - ESCAPE)
  );
  return joinBytes(pieces);
}

/** Whether text holds what is neither a character nor an escaped byte. */
export function hasLostBytes(text: string): boolean {
  return !text.isWellFormed() &&
    !text.split(escaped).every((piece, position) => position % 2 === 1 || piece.isWellFormed());
}
