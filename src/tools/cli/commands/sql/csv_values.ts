/**
 * Chooses the types of new columns, and converts CSV fields to the arguments of an `INSERT`.
 *
 * @module
 */
import { toBase64 } from "../../../../base/runtime/base64.ts";
import type { CsvField } from "./csv_reader.ts";

/** In order of preference. */
export const INFERRED_TYPES: readonly string[] = ["INTEGER", "REAL", "NUMERIC", "BLOB"];
/** The text that SQLite converts in a numeric column. */
export const NUMBER: RegExp = /^[ \t-\r]*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?[ \t-\r]*$/i;

function isInt64(text: string): boolean {
  if (!/^\s*[-+]?0*\d{1,19}\s*$/.test(text)) return false;
  return text.length < 19 || BigInt.asIntN(64, BigInt(text)) === BigInt(text);
}

/** True if `raft sql` prints the same text after a column of `type` has stored it. */
export function printsBack(text: NonNullable<CsvField>, type: string): boolean {
  if (typeof text !== "string") return type === "BLOB";
  if (type === "BLOB") return false;
  if (/^(0|-?[1-9]\d*)$/.test(text)) return type !== "REAL" && isInt64(text);
  const number = Number(text);
  if (type === "INTEGER" || !Number.isFinite(number)) return false;
  return text === String(number) || (type === "REAL" && text === `${number}.0`);
}

/** Also true for a number that a spreadsheet has formatted, such as `$1,200` or `5%`. */
export function resemblesNumber(text: string): boolean {
  return NUMBER.test(text.replace(/[\s,%()\p{Sc}]|\.(?=\d{3}\b)/gu, ""));
}

function significantDigits(text: string): string {
  return /[1-9](\d*[1-9])?/.exec(text.replace(/e.*|\./gi, ""))?.[0] ?? "";
}

/** Returns a Hrana value. Calls `warn` if the stored value may surprise the user. */
export type Convert = (field: NonNullable<CsvField>, warn: (problem: string) => void) => object;

export function fieldText(field: NonNullable<CsvField>): string {
  return typeof field === "string" ? field : field.blob;
}

function toText(field: NonNullable<CsvField>): object {
  return { type: "text", value: fieldText(field) };
}

function toTextOrBlob(field: NonNullable<CsvField>, warn: (problem: string) => void): object {
  // PostgreSQL prints blobs in this form.
  if (fieldText(field).startsWith("\\x")) warn("was stored as text; write a blob as x'00ff'");
  if (typeof field === "string") return toText(field);
  const text = field.blob;
  const bytes = new Uint8Array((text.length - 3) / 2)
    .map((_, at) => parseInt(text.slice(2 * at + 2, 2 * at + 4), 16));
  return { type: "blob", base64: toBase64(bytes) };
}

/** Follows SQLite's rules for the affinity of a declared type. */
export function converterFor(type: string, mayGroupWithDots: boolean): Convert {
  const isInteger = /INT/i.test(type);
  if (!isInteger && /CHAR|CLOB|TEXT/i.test(type)) return toText;
  if (!isInteger && /BLOB|^$/i.test(type)) return toTextOrBlob;
  const isReal = !isInteger && /REAL|FLOA|DOUB/i.test(type);
  // A type such as DATE has numeric affinity too, but usually holds text.
  const expectsNumbers = isInteger || isReal || /NUM|DEC|BOOL/i.test(type);
  return (text, warn) => {
    if (typeof text !== "string" || !NUMBER.test(text)) {
      if (expectsNumbers) warn("is not a number, and was stored as text");
      return toText(text);
    }
    if (/^\s*[-+]?0\d/.test(text)) warn("lost digits: a number has no leading zeros");
    if (!isReal && isInt64(text)) return toText(text);
    const value = Number(text);
    if (text !== String(value) && significantDigits(text) !== significantDigits(String(value))) {
      warn("lost digits: it was rounded");
    }
    if (mayGroupWithDots && /^-?[1-9]\d{0,2}\.\d{3}$/.test(text)) {
      warn("was read with a decimal point, not a thousands separator");
    }
    // SQLite's own conversion does not always find the nearest floating-point number.
    return Number.isFinite(value) ? { type: "float", value } : toText(text);
  };
}
