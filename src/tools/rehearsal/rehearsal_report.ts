/**
 * The report of a rehearsal. `raft rehearse -o json` prints this data unchanged.
 *
 * @module
 */
import type { Index, LogTimeMs, MachineVersion } from "../../base/types.ts";

/**
 * The checks of a rehearsal. The old code is the release that the cluster runs now, and the new
 * code is the release under test.
 *
 * - `old_snapshot`: The new code can restore the snapshots of the old code.
 * - `throws`: The new code applies every entry without throwing.
 * - `same_rules`: At the active version, the new code has the same results and state as the old
 *   code.
 * - `deterministic`: The new code behaves the same with a different clock and different random
 *   numbers.
 * - `round_trip`: The new code behaves the same after restoring its own snapshots.
 * - `way_back`: The old code can continue from the snapshots of the new code, so a rollback is
 *   possible.
 * - `speed`: No entry takes longer than the heartbeat interval, or much longer than with the old
 *   code.
 */
export type RehearsalCheck =
  | "old_snapshot"
  | "throws"
  | "same_rules"
  | "deterministic"
  | "round_trip"
  | "way_back"
  | "speed";

/** A fault or warning. Bytes are shown as text or hexadecimal, and long values are shortened. */
export interface RehearsalFinding {
  /** The check that produced this finding. */
  readonly check: RehearsalCheck;
  /** A sentence that describes the problem. */
  readonly message: string;
  /** The log entry at or after which the problem appeared, or 0 if it preceded all entries. */
  readonly index: Index;
  /** The state machine version that was active at that entry. */
  readonly version: MachineVersion;
  /** The command at `index`, if the problem can be attributed to that entry. */
  readonly command?: string;
  /** The expected value, from the old code or from the first run of the new code. */
  readonly expected?: string;
  /** The actual value, or the message of the exception. */
  readonly found?: string;
  /** The stack frames of the exception, if the code threw one. */
  readonly stack?: readonly string[];
  /** A suggested fix. */
  readonly fix?: string;
}

/**
 * The result of replaying the commands with a state machine version that the cluster has not
 * activated yet.
 */
export interface RehearsedVersion {
  /** The newest version that the new code supports. */
  readonly version: MachineVersion;
  /**
   * The number of commands that this version rejects or for which it returns a different result.
   * Such changes are expected in a new version, and are not faults.
   */
  readonly changedAnswers: number;
  /** The first changed result, or null if no result changed. */
  readonly firstChange: RehearsalFinding | null;
}

/** The result of a rehearsal: what was tested, and which problems were found. */
export interface RehearsalReport {
  /** True if no fault was found. */
  readonly ok: boolean;
  /** The problems that make the new code unsafe to deploy. */
  readonly faults: readonly RehearsalFinding[];
  /** The problems that may be harmless, but that you should review. */
  readonly warnings: readonly RehearsalFinding[];
  /** The checks that were performed, whether they passed or failed. */
  readonly checks: readonly RehearsalCheck[];
  /** Sentences that explain what could not be tested, and why. */
  readonly notes: readonly string[];
  /** The source of the snapshot and the log entries. */
  readonly origin: string;
  /** The last index of the starting snapshot, or 0 if the replay started at the first entry. */
  readonly snapshotIndex: Index;
  /** The last log index that the rehearsal covered. */
  readonly lastIndex: Index;
  /** The number of commands, including duplicates and session management commands. */
  readonly commands: number;
  /** The number of entries that are ticks, which only advance log time. */
  readonly ticks: number;
  /** The log time of the first and the last command, or null if there are no commands. */
  readonly logTime: { readonly firstMs: LogTimeMs; readonly lastMs: LogTimeMs } | null;
  /**
   * The latest dates at which the first and the last command can have been sent, in ISO 8601
   * format. The commands may be older, because log time stops while there is no leader. Null if
   * there are no commands, or if the source is not a running cluster.
   */
  readonly sentBy: { readonly first: string; readonly last: string } | null;
  /** The state machine version that is active at the last entry. */
  readonly version: MachineVersion;
  /**
   * The result of testing the upgrade to the newest version. Null if the new code has no version
   * later than `version`, or if an earlier fault prevented the test.
   */
  readonly next: RehearsedVersion | null;
  /**
   * The total time that the old and the new code took to apply all entries, in milliseconds. Null
   * for code that did not run.
   */
  readonly applyMs: { readonly old: number | null; readonly new: number | null };
}
