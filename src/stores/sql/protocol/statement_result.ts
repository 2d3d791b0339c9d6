/**
 * The result of a statement in Hrana, the JSON protocol of libSQL's clients. An integer arrives as
 * text, so that it keeps all 64 bits.
 *
 * @module
 */
import { fromBase64 } from "../../../base/text/base64.ts";
import type { SqlValue } from "../../../adapters/process/node_sqlite.ts";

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

export function decodeCell(cell: Value): SqlValue {
  if (cell.type === "null") return null;
  if (cell.type === "blob") return fromBase64(cell.base64) as Uint8Array;
  return cell.type === "integer" ? BigInt(cell.value) : cell.value;
}
