/**
 * Types of the JSON responses for the SQL view and the state view of the live page. Stored text is
 * escaped as in live_keys.ts, and a failure is a `KeysFailure`.
 *
 * @module
 */
import type { KeyLink } from "./live_keys.ts";

export interface LiveCell {
  readonly type: "null" | "number" | "text" | "blob";
  readonly text: string;
  /** The size of the whole value. Present only if `text` is truncated. */
  readonly bytes?: number;
}

/** One page of a table. */
export interface LiveRows {
  readonly columns: readonly string[];
  readonly rows: readonly (readonly LiveCell[])[];
  /** If true, add the number of rows to `skip` to get the next page. */
  readonly more: boolean;
  readonly notes?: readonly string[];
}

/** The response of `/live/sql/tables`. An id is the exact name. */
export interface LiveTables {
  readonly tables: readonly (KeyLink & { readonly isView: boolean })[];
  readonly more: boolean;
}

/** The response of `/live/state`. */
export interface LiveState {
  /** JSON in the encoding of `raft export`. Null if the state is too large. */
  readonly json: string | null;
}
