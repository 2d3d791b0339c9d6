/**
 * Reads the header and the rows of a CSV file as a stream. A wrong guess about the format would
 * import wrong data, so an ambiguous file is rejected, with advice on the flag that decides it.
 *
 * 1. `read` buffers the start of the file (the _head_), and skips the _preamble_: the lines of
 *    `--skip`, empty lines above the header, and Excel's `sep=;` line.
 * 2. It detects the delimiter from the rest of the head, unless a flag or the file names one.
 * 3. The library `csv-parse` splits the text into records. `#readRecord` validates each record, and
 *    turns it into the header or a row.
 *
 * @module
 */
import type { Options, Parser } from "csv-parse";
import { counted } from "../../../../base/text/counted.ts";
import { countLineBreaks } from "../../../decode_chunks.ts";
import { csvError, DELIMITER_FIX, HEADER_FIX, QUOTE_FIX, TITLE_FIX } from "./csv_errors.ts";
import {
  type CsvField,
  FieldReader,
  fieldText,
  type ParsedRecord,
  type Quotes,
} from "./csv_fields.ts";
import { needsApostrophe } from "../sql_result.ts";

const DELIMITERS = [",", ";", "\t"];
/** The delimiter is chosen after this much text has arrived. */
const HEAD_LENGTH = 256 * 1024;
const ROW_BYTES_MAX = 8 * 1024 * 1024;
/** No build of SQLite allows more. The limit also bounds the memory for inferring types. */
const COLUMNS_MAX = 32_767;
const PARSER_ERRORS: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "A quoted field has no closing quote",
  CSV_MAX_RECORD_SIZE: "The row exceeds 8MiB, or a closing quote is missing",
};
const SHORT_ROW_FIX = "if rows omit their last fields, add --pad-short-rows to load those as NULL";
const APOSTROPHE_FIX = [
  "if raft sql --csv wrote the file without --exact, add --apostrophes remove",
  "if the apostrophe is a part of the text, add --apostrophes keep",
];
const BYTE_ORDER_MARKS = /^\ufeff+/;
const LINE_WITHOUT_VALUES = /^[\s,;]*$/;
const FIRST_LINE = /^([^\r\n]*)(\r\n?|\n)/;
/** Excel reads the delimiter from such a line. */
const DELIMITER_DECLARATION = /^"?sep=([^"])"?$/i;
/** A quote directly after other text, such as an inch mark, does not start quoted text. */
const QUOTED_TEXT = /(?<=^|[\s,;|])(?:"[^"]*")+/g;

export interface CsvOptions {
  readonly delimiter?: string | undefined;
  /** The names of the columns of a file without a header. */
  readonly columns?: readonly string[] | undefined;
  readonly skip?: number | undefined;
  readonly quotes?: Quotes | undefined;
  readonly keepEmptyRows?: boolean;
  readonly padShortRows?: boolean;
  /** What to do with the apostrophe that `raft sql --csv` puts before a formula. */
  readonly apostrophes?: "keep" | "remove" | undefined;
}

export interface CsvRow {
  readonly line: number;
  readonly fields: readonly CsvField[];
}

/** Converts a name to lower case as SQLite does, which changes only ASCII letters. */
export function foldName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
}

/** Measures raw text for `ROW_BYTES_MAX`. Quoting can double a value's length, so it is ignored. */
function lengthWithoutQuotes(text: string): number {
  return text.replaceAll('"', "").length;
}

async function readHead(texts: AsyncGenerator<string, void>): Promise<string> {
  let head = "";
  while (head.length < HEAD_LENGTH) {
    const next = await texts.next();
    if (next.done) break;
    head += next.value;
  }
  return head;
}

/** Passes text, or the end of the file, to the parser. Returns its error, if there is one. */
function writeText(parser: Parser, text: string | null): Promise<unknown> {
  return new Promise((resolve) => {
    if (text !== null) parser.write(text, resolve);
    else parser.end(resolve as () => void);
  });
}

export class CsvReader {
  /** The column names, from the header or from `--columns`. They can be empty or repeated. */
  names: readonly string[] = [];
  /**
   * Maps the position of each unnamed column that has a value to the first line with a value. The
   * import must name or reject such a column, because omitting it would lose data.
   */
  readonly unnamedValueLines: Map<number, number> = new Map();
  /**
   * A quoted header suggests that the file quotes every field. Its `""` may then mean NULL, so the
   * import warns when it stores an empty string.
   */
  hasQuotedHeader = false;
  headerLine = 1;
  delimiters: string[] = DELIMITERS;
  /** The first warning of each kind. */
  readonly warnings: Map<string, string> = new Map();
  readonly #options: CsvOptions;
  /** The first line of the next row. The parser's own count treats a quoted CRLF as two lines. */
  #line = 1;
  /**
   * A lower bound for the length of the row that is being parsed. `read` adds each chunk of text
   * before parsing it, and each finished row resets the sum. The sum therefore grows only while no
   * row ends, which lets `#limitRow` stop an endless row before it fills the memory.
   */
  #unfinishedLength = 0;

