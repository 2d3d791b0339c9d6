/**
 * The types of string_width.cjs.
 *
 * @module
 */

/** Returns the columns that `text` takes in a terminal. */
export function stringWidth(text: string): number;
