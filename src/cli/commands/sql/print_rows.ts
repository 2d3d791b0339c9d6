/**
 * Prints the result of a statement for `raft sql`. The _mode_ is the output format, as in the
 * `.mode` command of `sqlite3`. The flag `--field` overrides it, and prints one part of the JSON
 * document `{columns, rows, changes}`.
 *
 * An ordinary result is in memory, as one batch of rows. A _streamed_ result (large_result.ts)
 * arrives in many batches, and may not fit into memory. The formats are therefore generators, which
 * yield a chunk of text for each batch.
 *
 * @module
 */
import { counted } from "../../../base/text/counted.ts";
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";
import { printable, printableLines, toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import { drawTable, TableLayout } from "../../format/draw_table.ts";
import { escapeControls, type Json, splitFieldPath } from "../../format/json.ts";
import { decodeCell, type StatementResult } from "../../../stores/sql/protocol/statement_result.ts";
import { cellToCsv, cellToJson, cellToText, needsApostrophe } from "./sql_result.ts";
import { paddingFor, widestOf } from "../../format/text_width.ts";

export const MODES = ["list", "tabs", "csv", "column", "table", "box", "line", "json"] as const;
type Mode = (typeof MODES)[number];

const ESCAPE_WARNING = "added an apostrophe to text that a spreadsheet would run as a formula; " +
  "raft sql --exact prints it unchanged";

/** The output settings of a session, which dot commands change. */
export interface Display {
  /** By default, the global flags select the format. */
  mode: Mode | undefined;
  hasHeaders?: boolean;
  hasTimer?: boolean;
  /** True if no result is printed. */
  readonly isHidden?: boolean;
  /** True with `--exact`: CSV output does not escape text that looks like a spreadsheet formula. */
  readonly isExact: boolean;
  /** True for the result of a dot command, which ignores the mode and has no header. */
  readonly isListing?: boolean;
}

type Row = readonly SqlValue[];

interface Rows {
  readonly columns: readonly string[];
  /** There is at least one batch, and only the last can be empty. */
  readonly batches: AsyncIterable<Row[]> | [Row[]];
  readonly changes: number;
}

type Chunks = AsyncGenerator<string, void>;

/** False for a streamed result, whose batches arrive one at a time. */
function isInMemory(batches: Rows["batches"]): batches is [Row[]] {
  return Array.isArray(batches);
}

export function currentMode({ isJson, globals, host }: CommandContext, display: Display): Mode {
  if (display.mode !== undefined && !display.isListing) return display.mode;
  if (isJson) return "json";
  if (globals.output === "table") return "table";
  return host.standardOutput.isTerminal && !display.isListing ? "column" : "list";
}

export function printResult(
  context: CommandContext,
  { cols, rows, affected_row_count: changes }: StatementResult,
  display: Display,
): Promise<void> {
  const columns = cols.map(({ name }) => name);
  const batch = rows.map((row) => row.map(decodeCell));
  return printRows(context, { columns, batches: [batch], changes }, display);
}

export async function printRows(
  context: CommandContext,
  rows: Rows,
  display: Display,
): Promise<void> {
  const { field } = context.globals;
  const { columns, batches } = rows;
  const mode = currentMode(context, display);
  // A statement without columns, such as an UPDATE, has only its number of changes to print. The
  // global flags can request that number. `.mode json` alone prints nothing then, as in `sqlite3`.
  const printsChanges = field === undefined
    ? mode === "json" && context.isJson
    : field === "changes";
  if (columns.length === 0 && !printsChanges) return;
  if (field !== undefined) {
    // `printField` keeps only one row of a streamed result, so `--field rows` has its own
    // generator.
    const selectsAllRows = splitFieldPath(field).join() === "rows";
    if (!selectsAllRows) return await printField(context, rows, field);
    return await writeChunks(context, rowsFieldChunks(rows));
  }
  if (mode === "json") return await writeChunks(context, jsonDocumentChunks(rows));
  const hasBorders = mode === "table" || mode === "box";
  // `drawTable` needs all rows at once. A streamed result gets its borders from `alignedChunks`.
  if (hasBorders && isInMemory(batches)) {
    const table = { columns: columns.map(shown), rows: batches[0].map((row) => row.map(shown)) };
    return await context.write(drawTable(table, context.style));
  }
  const chunks = hasBorders || mode === "column"
    ? alignedChunks(rows, { hasBorders, hasHeaders: display.hasHeaders ?? true })
    : plainChunks(context, rows, { ...display, mode });
  await writeChunks(context, chunks);
}

/**
 * A terminal would obey control characters in the data, so they are escaped. A pipe receives the
 * exact text.
 */
async function writeChunks(context: CommandContext, chunks: Chunks): Promise<void> {
  const { isTerminal } = context.host.standardOutput;
  for await (const chunk of chunks) await context.write(isTerminal ? printableLines(chunk) : chunk);
}

/**
 * Prints the part that `--field` selects. A streamed result may not fit into memory, so only the
 * selected row is kept, at its original index in a sparse array.
 */
async function printField(context: CommandContext, result: Rows, field: string): Promise<void> {
  const { columns, batches, changes } = result;
  // In a path such as `rows.7.0`, the second part is the number of the row. A path such as
  // `changes` gives NaN, which matches no row.
  const wanted = Number(splitFieldPath(field)[1]);
  const rows: Json[] = [];
  let count = 0;
  for await (const batch of batches) {
    for (const row of batch) {
      if (isInMemory(batches) || count === wanted) rows[count] = row.map(cellToJson);
      count += 1;
    }
  }
  await context.print({ document: { columns, rows, changes } });
}

async function* jsonDocumentChunks({ columns, batches, changes }: Rows): Chunks {
  yield `{"columns":${escapeControls(JSON.stringify(columns))},"rows":[`;
  for await (const json of jsonRows(batches)) yield escapeControls(json);
  yield `],"changes":${changes}}\n`;
}

/** Prints `--field rows`. It omits `escapeControls`, to match the output of other fields. */
async function* rowsFieldChunks({ batches }: Rows): Chunks {
  yield "[";
  yield* jsonRows(batches);
  yield "]\n";
}

/** Yields the elements of one JSON array, without its brackets. */
async function* jsonRows(batches: Rows["batches"]): Chunks {
  let separator = "";
  for await (const batch of batches) {
    const array = JSON.stringify(batch.map((row) => row.map(cellToJson)));
    // An empty last batch would leave a trailing comma.
    if (batch.length > 0) yield separator + array.slice(1, -1);
    separator = ",";
  }
}

async function* plainChunks(
  context: CommandContext,
  { columns, batches }: Rows,
  display: Display,
): Chunks {
  const { mode, isExact, isListing, hasHeaders = mode === "csv" } = display;
  const width = widestOf(columns);
  const labels = columns.map((name) => paddingFor(name, width) + name);
  let hasEscaped = false;
  const format = (row: Row): string => {
    if (mode === "csv") {
      hasEscaped ||= !isExact && row.some(needsApostrophe);
      return row.map((cell) => cellToCsv(cell, isExact)).join(",");
    }
    if (mode !== "line") return row.map(cellToText).join(mode === "tabs" ? "\t" : "|");
    const lines = row.map((cell, at) => `${labels[at]} = ${cellToText(cell)}\n`);
    return lines.join("");
  };
  // The mode "line" prints the column's name beside each value, so it needs no header.
  if (hasHeaders && !isListing && mode !== "line") yield `${format(columns)}\n`;
  for await (const batch of batches) yield batch.map((row) => `${format(row)}\n`).join("");
  if (hasEscaped) context.warn(ESCAPE_WARNING);
}

/**
 * Returns the text of a table cell. Control characters are escaped, to keep the row on one line.
 */
function shown(cell: SqlValue): string {
  return cellToText(cell ?? "NULL").replace(/\p{Cc}/gu, (control) => printable(toBytes(control)));
}

/** In a streamed result, one long value must not add padding to all later rows. */
const STREAMED_WIDTH_MAX = 200;

/**
 * Prints aligned columns. Unlike `drawTable`, it does not need all rows in advance: the widths come
 * from the rows so far, and grow if a later batch needs more.
 */
async function* alignedChunks(
  { columns, batches }: Rows,
  { hasBorders, hasHeaders }: { readonly hasBorders: boolean; readonly hasHeaders: boolean },
): Chunks {
  const layout = new TableLayout(isInMemory(batches) ? Infinity : STREAMED_WIDTH_MAX);
  const format = (row: string[]): string =>
    hasBorders ? layout.borderedLine(row) : layout.borderlessLine(row);
  const header = columns.map(shown);
  let count = 0;
  for await (const batch of batches) {
    const rows = batch.map((row) => row.map(shown));
    if (hasBorders) layout.fit([header, ...rows]);
    else layout.fitBorderless([header, ...rows]);
    const isFirstBatch = count === 0;
    if (isFirstBatch && hasBorders) {
      yield layout.rule("top") + format(header) + layout.rule("middle");
    } else if (isFirstBatch && hasHeaders) {
      yield format(header);
    }
    count += rows.length;
    yield rows.map(format).join("");
  }
  yield hasBorders ? layout.rule("bottom") : `(${counted(count, "row")})\n`;
}
