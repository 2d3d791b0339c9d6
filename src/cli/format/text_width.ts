/**
 * Measures and pads text by the columns that it takes in a terminal.
 *
 * @module
 */
import { stringWidth } from "./string_width.cjs";

/**
 * Matches text in which each character takes one column: Latin, Greek, Cyrillic and common
 * punctuation, without combining marks. Such text does not need the library, which is far slower.
 */
const NARROW_TEXT = /^[ -~\xa0-\xac\xae-\u02ff\u0370-\u0482\u048a-\u052f\u2010-\u2027]*$/;

// deno-lint-ignore no-control-regex
const COLOR_CODES = /\x1b\[\d+m/g;

/** Returns the width of one line of text. Colour codes have no width. */
export function displayWidth(text: string): number {
  if (NARROW_TEXT.test(text)) return text.length;
  const visible = text.replace(COLOR_CODES, "");
  if (NARROW_TEXT.test(visible)) return visible.length;
  return stringWidth(visible);
}

/** Returns the width of the widest text, or 0 if there is none. */
export function widestOf(texts: readonly string[]): number {
  return texts.reduce((widest, text) => Math.max(widest, displayWidth(text)), 0);
}

/** Returns the spaces that fill `text` up to `width` columns. */
export function paddingFor(text: string, width: number): string {
  return " ".repeat(Math.max(0, width - displayWidth(text)));
}

export function padToWidth(text: string, width: number): string {
  return text + paddingFor(text, width);
}
