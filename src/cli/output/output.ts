/**
 * Renders the results of all commands as text, JSON or a table. Data goes to standard output. Notes
 * and errors go to standard error.
 *
 * @module
 */
import type { OutputStream } from "../../base/runtime/process.ts";
import { printableLines, printableStyled, printableValue } from "../bytes_text.ts";
import type { CommandResult, Table } from "../command.ts";
import { errorDocument, type ErrorReport, formatErrorText } from "../errors/error_report.ts";
import { LINE_END } from "../terminal.ts";
import { drawTable } from "../format/draw_table.ts";
import type { ItemOptions } from "../format/item_printer.ts";
import {
  formatField,
  formatJson,
  isJsonObject,
  type Json,
  type JsonObject,
  readField,
  readFieldBytes,
} from "../format/json.ts";
import { type Style, wrapMessage } from "../format/style.ts";
import { padToWidth, widestOf } from "../format/text_width.ts";

export interface OutputOptions extends ItemOptions {
  /**
   * True to append a newline to raw bytes even without a terminal. `raft shell` needs this to
   * separate results.
   */
  readonly appendsNewline?: boolean;
  readonly isQuiet?: boolean;
}

function formatValue(value: Json | undefined): string {
  if (value === null || value === undefined) return "-";
  return printableLines(typeof value === "string" ? value : JSON.stringify(value));
}

/** Any message can quote a name that another user chose, so a terminal receives only colours. */
export function writeText(stream: OutputStream, text: string): Promise<void> {
  return stream.write(stream.isTerminal ? printableStyled(text) : text);
}

function formatFields(document: JsonObject): string {
  const entries = Object.entries(document).filter(([, value]) => value !== undefined);
  const width = widestOf(entries.map(([name]) => name));
  return entries.map(([name, value]) => `${padToWidth(name, width)}  ${formatValue(value)}\n`).join(
    "",
  );
}

/** Wraps only the single-line elements of a list, so that tables stay intact. */
function formatText(text: string | readonly string[], { width }: Style): string {
  if (typeof text === "string") return text;
  return text
    .map((line) => line.includes("\n") ? line : wrapMessage(line, { width, indent: 2 }))
    .join("\n");
}

/** Builds a table from the document's first list of objects, or else from its fields. */
function tableFromDocument(document: JsonObject): Table {
  const lists = Object.values(document).filter((value) => Array.isArray(value)) as Json[][];
  const rows = lists.find((list) => list.length > 0 && list.every(isJsonObject)) as
    | JsonObject[]
    | undefined;
  if (rows === undefined) {
    const fields = Object.entries(document).map(([name, value]) => [name, formatValue(value)]);
    return { columns: ["field", "value"], rows: fields };
  }
  const columns = [...new Set(rows.flatMap((row) => Object.keys(row)))];
  return {
    columns,
    rows: rows.map((row) => columns.map((column) => formatValue(row[column]))),
  };
}

async function writeRaw(
  stream: OutputStream,
  bytes: Uint8Array,
  needsNewline: boolean,
): Promise<void> {
  await stream.write(stream.isTerminal ? printableValue(bytes) : bytes);
  if (needsNewline && bytes[bytes.length - 1] !== LINE_END) await stream.write("\n");
}

export interface Renderer {
  readonly output: OutputStream;
  readonly errors: OutputStream;
  readonly style: Style;
  readonly errorStyle: Style;
}

/**
 * Prints a command's result in the selected format, and then its warnings and notes. Throws a
 * `NoSuchFieldError` if the field selected by `--field` does not exist.
 */
export async function renderResult(
  renderer: Renderer,
  result: CommandResult,
  options: OutputOptions,
): Promise<void> {
  const { output, style } = renderer;
  if (result.isPrinted) return;
  const needsNewline = output.isTerminal || options.appendsNewline === true;
  if (options.field !== undefined) {
    const text = formatField(readField(result.document, options.field));
    const bytes = readFieldBytes(result.document, options.field);
    if (bytes === null) await output.write(output.isTerminal ? printableLines(text) : text);
    else await writeRaw(output, bytes, needsNewline);
  } else if (options.format === "json") {
    await output.write(formatJson(result.document, output.isTerminal));
  } else if (options.format === "table") {
    const table = result.table ?? tableFromDocument(result.document);
    await writeText(output, drawTable(table, style));
  } else if (result.text instanceof Uint8Array) {
    await writeRaw(output, result.text, needsNewline);
  } else {
    const text = formatText(result.text ?? formatFields(result.document), style);
    await writeText(output, text === "" || text.endsWith("\n") ? text : `${text}\n`);
  }
  const { warnings = [], notes = [] } = result;
  const messages = options.isQuiet === true ? warnings : [...warnings, ...notes];
  const { width } = renderer.errorStyle;
  for (const line of messages.flatMap((message) => message.split("\n"))) {
    await writeText(renderer.errors, `${wrapMessage(line, { width, indent: 2 })}\n`);
  }
}

export async function renderError(
  { errors, errorStyle }: Renderer,
  report: ErrorReport,
  { format }: OutputOptions,
): Promise<void> {
  const text = format === "json"
    ? formatJson(errorDocument(report), false)
    : formatErrorText(report, errorStyle);
  await errors.write(text);
}