  constructor(options: CsvOptions) {
    this.#options = options;
    if (options.columns) this.#setNames(options.columns, 1);
  }

  get hasHeader(): boolean {
    return this.#options.columns === undefined;
  }

  /** Where 1.000 means a thousand, the comma is the decimal mark, so files use another delimiter. */
  get mayGroupWithDots(): boolean {
    return !this.delimiters.includes(",");
  }

  async read(texts: AsyncGenerator<string, void>, onRow: (row: CsvRow) => void): Promise<void> {
    const head = await readHead(texts);
    const { body, declaredDelimiter } = this.#skipPreamble(head);
    const sample = this.#sampleLines(body, head.length >= HEAD_LENGTH);
    const delimiter = this.#options.delimiter ?? declaredDelimiter ?? this.#detectDelimiter(sample);
    // If the first line has no delimiter, the file has one column, or that line is a title. All of
    // `DELIMITERS` then stay in effect. The rows under a title thus fail with too many fields,
    // instead of being imported as one column.
    if (delimiter !== undefined) this.delimiters = [delimiter];
    const parse = await this.#createParser(onRow);
    await parse(body);
    for await (const text of texts) {
      // Each finished row resets this length during the parse.
      this.#unfinishedLength += lengthWithoutQuotes(text);
      await parse(text);
      this.#limitRow(this.#unfinishedLength);
    }
    await parse(null);
    if (this.names.length === 0) throw csvError(1, "The file has no header and no rows", []);
  }

