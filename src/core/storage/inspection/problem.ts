/**
 * The problems that can be found in a data directory. `raft log verify` prints one line for each.
 *
 * @module
 */
import type { Index } from "../../../base/types.ts";

/** The type of a problem. Scripts depend on these strings, so they must not change. */
export type ProblemKind =
  /** A file has a newer format version than this build supports. It is not corrupt. */
  | "newer_format"
  /** The operating system cannot read the file. */
  | "unreadable"
  /** A required file is missing. */
  | "missing_file"
  | "bad_identity"
  /**
   * One or both copies of the hard state are corrupt. A node repairs a single corrupt copy at
   * startup.
   */
  | "bad_hard_state"
  /**
   * The term in the hard state is lower than a term in the log or a snapshot, so a vote may have
   * been lost.
   */
  | "stale_hard_state"
  | "bad_segment_header"
  | "renamed_segment"
  /** The directory contains a segment of another log. */
  | "foreign_segment"
  | "missing_segment"
  /** The header of a write unit is corrupt or missing. */
  | "bad_unit_header"
  /** The file ends inside a write unit that was already durable. */
  | "cut_unit"
  /**
   * The sector map, padding or trailer of a write unit is corrupt, but all its records are valid.
   */
  | "bad_unit"
  | "bad_record"
  /** The checksums are correct, but the entries do not continue the previous entries. */
  | "bad_entries"
  /** The end marker after the entries of a closed segment is corrupt. */
  | "bad_seal"
  /** Non-zero bytes in an area that must contain zeros. */
  | "stray_bytes"
  | "bad_snapshot"
  /** A snapshot belongs to another cluster. */
  | "foreign_snapshot"
  /** There is a gap between the newest snapshot and the start of the log. */
  | "missing_entries"
  /** The node was a member, but neither its log nor its snapshot contains a configuration. */
  | "missing_configuration"
  /** The log or snapshot comes from another data directory, according to its configurations. */
  | "foreign_log"
  /** The payload of a configuration entry cannot be decoded. */
  | "bad_configuration";

export interface Problem {
  /** The affected file: the name of a segment, or a path relative to the data directory. */
  readonly segment: string;
  /** The byte offset in the file. */
  readonly offset: number;
  /** The first affected entry, if the file contains entries. */
  readonly index?: Index;
  /** The last affected entry, if it is known. */
  readonly lastIndex?: Index;
  readonly kind: ProblemKind;
  /** True if a node can still start, and no entry, vote or snapshot is affected. */
  readonly isHarmless?: boolean;
  /** For `unreadable`: the operating system's error code, such as `EACCES`, if there is one. */
  readonly code?: string;
  /** A human-readable description. */
  readonly message: string;
}
