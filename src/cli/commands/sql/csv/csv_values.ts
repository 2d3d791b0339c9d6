/**
 * Converts CSV fields to the arguments of an `INSERT`, according to the column's type affinity.
 * SQLite silently changes some values in a numeric column, such as `007` to 7, so the converters
 * also report such changes.
 *
 * A field is a string, or a `{ blob }` if the file has an unquoted literal such as `x'00ff'`.
 *
 * @module
 */
import { type CsvField, fieldText } from "./csv_fields.ts";
import type { PlainValue } from "../sql_stream.ts";

/** The text that SQLite converts in a numeric column. */
export const NUMBER: RegExp = /^[ \t-\r]*[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?[ \t-\r]*$/i;
/** `fitsFloat` accepts a float that was printed with up to this many digits, as by NumPy. */
const PRINTED_DIGITS_MAX = 19;
const INT64_DIGITS_MAX = 19;
/** A floating-point number always keeps this many digits. */
const EXACT_DIGITS_MAX = 15;
const PLAIN_DECIMAL = /^-?\d+(?:\.\d+)?$/;
/** The most common number. Every numeric column stores it exactly. */
export const SHORT_INTEGER: RegExp = /^(?:0|[1-9]\d{0,14})$/;
const INTEGER_UP_TO_19_DIGITS = /^\s*[-+]?0*\d{1,19}\s*$/;
const EXPONENT_OR_POINT = /e.*|\./gi;
const WITHOUT_OUTER_ZEROS = /[1-9](\d*[1-9])?/;
const LEADING_ZERO = /^\s*[-+]?0\d/;
/** How `raft sql --csv` and SQLite write infinity. */
const INFINITY = /^-?(1e999|9\.0e\+999)$/;
/** In some countries, `12.500` means 12500. */
export const THOUSANDS_WITH_DOT: RegExp = /^-?[1-9]\d{0,2}\.\d{3}$/;

export function isInt64(text: string): boolean {
  if (!INTEGER_UP_TO_19_DIGITS.test(text)) return false;
  // Every integer of up to 18 digits fits.
  if (text.length < INT64_DIGITS_MAX) return true;
  const value = BigInt(text);
  return BigInt.asIntN(64, value) === value;
}

/** Returns "15" for both `0.0150` and `1.5e3`. */
function significantDigits(text: string): string {
  const digits = text.replace(EXPONENT_OR_POINT, "");
  return WITHOUT_OUTER_ZEROS.exec(digits)?.[0] ?? "";
}

/** True if the nearest floating-point number has all the digits of `text`. */
export function fitsFloat(text: string): boolean {
  if (text.length <= EXACT_DIGITS_MAX && PLAIN_DECIMAL.test(text)) return true;
  const value = Number(text);
  if (text === String(value)) return true;
  const digits = significantDigits(text);
  if (digits === significantDigits(String(value))) return true;
  // Some programs print more digits than the number needs, such as 0.10000000000000001 for 0.1.
  const isPrintedFloat = text.includes(".") && digits.length <= PRINTED_DIGITS_MAX;
  return isPrintedFloat && digits === significantDigits(value.toPrecision(digits.length));
}

export interface Problems {
  /** Called if the stored value may surprise the user. */
  warn(problem: string): void;
  /** Called if the stored value lacks digits of the field. */
  losesDigits(reason: string): void;
}

export type Convert = (field: NonNullable<CsvField>, problems: Problems) => PlainValue;

function toTextOrBlob(field: NonNullable<CsvField>, { warn }: Problems): PlainValue {
  // PostgreSQL prints a blob as `\x00ff`. That form is not decoded, but the user may expect it.
  if (fieldText(field).startsWith("\\x")) warn("was stored as text; write a blob as x'00ff'");
  if (typeof field === "string") return field;
  const hex = field.blob.slice("x'".length, -1);
  const bytes = new Uint8Array(hex.length / 2)
    .map((_, at) => parseInt(hex.slice(2 * at, 2 * at + 2), 16));
  return { type: "blob", base64: bytes.toBase64() };
}

/** Follows SQLite's rules for the affinity of a declared type. */
export function affinityOf(type: string): "INTEGER" | "TEXT" | "BLOB" | "REAL" | "NUMERIC" {
  if (/INT/i.test(type)) return "INTEGER";
  if (/CHAR|CLOB|TEXT/i.test(type)) return "TEXT";
  if (type === "" || /BLOB/i.test(type)) return "BLOB";
  return /REAL|FLOA|DOUB/i.test(type) ? "REAL" : "NUMERIC";
}

/**
 * Returns a function that converts a CSV field to a value for a column of this type.
 * `mayGroupWithDots` is true if the file may write a thousand as `1.000`.
 */
export function converterFor(type: string, mayGroupWithDots: boolean): Convert {
  const affinity = affinityOf(type);
  if (affinity === "TEXT") return fieldText;
  if (affinity === "BLOB") return toTextOrBlob;
  // A type such as DATE has numeric affinity too, but text is normal there, and needs no warning.
  const expectsNumbers = affinity !== "NUMERIC" || /NUM|DEC|BOOL/i.test(type);
  return (text, { warn, losesDigits }) => {
    if (affinity !== "REAL" && typeof text === "string" && SHORT_INTEGER.test(text)) return text;
    if (typeof text !== "string" || !NUMBER.test(text)) {
      if (expectsNumbers) warn("is not a number, and was stored as text");
      return fieldText(text);
    }
    if (LEADING_ZERO.test(text)) losesDigits("a number has no leading zeros");
    // A JavaScript number would round a large integer. Send text, which SQLite converts exactly.
    // A REAL column rounds integers too, so its values need the check below.
    if (affinity !== "REAL" && isInt64(text)) return text;
    const value = Number(text);
    if (!fitsFloat(text) && !INFINITY.test(text)) losesDigits("SQLite rounds it");
    if (mayGroupWithDots && THOUSANDS_WITH_DOT.test(text)) {
      warn("was read with a decimal point, not a thousands separator");
    }
    // Send other numbers already converted, because SQLite's conversion from text does not always
    // find the nearest floating-point number. JSON has no infinity, so an overflow is sent as text.
    return Number.isFinite(value) ? value : text;
  };
}
