/**
 * The report of a rehearsal: data that `raft rehearse -o json` prints as it is.
 *
 * @module
 */
import type { Index, LogTimeMs, MachineVersion } from "../../base/types.ts";

/**
 * What a rehearsal checks.
 *
 * - `old_snapshot`: the new code reads the snapshots of the code in force
 * - `throws`: it takes every entry
 * - `same_rules`: as the version in force it answers the same, and has the same state
 * - `deterministic`: it does the same at another time and with other random numbers
 * - `round_trip`: it goes on from its own snapshots as if nothing had happened
 * - `way_back`: so does the code in force, from the snapshots of the new code
 * - `speed`: no entry holds up a heartbeat, or takes far longer than it did
 */
export type RehearsalCheck =
  | "old_snapshot"
  | "throws"
  | "same_rules"
  | "deterministic"
  | "round_trip"
  | "way_back"
  | "speed";

/** Something that a rehearsal has found. Bytes are shown as text or hexadecimal, and shortened. */
export interface RehearsalFinding {
  /** Which check has found it. */
  readonly check: RehearsalCheck;
  /** What happened, as a sentence. */
  readonly message: string;
  /** The entry at or behind which it showed; 0 before the first. */
  readonly index: Index;
  /** The version that the machine acted as. */
  readonly version: MachineVersion;
  /** The command of that entry, where it is that one which is meant. */
  readonly command?: string;
  /** What the code in force gave, or the first run of the new code. */
  readonly expected?: string;
  /** What came in its place. */
  readonly found?: string;
  /** Where in the code it was thrown. */
  readonly stack?: readonly string[];
  /** What can be done. */
  readonly fix?: string;
}

/** The run by the rules of a version that is not in force yet. */
export interface RehearsedVersion {
  /** The newest version of the new code. */
  readonly version: MachineVersion;
  /** How many commands it answers in another way, or refuses; that is what a version is for. */
  readonly changedAnswers: number;
  /** The first of them. */
  readonly firstChange: RehearsalFinding | null;
}

/** What a rehearsal has tried, and found. */
export interface RehearsalReport {
  /** Whether there is no fault. */
  readonly ok: boolean;
  /** Why the new code must not be deployed. */
  readonly faults: readonly RehearsalFinding[];
  /** What may be harmless, and is worth a look. */
  readonly warnings: readonly RehearsalFinding[];
  /** The checks that were made, whatever they found. */
  readonly checks: readonly RehearsalCheck[];
  /** What could not be tried, and why. */
  readonly notes: readonly string[];
  /** Where snapshot and entries are from, in words. */
  readonly origin: string;
  /** The last entry of the snapshot that it began with; 0 where it began with the first entry. */
  readonly snapshotIndex: Index;
  /** The last entry. */
  readonly lastIndex: Index;
  /** How many of the entries are commands, repeated ones and those about sessions included. */
  readonly commands: number;
  /** How many are ticks. */
  readonly ticks: number;
  /** The log time of the first and the last command; null without commands. */
  readonly logTime: { readonly firstMs: LogTimeMs; readonly lastMs: LogTimeMs } | null;
  /**
   * The dates by which these two had been sent, where a running cluster was asked. They may be
   * older: log time stands still while there is no leader.
   */
  readonly sentBy: { readonly first: string; readonly last: string } | null;
  /** The version in force at the last entry. */
  readonly version: MachineVersion;
  /** Null where the new code has no later one, or did not come so far. */
  readonly next: RehearsedVersion | null;
  /** How long all entries took, in milliseconds; null for code that did not run. */
  readonly applyMs: { readonly old: number | null; readonly new: number | null };
}
