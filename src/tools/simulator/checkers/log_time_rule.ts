/**
 * The rule for the log time of a witness's base. A witness that leads goes on from that time, so
 * with an earlier one than that of the entry, time would fall along the log. It seldom leads with
 * nothing behind its base: so the base itself is checked, and not only what comes of it.
 *
 * @module
 */
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { EntryHeader } from "../../../core/storage/log/log.ts";
import type { LogTimeMs } from "../../../base/types.ts";
import { PropertyViolation } from "./raft_properties.ts";

/** Remembers the log time of every entry that was written. */
export class LogTimeRule {
  /** By index and term. */
  readonly #timesMs = new Map<string, LogTimeMs>();

  /** A node wrote an entry to its log. */
  onAppended(
    { index, term, timestampMs }: Pick<EntryHeader, "index" | "term" | "timestampMs">,
  ): void {
    this.#timesMs.set(`${index}/${term}`, timestampMs);
  }

  /** A witness's log begins behind this base. */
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
