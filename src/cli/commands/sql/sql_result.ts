/**
 * The form of SQL values in JSON, text and CSV.
 *
 * @module
 */
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { toBytes } from "../../bytes_text.ts";
import type { Json } from "../../format/json.ts";

/**
 * Converts a SQL value to JSON. A number that a JSON parser would round or reject becomes a string.
 */
export function cellToJson(cell: SqlValue): Json {
  if (cell === null || typeof cell === "string") return cell;
  if (typeof cell === "object") return { value: cell.toBase64(), encoding: "base64" };
  const isExact = typeof cell === "bigint" ? Number.isSafeInteger : Number.isFinite;
  return isExact(Number(cell)) ? Number(cell) : String(cell);
}

const HEX_DIGITS = toBytes("0123456789abcdef");
const decoder = new TextDecoder();

/** Formats a SQL value as text. NULL is empty, and a blob is `x'…'`. */
export function cellToText(cell: SqlValue): string {
  if (typeof cell === "number") return String(cell).replace(/^-?\d+$/, "$&.0");
  if (cell === null || typeof cell !== "object") return String(cell ?? "");
  const hex = new Uint8Array(2 * cell.length);
  for (let at = 0; at < cell.length; at += 1) {
    hex[2 * at] = HEX_DIGITS[cell[at]! >> 4]!;
    hex[2 * at + 1] = HEX_DIGITS[cell[at]! & 15]!;
  }
  return `x'${decoder.decode(hex)}'`;
}

/** Some spreadsheets skip leading spaces, or accept the full-width forms of these signs. */
const FORMULA = /^[\t\r]|^[\s\0]*[=+\-@＝＋－＠]/;
const SIGNED_NUMBER = /^[-+][.,]?\d[\d.,]*(e[-+]?\d+)?$/i;
/** Without quotes, this text would be split, trimmed, or read as NULL or as a blob. */
const NEEDS_QUOTES = /[",;\t\r\n]|^\s|\s$|^$|^x'/i;

/**
 * True if a spreadsheet could run the cell as a formula. It is also true if apostrophes precede such
 * a formula, so that an import can always undo the escape by removing one of them.
 */
export function needsApostrophe(cell: SqlValue): boolean {
  if (typeof cell !== "string") return false;
  const text = cell.replace(/^'+/, "");
  return FORMULA.test(text) && !SIGNED_NUMBER.test(text);
}

/**
 * Formats a SQL value as a CSV field. Unless `isExact` is set, an apostrophe keeps a spreadsheet
 * from running text as a formula.
 */
export function cellToCsv(cell: SqlValue, isExact: boolean): string {
  // SQLite would import the word as text.
  if (typeof cell !== "string") return cellToText(cell).replace("Infinity", "1e999");
  const text = !isExact && needsApostrophe(cell) ? `'${cell}` : cell;
  return NEEDS_QUOTES.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
