/**
 * Draws a table with borders, for `-o table`.
 *
 * @module
 */
import type Table from "cli-table3";
import type { Style } from "./style.ts";

/** The layout of cli-table3 takes quadratic time, so a long table is drawn in chunks. */
const CHUNK_ROWS = 100;
/** The top border of a later chunk is the line between two rows. */
const CONTINUED = { "top-left": "├", "top-mid": "┼", "top-right": "┤" };

/** Cached, because on Node.js even a repeated `import()` takes real time. */
let library: Promise<{ default: typeof Table }> | undefined;

export async function drawTable(
  { columns, rows }: {
    readonly columns: readonly string[];
    readonly rows: readonly (readonly string[])[];
  },
  style: Style,
): Promise<string> {
  const { default: Drawing } = await (library ??= import("cli-table3"));
  const draw = (chunk: number, colWidths: number[]): { text: string; widths: number[] } => {
    const drawing = new Drawing({
      ...(chunk === 0 ? { head: columns.map(style.bold) } : { chars: CONTINUED }),
      colWidths,
      style: { head: [], border: [] },
    });
    const start = chunk * CHUNK_ROWS;
    for (const row of rows.slice(start, start + CHUNK_ROWS)) drawing.push([...row]);
    // `toString` computes the missing widths.
    return { text: drawing.toString(), widths: drawing.options.colWidths as number[] };
  };
  const length = Math.max(1, Math.ceil(rows.length / CHUNK_ROWS));
  const drafts = Array.from({ length }, (_, chunk) => draw(chunk, []));
  const widths = columns.map((_, column) =>
    drafts.reduce((widest, draft) => Math.max(widest, draft.widths[column] ?? 0), 0)
  );
  return drafts.map((draft, chunk) => {
    const { text } = draft.widths.join() === widths.join() ? draft : draw(chunk, widths);
    return chunk === length - 1 ? `${text}\n` : text.slice(0, text.lastIndexOf("\n") + 1);
  }).join("");
}
