/**
 * Checks the log time of a witness's base, which is a snapshot that has a log position but no data.
 *
 * A witness that becomes leader continues from the log time of its base. If that time were earlier
 * than the time of the base's last entry, log time would go backwards. A witness rarely becomes
 * leader without entries after its base, so every base is checked directly.
 *
 * @module
 */
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { EntryHeader } from "../../../core/storage/log/log.ts";
import type { LogTimeMs } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

/**
 * Checks that the base of a witness has a log time no earlier than the entry at which the base
 * ends.
 */
export class LogTimeRule {
  /** The log time of every entry written, keyed by index and term. */
  readonly #timesMs = new Map<string, LogTimeMs>();

  /** Records the log time of an entry that a node appended. */
  onAppended(
    { index, term, timestampMs }: Pick<EntryHeader, "index" | "term" | "timestampMs">,
  ): void {
    this.#timesMs.set(`${index}/${term}`, timestampMs);
  }

  /** Checks the base after which a witness's log starts. */
  onBase(base: Pick<SnapshotMeta, "lastIncludedIndex" | "lastIncludedTerm" | "logTimeMs">): void {
    const { lastIncludedIndex: index, lastIncludedTerm: term, logTimeMs } = base;
    const entryMs = this.#timesMs.get(`${index}/${term}`) ?? 0;
    if (logTimeMs >= entryMs) return;
    throw new PropertyViolation(
      "Log time",
      `the base of entry ${index} has log time ${logTimeMs} ms, but the entry itself has ` +
        `${entryMs} ms`,
    );
  }
}
