/**
 * Converts the Hrana result of a statement to the CLI's output formats.
 *
 * @module
 */
import { toBase64 } from "../../../../base/runtime/base64.ts";
import { counted } from "../../../../base/counted.ts";
import { fromBase64, printable, toBytes } from "../../bytes_text.ts";
import type { CommandContext } from "../../command.ts";
import type { Json } from "../../format/json.ts";
import { alignColumns } from "../../format/style.ts";

type Value =
  | { readonly type: "null" }
  | { readonly type: "integer" | "text"; readonly value: string }
  | { readonly type: "float"; readonly value: number }
  | { readonly type: "blob"; readonly base64: string };

export interface StatementResult {
  readonly cols: readonly { readonly name: string }[];
  readonly rows: readonly (readonly Value[])[];
  readonly "affected_row_count": number;
}

/** A number that a JSON parser would round or reject becomes a string. */
function cellToJson(cell: Value): Json {
  switch (cell.type) {
    case "null":
      return null;
    case "text":
      return cell.value;
    case "integer":
      return Number.isSafeInteger(Number(cell.value)) ? Number(cell.value) : cell.value;
    case "float":
      return Number.isFinite(cell.value) ? cell.value : String(cell.value);
    case "blob":
      // Hrana omits the padding.
      return { value: toBase64(fromBase64(cell.base64)), encoding: "base64" };
  }
}

const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

function cellToText(cell: Value): string | null {
  if (cell.type === "null") return null;
  if (cell.type === "float") return String(cell.value).replace(/^-?\d+$/, "$&.0");
  if (cell.type !== "blob") return cell.value;
  return `x'${Array.from(fromBase64(cell.base64), (byte) => HEX[byte]).join("")}'`;
}

/** @param isListing True for the result of a dot command, which is printed without a header. */
export async function printResult(
  context: CommandContext,
  { cols, rows, affected_row_count: changes }: StatementResult,
  { isListing }: { readonly isListing: boolean },
): Promise<void> {
  const { field, output } = context.globals;
  const columns = cols.map(({ name }) => name);
  if (columns.length === 0 && (field === undefined ? !context.isJson : field !== "changes")) return;
  if (context.isJson || field !== undefined) {
    const document = { columns, rows: rows.map((row) => row.map(cellToJson)), changes };
    return await (field === undefined ? context.emitJson(document) : context.print({ document }));
  }
  const cells = rows.map((row) => row.map(cellToText));
  const { isTerminal } = context.host.standardOutput;
  const shown = (text: string | null): string => printable(toBytes(text ?? "NULL"));
  if (output === "text" && (isListing || !isTerminal)) {
    const text = cells.map((row) => `${row.join("|")}\n`).join("");
    const safeText = isTerminal ? text.replace(/[^\n\t]+/g, shown) : text;
    return await context.print({ document: {}, text: safeText });
  }
  const table = { columns: columns.map(shown), rows: cells.map((row) => row.map(shown)) };
  const text = `${alignColumns([table.columns, ...table.rows])}\n(${counted(rows.length, "row")})`;
  await context.print({ document: {}, table, text });
}
