/**
 * Types of the JSON responses with which the cluster's web page shows SQL tables and the state of a
 * typed state machine. Stored text is escaped as in live_keys.ts, and a failed request returns the
 * `KeysFailure` of that file.
 *
 * @module
 */
import type { KeyLink } from "./live_keys.ts";

export interface LiveCell {
  readonly type: "null" | "number" | "text" | "blob";
  readonly text: string;
  /** The size of the whole value. Present only if `text` is truncated. */
  readonly bytes?: number;
  /** True if `text` shows some bytes as `\xNN`. */
  readonly isEscaped?: boolean;
}

/** One page of a table. */
export interface LiveRows {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly LiveCell[])[];
  /** The number of rows before this page, from the URL parameter `skip`. */
  readonly skip: number;
  /** The number of rows on a full page. */
  readonly limit: number;
  readonly more: boolean;
  readonly notes?: readonly string[];
}

/** The response of `/live/sql/tables`. `id` is a table's exact name, and `label` is for display. */
export interface LiveTables {
  readonly tables: readonly (KeyLink & { readonly isView: boolean })[];
  readonly more: boolean;
}

/** The response of `/live/state`. */
export interface LiveState {
  /** JSON in the encoding of `raft export`. Null if the state is too large. */
  readonly json: string | null;
}
