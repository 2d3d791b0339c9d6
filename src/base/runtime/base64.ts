/**
 * Base64 encoding and decoding.
 *
 * @module
 */

const ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const EQUALS_SIGN = 61;

/** Maps a character code to its 6-bit value, or to 255 if the character is invalid. */
const DIGITS: Uint8Array = new Uint8Array(128).fill(255);
for (let digit = 0; digit < 64; digit += 1) DIGITS[ALPHABET.charCodeAt(digit)] = digit;
// Also accept the URL-safe alphabet.
DIGITS["-".charCodeAt(0)] = 62;
DIGITS["_".charCodeAt(0)] = 63;

/** Encodes with padding. It uses the global `Buffer`, so that a command loads no further module. */
export function toBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
}

/**
 * Decodes standard or URL-safe base64, with or without padding. The runtime's decoder would skip
 * invalid characters.
 *
 * @returns The bytes, or the index of the first invalid character if `text` is not base64.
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
    // No mask is needed, because a Uint8Array drops the high bits.
    bytes[to] = held >> (6 - 2 * (at % 4));
    to += 1;
  }
  // A padded length must be a multiple of 4, and a final group needs at least two characters.
  return end % 4 === 1 || (end < text.length && text.length % 4 !== 0) ? end : bytes;
}
