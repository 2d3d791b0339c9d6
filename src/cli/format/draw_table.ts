/**
 * Lays out text in columns, with borders for `-o table` or without them.
 *
 * @module
 */
import type { Style } from "./style.ts";
import { displayWidth, padToWidth } from "./text_width.ts";

type Row = readonly string[];

/** The left, inner and right joints of each horizontal line. */
const JOINTS = { top: "┌┬┐", middle: "├┼┤", bottom: "└┴┘" } as const;

/** The column widths of one table. They can grow while a streamed table is printed. */
export class TableLayout {
  readonly #widths: number[] = [];
  readonly #widthMax: number;

  /** A cell that is wider than `widthMax` overflows its column. */
  constructor(widthMax = Infinity) {
    this.#widthMax = widthMax;
  }

  /** Widens the columns so that these rows fit. */
  fit(rows: readonly Row[]): void {
    const widths = this.#widths;
    for (const row of rows) {
      for (let at = 0; at < row.length; at += 1) {
        widths[at] = Math.min(this.#widthMax, Math.max(widths[at] ?? 0, displayWidth(row[at]!)));
      }
    }
  }

  /** Like `fit`, for `borderlessLine`. Nothing follows the last column, so it needs no width. */
  fitBorderless(rows: readonly Row[]): void {
    this.fit(rows.map((row) => row.slice(0, -1)));
  }

  rule(position: keyof typeof JOINTS): string {
    const [left, inner, right] = JOINTS[position];
    return `${left}${this.#widths.map((width) => "─".repeat(width + 2)).join(inner)}${right}\n`;
  }

  borderedLine(row: Row): string {
    const cells = this.#widths.map((width, at) => padToWidth(row[at] ?? "", width));
    return `│ ${cells.join(" │ ")} │\n`;
  }

  borderlessLine(row: Row): string {
    const lastAt = row.length - 1;
    const cells = row.map((cell, at) => at === lastAt ? cell : padToWidth(cell, this.#widths[at]!));
    return `${cells.join("  ").trimEnd()}\n`;
  }
}

/** Returns one row for each line of the tallest cell. */
function splitIntoLines(row: Row): Row[] {
  if (!row.some((cell) => cell.includes("\n"))) return [row];
  const cells = row.map((cell) => cell.split("\n"));
  const length = Math.max(...cells.map((lines) => lines.length));
  return Array.from({ length }, (_, line) => cells.map((lines) => lines[line] ?? ""));
}

/** Draws a table with borders, and a line between any two rows. */
export function drawTable(
  { columns, rows }: { readonly columns: Row; readonly rows: readonly Row[] },
  style: Style,
): string {
  const header = splitIntoLines(columns).map((line) => line.map(style.bold));
  const blocks = [header, ...rows.map(splitIntoLines)];
  const layout = new TableLayout();
  for (const lines of blocks) layout.fit(lines);
  const texts = blocks.map((lines) => lines.map((line) => layout.borderedLine(line)).join(""));
  return layout.rule("top") + texts.join(layout.rule("middle")) + layout.rule("bottom");
}

/** Aligns rows without borders. The result has no final line break. */
export function alignColumns(rows: readonly Row[]): string {
  const layout = new TableLayout();
  layout.fitBorderless(rows);
  return rows.map((row) => layout.borderlessLine(row)).join("").slice(0, -1);
}
