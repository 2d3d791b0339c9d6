/**
 * Bytes as base64 and back.
 *
 * @module
 */

const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const EQUALS_SIGN = 61;

const decoder = new TextDecoder();

/** The characters for each value of 6 bits. */
const CHARACTERS: Uint8Array = new TextEncoder().encode(ALPHABET);

/** What a character stands for, by its code; 255 for none. */
const DIGITS: Uint8Array = new Uint8Array(128).fill(255);
for (let digit = 0; digit < 64; digit += 1) DIGITS[ALPHABET.charCodeAt(digit)] = digit;
// The alphabet for addresses and file names has these two instead.
DIGITS["-".charCodeAt(0)] = 62;
DIGITS["_".charCodeAt(0)] = 63;

/** Base64, with padding, in a fifth of the time of `btoa`, which needs a text of the bytes. */
export function toBase64(bytes: Uint8Array): string {
  const text = new Uint8Array(4 * Math.ceil(bytes.length / 3)).fill(EQUALS_SIGN);
  let to = 0;
  for (let at = 0; at < bytes.length; at += 3) {
    const held = bytes[at]! << 16 | (bytes[at + 1] ?? 0) << 8 | (bytes[at + 2] ?? 0);
    text[to] = CHARACTERS[held >>> 18]!;
    text[to + 1] = CHARACTERS[held >>> 12 & 63]!;
    if (at + 1 < bytes.length) text[to + 2] = CHARACTERS[held >>> 6 & 63]!;
    if (at + 2 < bytes.length) text[to + 3] = CHARACTERS[held & 63]!;
    to += 4;
  }
  return decoder.decode(text);
}

/**
 * The bytes of base64 in either alphabet, with or without padding.
 *
 * @returns Where it is none, the place of the first character that is wrong.
 */
export function fromBase64(text: string): Uint8Array | number {
  let end = text.length;
  while (end > 0 && end > text.length - 2 && text.charCodeAt(end - 1) === EQUALS_SIGN) end -= 1;
  const bytes = new Uint8Array(Math.floor(end * 3 / 4));
  let held = 0;
  let to = 0;
  for (let at = 0; at < end; at += 1) {
    const digit = DIGITS[text.charCodeAt(at)] ?? 255;
    if (digit === 255) return at;
    held = held << 6 | digit;
    if (at % 4 === 0) continue;
    // Of the last 6, 4 or 2 bits that are left over nothing is looked at again.
    bytes[to] = held >> (6 - 2 * (at % 4));
    to += 1;
  }
  // A padded text comes in fours, and one character alone is not yet a byte.
  return end % 4 === 1 || (end < text.length && text.length % 4 !== 0) ? end : bytes;
}
