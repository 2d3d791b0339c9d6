/**
 * Converts values to the cells of a table on the cluster's web page.
 *
 * @module
 */
import type { LiveCell } from "../../../wire/pages/live_data.ts";
import { shownValue } from "../keys/key_names.ts";

export const PAGE_ROWS = 100;
export const CELL_BYTES = 4096;

/**
 * Converts a value to a table cell. Null gives an empty cell. Text is escaped for display, and
 * truncated after `bytesMax` bytes.
 */
export function textCell(value: string | number | null, bytesMax = CELL_BYTES): LiveCell {
  if (typeof value === "number") return { type: "number", text: String(value) };
  return encodedTextCell(new TextEncoder().encode(value ?? ""), bytesMax);
}

/** Like `textCell`, for UTF-8 that may be invalid. */
export function encodedTextCell(value: Uint8Array, bytesMax: number): LiveCell {
  const { text, bytes, isTruncated, isEscaped } = shownValue(value, bytesMax);
  return { type: "text", text, ...(isTruncated && { bytes }), ...(isEscaped && { isEscaped }) };
}
