/**
 * Checks that the log time of a witness's base (a snapshot without data) is not earlier than that
 * of the base's last entry. Otherwise log time would go backwards if the witness became leader.
 * Such elections are rare, so every base is checked directly.
 *
 * @module
 */
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { EntryHeader } from "../../../core/storage/log/log.ts";
import type { LogTimeMs } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

export class LogTimeRule {
  /** Keyed by index and term. */
  readonly #entryLogTimesMs = new Map<string, LogTimeMs>();

  onAppended(
    { index, term, timestampMs }: Pick<EntryHeader, "index" | "term" | "timestampMs">,
  ): void {
    this.#entryLogTimesMs.set(`${index}/${term}`, timestampMs);
  }

  onBase(base: Pick<SnapshotMeta, "lastIncludedIndex" | "lastIncludedTerm" | "logTimeMs">): void {
    const { lastIncludedIndex: index, lastIncludedTerm: term, logTimeMs } = base;
    const entryMs = this.#entryLogTimesMs.get(`${index}/${term}`) ?? 0;
    if (logTimeMs >= entryMs) return;
    throw new PropertyViolation(
      "Log time",
      `the base of entry ${index} has log time ${logTimeMs} ms, but the entry itself has ` +
        `${entryMs} ms`,
    );
  }
}
