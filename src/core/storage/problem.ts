/**
 * The problems that can be found in a data directory. `raft log verify` prints one line for each.
 *
 * @module
 */
import type { Index } from "../../base/types.ts";

/** Scripts depend on these strings, so they must not change. */
export type ProblemKind =
  /** The file is too new for this build. It is not corrupt. */
  | "newer_format"
  | "unreadable"
  | "missing_file"
  | "bad_identity"
  /** One or both copies are corrupt. A node repairs a single corrupt copy at startup. */
  | "bad_hard_state"
  /** The log or a snapshot has a higher term than the hard state, so a vote may have been lost. */
  | "stale_hard_state"
  | "bad_segment_header"
  | "renamed_segment"
  | "foreign_segment"
  | "missing_segment"
  /** The header of a write unit is corrupt or missing. */
  | "bad_unit_header"
  /** The file ends inside a write unit that was already durable. */
  | "cut_unit"
  /** The sector map, padding or trailer of a write unit is corrupt, but its records are valid. */
  | "bad_unit"
  | "bad_record"
  /** The checksums are correct, but the entries do not continue the previous entries. */
  | "bad_entries"
  /** The end marker after the entries of a closed segment is corrupt. */
  | "bad_seal"
  /** Non-zero bytes in an area that must contain zeros. */
  | "stray_bytes"
  | "bad_snapshot"
  | "foreign_snapshot"
  | "bad_database"
  /** There is a gap between the newest snapshot and the start of the log. */
  | "missing_entries"
  /** The node was a member, but neither its log nor its snapshot contains a configuration. */
  | "missing_configuration"
  /** The log or snapshot comes from another data directory. */
  | "foreign_log"
  | "bad_configuration";

export interface Problem {
  /** The affected file: the name of a segment, or a path relative to the data directory. */
  readonly segment: string;
  readonly offset: number;
  /** The first and last affected entry, if they are known. */
  readonly index?: Index;
  readonly lastIndex?: Index;
  readonly kind: ProblemKind;
  /** True if a node can still start, and no entry, vote or snapshot is affected. */
  readonly isHarmless?: boolean;
  /** For `unreadable`: the operating system's error code, such as `EACCES`. */
  readonly code?: string;
  readonly message: string;
}
