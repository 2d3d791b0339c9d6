/**
 * Finds out how each field of a CSV record was quoted, which the parser (`csv-parse`) does not show
 * in its values. The import needs this for two reasons:
 *
 * - The parser returns the same value for `""` and for an empty field, but only the second is NULL.
 * - The parser accepts _bare quotes_, which do not enclose a whole field. They may be ordinary text
 *   (`5" disk`), or a mistake that must be reported (`"a,b"c`).
 *
 * `FieldReader` therefore quotes each value again, and tests whether the record's raw text has that
 * form at the field's position. The parser's option `cast` also reports quoting, but it allocates
 * several objects per field.
 *
 * @module
 */
import { csvError, LITERAL_FIX, QUOTE_FIX } from "./csv_errors.ts";

// These patterns match fields that were meant to be quoted, but are malformed. The parser would
// keep their quotes as a part of the value, so `#readBare` rejects them.
/** As in the second field of `a, "b"`. The parser may have split it before its closing quote. */
const SPACE_BEFORE_QUOTED = /^ +"[^"]*(""[^"]*)*(" *)?$/;
/** As in the first field of `"a" ,b`. */
const SPACE_AFTER_QUOTED = /^"[^"]*" +$/;
/** As in `"5\" disk"`. */
const BACKSLASH_ESCAPE = /^"[^"]*\\"/;
const INNER_LINE_BREAK = /[\r\n][^\r\n]/;

/** An unquoted empty field is null. An unquoted `x'00ff'` is the form in which blobs are printed. */
export type CsvField = string | null | { readonly blob: string };

/** With "csv", quotes can enclose a field. With "literal", every quote is ordinary text. */
export type Quotes = "csv" | "literal";

export interface ParsedRecord {
  readonly record: string[];
  readonly raw: string;
}

export function fieldText(field: CsvField): string {
  return typeof field === "string" ? field : field?.blob ?? "";
}

function unquotedField(text: string): CsvField {
  if (text === "") return null;
  if (text[0] !== "x") return text;
  const hasWholeBytes = (text.length - "x''".length) % 2 === 0;
  return hasWholeBytes && /^x'[\da-f]*'$/.test(text) ? { blob: text } : text;
}

interface FieldOptions {
  readonly delimiters: readonly string[];
  /** The default is "csv", except that an ambiguous record is an error. */
  readonly quotes: Quotes | undefined;
  readonly warn: (kind: string, line: number, text: string) => void;
}

/** Reads the records of one file, in order. */
export class FieldReader {
  readonly #options: FieldOptions;
  readonly #isTabSeparated: boolean;
  readonly #fieldEnds: readonly string[];
  #hasBareQuotes = false;
  /** The start of the first record whose lines would also be valid as separate rows. */
  #ambiguousLine: number | undefined;

  constructor(options: FieldOptions) {
    this.#options = options;
    this.#isTabSeparated = options.delimiters[0] === "\t";
    this.#fieldEnds = [...options.delimiters, "\r", "\n"];
  }

  read({ record, raw }: ParsedRecord, line: number): CsvField[] {
    const { quotes } = this.#options;
    if (quotes === "literal" || !raw.includes('"')) return record.map(unquotedField);
    // The start of the current field in `raw`. One delimiter follows each field.
    let at = 0;
    const fields = record.map((value) => {
      const hasQuote = value.includes('"');
      const escaped = hasQuote ? value.replaceAll('"', '""') : value;
      const closingAt = at + 1 + escaped.length;
      const wasQuoted = raw[at] === '"' && raw[closingAt] === '"' &&
        raw.startsWith(escaped, at + 1);
      if (wasQuoted) {
        at = closingAt + 2;
        return value;
      }
      const written = hasQuote ? this.#readBare(value, raw.slice(at), line) : value;
      at += written.length + 1;
      return unquotedField(written);
    });
    // With an explicit `--quotes csv`, the user has confirmed that quotes enclose fields.
    if (quotes === undefined) this.#checkJoinedRows({ record, raw }, line);
    return fields;
  }

  /**
   * Validates a field with bare quotes, and returns it as the file has it. `rest` is the raw text
   * from the start of the field. If the field starts with a quote, the parser may have removed some
   * quotes from `value`, so the result is taken from `rest`.
   */
  #readBare(value: string, rest: string, line: number): string {
    // A value can contain a delimiter or a line break only if that part was quoted, as in `"a,b"c`.
    const spansFields = this.#fieldEnds.some((mark) => value.includes(mark));
    if (spansFields || SPACE_AFTER_QUOTED.test(value) || BACKSLASH_ESCAPE.test(value)) {
      throw csvError(line, "A quoted field has text after its closing quote", QUOTE_FIX);
    }
    // Tab-separated files often use no quoting, so such a value can be ordinary text there.
    if (!this.#isTabSeparated && SPACE_BEFORE_QUOTED.test(value)) {
      const fix = ["remove the spaces after each delimiter", LITERAL_FIX];
      throw csvError(line, "A quoted field has a space before its opening quote", fix);
    }
    this.#hasBareQuotes = true;
    if (!value.startsWith('"')) return value;
    this.#options.warn("bare", line, "kept the quotes of a field that is only partly quoted");
    let end = 0;
    while (end < rest.length && !this.#fieldEnds.includes(rest[end]!)) end += 1;
    return rest.slice(0, end);
  }

  /**
   * In a file without quoting, a leading quote and a later inch mark look like one quoted field.
   * For example, the parser joins these two rows into one:
   *
   *     1,"Best of
   *     2,Single 7"
   *
   * That text is also valid CSV, so the decision depends on the rest of the file:
   *
   * - If the file has no tabs as delimiters and no bare quotes, it uses quoting: accept the record.
   * - Otherwise, if each line of the record has the fields of a whole row: fail.
   * - Otherwise, if a value with a line break could still contain rows: warn.
   */
  #checkJoinedRows({ record, raw }: ParsedRecord, line: number): void {
    const delimiter = this.#options.delimiters[0]!;
    const lines = INNER_LINE_BREAK.test(raw) ? raw.match(/[^\r\n]+/g)! : [raw];
    const isRow = (text: string): boolean => text.split(delimiter).length === record.length;
    // With one column, any line of text would pass as a row, so that is no evidence.
    const mayBeSeparateRows = record.length > 1 && lines.length > 1 && lines.every(isRow);
    // Such a record is an error only if the file seems not to use quoting. The evidence for that
    // may come in a later record, so the line is remembered.
    if (mayBeSeparateRows) this.#ambiguousLine ??= line;
    // A program that quotes its fields writes no bare quotes. Tabs are evidence too, because Google
    // Sheets and sqlite3 do not quote tab-separated fields.
    const fileMayLackQuoting = this.#isTabSeparated || this.#hasBareQuotes;
    if (!fileMayLackQuoting) return;
    if (this.#ambiguousLine !== undefined) {
      throw csvError(this.#ambiguousLine, "A quote is ambiguous: it may join several rows", [
        LITERAL_FIX,
        "if the quotes enclose one field with several lines, add --quotes csv",
      ]);
    }
    // Here the number of fields does not suggest separate rows, so a warning is enough. A hidden row
    // would leave its delimiters in the value, unless the file has only one column.
    const mayHideRows = (value: string): boolean =>
      /[\r\n]/.test(value) && (record.length === 1 || value.includes(delimiter));
    if (record.some(mayHideRows)) {
      this.#options.warn(
        "joined",
        line,
        `quotes joined ${lines.length} lines into one row; ${LITERAL_FIX}`,
      );
    }
  }
}
