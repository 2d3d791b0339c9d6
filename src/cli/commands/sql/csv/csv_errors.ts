/**
 * The error for a bad CSV file, and the advice that several of its causes share.
 *
 * @module
 */
import { BadDataError } from "../../../../base/errors.ts";

export const LITERAL_FIX = "if all quotes in the file are ordinary text, add --quotes literal";
export const QUOTE_FIX: readonly string[] = [
  'quote each field that contains a delimiter or a quote, as in "5"" disk, red"',
  LITERAL_FIX,
];
export const DELIMITER_FIX = "to choose the delimiter, add --delimiter";
export const TITLE_FIX = "if there are lines above the header, add --skip LINES";
export const HEADER_FIX: readonly string[] = [
  TITLE_FIX,
  "if the file has no header, add --columns NAME,…; to replace its header, also add --skip 1",
];

export function csvError(line: number, cause: string, fix: readonly string[]): BadDataError {
  return new BadDataError(`line ${line}: ${cause}`, fix);
}

export function notTextError(reason: string, line: number): BadDataError {
  return csvError(line, `The text ${reason}`, [
    "save the file as CSV in UTF-8, or name its encoding, as in --encoding windows-1252 or " +
    "--encoding utf-16le",
  ]);
}