  /**
   * Returns a function that parses the next text. Null marks the end of the file. The parser is
   * lenient, because `#readRecord` checks the quotes and the number of fields.
   */
  async #createParser(
    onRow: (row: CsvRow) => void,
  ): Promise<(text: string | null) => Promise<void>> {
    const { quotes } = this.#options;
    const fieldReader = new FieldReader({
      delimiters: this.delimiters,
      quotes,
      warn: this.warn.bind(this),
    });
    const { Parser } = await import("csv-parse");
    const parser = new Parser({
      delimiter: this.delimiters,
      record_delimiter: ["\r\n", "\n", "\r"],
      relax_column_count: true,
      quote: quotes === "literal" ? false : '"',
      relax_quotes: true,
      max_record_size: ROW_BYTES_MAX,
      raw: true,
    } as Options);
    // The option `on_record` would build a report of the parser's progress for each record.
    const records: ParsedRecord[] = [];
    parser.push = (record: ParsedRecord | null): boolean => {
      if (record !== null) records.push(record);
      return true;
    };
    // `writeText` receives each error through a callback. Without a listener, the stream would also
    // throw it as an uncaught exception.
    parser.on("error", () => {});
    return async (text) => {
      const error = await writeText(parser, text);
      for (const record of records.splice(0)) this.#readRecord(record, fieldReader, onRow);
      if (!error) return;
      const cause = PARSER_ERRORS[(error as { code: string }).code];
      throw cause ? csvError(this.#line, cause, [...QUOTE_FIX, DELIMITER_FIX]) : error;
    };
  }

  warn(kind: string, line: number, text: string): void {
    if (!this.warnings.has(kind)) this.warnings.set(kind, `line ${line}: ${text}`);
  }

  /** `body` starts with the header, or with the first row of a file without a header. */
  #skipPreamble(head: string): { body: string; declaredDelimiter: string | undefined } {
    const { skip = 0, columns } = this.#options;
    let body = head.replace(BYTE_ORDER_MARKS, "");
    let declaredDelimiter: string | undefined;
    for (let match = FIRST_LINE.exec(body); match !== null; match = FIRST_LINE.exec(body)) {
      const declared = DELIMITER_DECLARATION.exec(match[1]!)?.[1];
      declaredDelimiter ??= declared;
      // With `--columns`, the file has no header, so such a line may be a row of empty values.
      const isEmptyAboveHeader = !columns && LINE_WITHOUT_VALUES.test(match[1]!);
      const isPreamble = this.#line <= skip || declared !== undefined || isEmptyAboveHeader;
      if (!isPreamble) break;
      body = body.slice(match[0].length);
      this.#line += 1;
    }
    // The head has fewer lines than `--skip` requests.
    if (this.#line <= skip) {
      throw csvError(this.#line, `Cannot skip ${counted(skip, "line")}`, ["use a lower --skip"]);
    }
    return { body, declaredDelimiter };
  }

  /** Returns the first lines without their quoted text, which may contain any delimiter. */
  #sampleLines(body: string, isPartial: boolean): string[] {
    const text = this.#options.quotes === "literal" ? body : body.replace(QUOTED_TEXT, "_");
    const [first = "", ...rows] = text.match(/[^\r\n]+/g) ?? [];
    // The last row may be incomplete.
    if (isPartial) rows.pop();
    return [first, ...rows];
  }

  /**
   * Chooses the delimiter that occurs in the first line. If several occur, exactly one must give
   * all lines the same number of fields. Returns undefined if none occurs.
   */
  #detectDelimiter([first = "", ...rows]: readonly string[]): string | undefined {
    const found = DELIMITERS.filter((mark) => first.includes(mark));
    if (found.length === 1) return found[0];
    if (found.length === 0) {
      // A pipe is never chosen automatically, but it suggests that the file has several columns.
      if (first.includes("|")) throw this.#ambiguousDelimiter(["|"]);
      return undefined;
    }
    const fitting = found.filter((mark) => {
      const fieldCount = first.split(mark).length;
      return rows.every((row) => row.split(mark).length === fieldCount);
    });
    if (fitting.length === 1) {
      this.warn("delimiter", this.#line, `chose the delimiter ${JSON.stringify(fitting[0])}`);
      return fitting[0];
    }
    throw this.#ambiguousDelimiter(found);
  }

  #ambiguousDelimiter(candidates: readonly string[]): Error {
    const marks = candidates.map((mark) => JSON.stringify(mark)).join(" or ");
    const fix = [DELIMITER_FIX, ...HEADER_FIX];
    return csvError(this.#line, `The delimiter is ambiguous: it may be ${marks}`, fix);
  }

  /** The parser's own limit ignores delimiters, so a row of empty fields could fill the memory. */
  #limitRow(length: number): void {
    if (length <= ROW_BYTES_MAX) return;
    throw csvError(this.#line, PARSER_ERRORS.CSV_MAX_RECORD_SIZE!, [...QUOTE_FIX, DELIMITER_FIX]);
  }

  #setNames(fields: readonly string[], line: number): void {
    if (fields.length > COLUMNS_MAX) {
      throw csvError(line, `The header has more than ${COLUMNS_MAX} columns`, [DELIMITER_FIX]);
    }
    this.headerLine = line;
    this.names = fields.map((field) => field.trim());
    if (this.names.every((name) => name === "")) {
      throw csvError(line, "The header has no names", HEADER_FIX);
    }
    if (fields.some((field) => field !== field.trim())) {
      this.warn("spaces", line, "spaces were removed around the names, but not around the values");
    }
  }

  #readRecord(parsed: ParsedRecord, fieldReader: FieldReader, onRow: (row: CsvRow) => void): void {
    const { record, raw } = parsed;
    const { names } = this;
    const line = this.#line;
    // Removing the quotes copies the text, so only a row that may be too long is measured.
    if (raw.length > ROW_BYTES_MAX) this.#limitRow(lengthWithoutQuotes(raw));
    this.#unfinishedLength = 0;
    this.#line += countLineBreaks(raw);
    const fields = fieldReader.read(parsed, line).map((field) => this.#unescape(field, line));
    const isHeader = names.length === 0;
    if (isHeader) {
      this.hasQuotedHeader = raw.startsWith('"');
      return this.#setNames(fields.map(fieldText), line);
    }
    if (fields.length !== names.length) {
      const isBlankLine = record.join("").trim() === "";
      if (isBlankLine) return;
      const isShort = fields.length < names.length;
      if (!isShort || !this.#options.padShortRows) {
        const cause = `The row has ${counted(fields.length, "field")}, expected ${names.length}`;
        const fix = [...QUOTE_FIX, DELIMITER_FIX, TITLE_FIX];
        throw csvError(line, cause, isShort ? [SHORT_ROW_FIX, ...fix] : fix);
      }
      while (fields.length < names.length) fields.push(null);
    }
    // A field is null if it is empty and has no quotes.
    if (!this.#options.keepEmptyRows && fields.every((field) => field === null)) {
      return this.warn("empty", line, "skipped empty rows; --keep-empty-rows loads them as NULL");
    }
    this.#noteUnnamedValues(fields, line);
    // A second header, as in concatenated files, would otherwise be imported as data.
    if (this.hasHeader && names.every((name, at) => name === fieldText(fields[at]!).trim())) {
      const fix = ["remove the line; if it is data, add --skip 1 --columns NAME,…"];
      throw csvError(line, "The row repeats the header", fix);
    }
    // MySQL and PostgreSQL export NULL as `\N`, so the user may expect a NULL.
    if (fields.includes("\\N")) this.warn("null", line, "\\N was stored as text, not as NULL");
    onRow({ line, fields });
  }

  #unescape(field: CsvField, line: number): CsvField {
    const { apostrophes } = this.#options;
    const mayBeEscaped = typeof field === "string" && field[0] === "'" && needsApostrophe(field);
    if (!mayBeEscaped || apostrophes === "keep") return field;
    if (apostrophes === "remove") return field.slice(1);
    const cause = `The apostrophe in "${
      field.slice(0, 40)
    }" may have been added to escape a formula`;
    throw csvError(line, cause, APOSTROPHE_FIX);
  }

  #noteUnnamedValues(fields: readonly CsvField[], line: number): void {
    this.names.forEach((name, at) => {
      const isUnnamedValue = name === "" && fieldText(fields[at]!) !== "";
      if (isUnnamedValue && !this.unnamedValueLines.has(at)) this.unnamedValueLines.set(at, line);
    });
  }
}
