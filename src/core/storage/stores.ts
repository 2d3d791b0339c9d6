/**
 * Consistency checks between the stores of a node: its log, its hard state and its newest snapshot.
 *
 * # Crash safety
 *
 * After taking or receiving a snapshot, a node makes the snapshot durable before it changes the
 * log. The snapshot is the commit point. So at startup the log may not reflect the snapshot yet:
 *
 * - The log still contains some or all of the entries that the snapshot covers. Compaction had not
 *   finished, and the log is left unchanged.
 * - The log ends before the snapshot's last entry, or has a different term at that index. The
 *   snapshot came from a leader, and the log is obsolete. It is emptied, and restarts after the
 *   snapshot.
 * - There is a gap between the snapshot and the log. A crash cannot cause this, so it is rejected
 *   as corruption.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "./storage_advice.ts";
import { assert } from "../../base/assert.ts";
import { BadDataError } from "../../base/errors.ts";
import type { Index, Term } from "../../base/types.ts";
import type { DataDirectory } from "./directory/data_directory.ts";
import type { HardState, HardStateStore } from "./directory/hard_state_store.ts";
import type { Log } from "./log/log.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";
import type { SnapshotStore } from "./snapshots/snapshot_store.ts";

export interface RaftStorage {
  readonly directory: DataDirectory;
  readonly log: Log;
  readonly hardState: HardStateStore;
  readonly snapshots: SnapshotStore;
}

/** Describes the gap between the snapshot and the log, or returns null if there is none. */
export function describeLogGap(
  { firstIndex }: Pick<Log, "firstIndex">,
  snapshot: SnapshotMeta | null,
): string | null {
  if (firstIndex <= (snapshot?.lastIncludedIndex ?? 0) + 1) return null;
  const what = snapshot === null
    ? "there is no snapshot"
    : `the newest snapshot ends at index ${snapshot.lastIncludedIndex}`;
  return `starts at index ${firstIndex}, and ${what}`;
}

/** Throws a BadDataError if entries are missing between the snapshot and the log. */
export function checkNoGap(log: Log, snapshot: SnapshotMeta | null): void {
  const gap = describeLogGap(log, snapshot);
  if (gap === null) return;
  const missing = (snapshot?.lastIncludedIndex ?? 0) + 1;
  throw new BadDataError(
    `Cannot use the log: it ${gap}, so the entries starting at index ${missing} are missing`,
    DAMAGED_DIRECTORY_FIX,
  );
}

/**
 * Durably empties the log if it does not continue from the snapshot. The caller must have verified
 * the snapshot's contents first.
 *
 * @returns True if the log was emptied.
 */
export async function discardStaleLog(log: Log, snapshot: SnapshotMeta): Promise<boolean> {
  if (continuesFrom(log, snapshot)) return false;
  await restartLogAfter(log, snapshot);
  return true;
}

/** True if the log contains the snapshot's last entry, or starts directly after it. */
export function continuesFrom(log: Log, snapshot: SnapshotMeta): boolean {
  const { lastIncludedIndex, lastIncludedTerm } = snapshot;
  assert(
    log.firstIndex <= lastIncludedIndex + 1,
    () => `the log starts at ${log.firstIndex}, not directly after the snapshot`,
  );
  if (log.firstIndex === lastIncludedIndex + 1) return true;
  const term = log.lastIndex < lastIncludedIndex ? null : termAt(log, lastIncludedIndex);
  return term === lastIncludedTerm;
}

/**
 * Durably empties the log, so that its next entry follows `lastIncludedIndex`. The log is empty as
 * soon as this function returns, and entries may be appended before the promise resolves.
 */
export async function restartLog(log: Log, lastIncludedIndex: Index): Promise<void> {
  // Two steps are needed, because `truncatePrefix` keeps the entries after the prefix. A crash
  // between the steps leaves a short log, which the next startup resets again. The first step keeps
  // entry 1, because that startup would take a log with the last index 0 for a lost one.
  const keepsFirstEntry = log.firstIndex === 1 && log.lastIndex >= 1 && lastIncludedIndex > 1;
  const steps = [log.truncateSuffix(keepsFirstEntry ? 1 : log.firstIndex - 1)];
  if (log.firstIndex <= lastIncludedIndex) steps.push(log.truncatePrefix(lastIncludedIndex + 1));
  assert(
    log.firstIndex === lastIncludedIndex + 1,
    () => `the log starts at ${log.firstIndex}, not directly after the snapshot`,
  );
  await Promise.all(steps);
}

/**
 * Durably empties the log after a snapshot from the leader, like {@linkcode restartLog}. If a
 * witness's log ends before the snapshot, one truncation is enough, which saves syncs.
 */
export function restartLogAfter(log: Log, snapshot: SnapshotMeta): Promise<void> {
  const { lastIncludedIndex, isBase = false } = snapshot;
  if (isBase && log.lastIndex < lastIncludedIndex) return log.truncatePrefix(lastIncludedIndex + 1);
  return restartLog(log, lastIncludedIndex);
}

/** Returns the term of an entry that was already in the log when the log was opened. */
export function termAt(log: Log, index: Index): Term {
  assert(index >= log.firstIndex, () => `index ${index} is before ${log.firstIndex}`);
  assert(index <= log.lastIndex, () => `index ${index} is after ${log.lastIndex}`);
  const run = log.recovery.termRuns.findLast(({ firstIndex }) => firstIndex <= index);
  assert(run !== undefined, () => `the term of index ${index} is unknown`);
  return run.term;
}

/**
 * Returns a description of the problem if the log or the snapshot has a higher term than the hard
 * state, or else null.
 *
 * A term is saved before any entry of that term. So a lower term means that the hard state was lost
 * or replaced. A vote may have been lost with it, and the node could vote twice.
 */
export function describeStaleTerm(
  { currentTerm }: HardState,
  log: { readonly lastIndex: Index; readonly lastTerm: Term },
  snapshot: SnapshotMeta | null,
): string | null {
  // A new node writes its first entry before its first hard state, and has not voted yet.
  if (currentTerm === 0 && log.lastIndex <= 1 && snapshot === null) return null;
  const isInLog = snapshot === null || log.lastTerm >= snapshot.lastIncludedTerm;
  const term = isInLog ? log.lastTerm : snapshot.lastIncludedTerm;
  const index = isInLog ? log.lastIndex : snapshot.lastIncludedIndex;
  if (currentTerm >= term) return null;
  return `its term is ${currentTerm}, but entry ${index} has term ${term}`;
}

/** Throws a BadDataError if the log or the snapshot has a higher term than the hard state. */
export function checkTerm(state: HardState, log: Log, snapshot: SnapshotMeta | null): void {
  const lastTerm = log.recovery.termRuns.at(-1)?.term ?? 0;
  const stale = describeStaleTerm(state, { lastIndex: log.lastIndex, lastTerm }, snapshot);
  if (stale === null) return;
  throw new BadDataError(
    `The hard state (term and vote) is older than the log: ${stale}`,
    DAMAGED_DIRECTORY_FIX,
  );
}
