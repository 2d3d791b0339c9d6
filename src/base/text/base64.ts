/**
 * Strict base64 decoding.
 *
 * @module
 */

const NO_DIGIT = /[^\w+/-]|$/;

/**
 * Decodes standard or URL-safe base64, with or without padding. The runtime's decoder alone would
 * skip spaces, and its error has no position.
 *
 * @returns The bytes, or the index of the first invalid character if `text` is not base64.
 */
export function fromBase64(text: string): Uint8Array | number {
  const end = text.search(NO_DIGIT);
  const padding = text.slice(end);
  const hasValidPadding = padding === "" || (/^==?$/.test(padding) && text.length % 4 === 0);
  // A final group needs at least two characters.
  if (!hasValidPadding || end % 4 === 1) return end;
  return Uint8Array.fromBase64(text.replaceAll("-", "+").replaceAll("_", "/"));
}
