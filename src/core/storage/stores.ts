/**
 * The stores of a node, which must fit together: its log, its hard state and its newest snapshot.
 *
 * # What a crash leaves
 *
 * A node makes a snapshot durable, by itself or from its leader, before it changes its log: the
 * snapshot is the commit point. So at a start the log may still be that of before:
 *
 * - It holds what the snapshot covers, or the end of it: nothing was removed yet, or only a part.
 *   It stays as it is.
 * - It ends before the snapshot, or has an entry of another term where the snapshot ends: the
 *   snapshot came from a leader. Nothing in this log is needed; it is emptied, and starts behind
 *   the snapshot.
 * - It starts behind the snapshot with a gap: no crash leaves that. It is refused.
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

/** The stores of a node. */
export interface RaftStorage {
  readonly directory: DataDirectory;
  readonly log: Log;
  readonly hardState: HardStateStore;
  readonly snapshots: SnapshotStore;
}

/**
 * Says of a log that does not reach back to the snapshot, or to its first entry without one, where
 * it starts; null where no entries are missing.
 */
export function gapOf(
  { firstIndex }: Pick<Log, "firstIndex">,
  snapshot: SnapshotMeta | null,
): string | null {
  if (firstIndex <= (snapshot?.lastIncludedIndex ?? 0) + 1) return null;
  const what = snapshot === null
    ? "there is no snapshot"
    : `the newest snapshot ends at index ${snapshot.lastIncludedIndex}`;
  return `starts at index ${firstIndex}, and ${what}`;
}

/**
 * Refuses a log with a gap before it.
 *
 * @throws {BadDataError} If entries are missing.
 */
export function checkNoGap(log: Log, snapshot: SnapshotMeta | null): void {
  const gap = gapOf(log, snapshot);
  if (gap === null) return;
  const missing = (snapshot?.lastIncludedIndex ?? 0) + 1;
  throw new BadDataError(
    `Cannot use the log: it ${gap}, so the entries starting at index ${missing} are missing`,
    DAMAGED_DIRECTORY_FIX,
  );
}

/**
 * Empties a log that does not go on from the snapshot, durably. The state of the snapshot must have
 * been verified before.
 *
 * @returns Whether it was emptied.
 */
export async function discardStaleLog(log: Log, snapshot: SnapshotMeta): Promise<boolean> {
  const { lastIncludedIndex, lastIncludedTerm } = snapshot;
  assert(log.firstIndex <= lastIncludedIndex + 1, () => `the log starts at ${log.firstIndex}`);
  if (log.firstIndex === lastIncludedIndex + 1) return false;
  const term = log.lastIndex < lastIncludedIndex ? null : termAt(log, lastIncludedIndex);
  if (term === lastIncludedTerm) return false;
  await restartLogBehind(log, snapshot);
  return true;
}

/**
 * Empties a log, durably; its next entry is the one behind `lastIncludedIndex`. The log is empty
 * when this returns, and entries may be appended before it resolves.
 */
export async function restartLog(log: Log, lastIncludedIndex: Index): Promise<void> {
  // In two steps, for a prefix that is cut leaves what is behind it. A crash between them leaves
  // an empty log, which is restarted at the next start.
  const steps = [log.truncateSuffix(log.firstIndex - 1)];
  if (log.firstIndex <= lastIncludedIndex) steps.push(log.truncatePrefix(lastIncludedIndex + 1));
  assert(log.firstIndex === lastIncludedIndex + 1, () => `the log starts at ${log.firstIndex}`);
  await Promise.all(steps);
}

/**
 * Empties a log for a snapshot from the leader, as {@linkcode restartLog} does. The log of a
 * witness ends before its base as a rule: then one step does it, with fewer syncs.
 */
export function restartLogBehind(log: Log, snapshot: SnapshotMeta): Promise<void> {
  const { lastIncludedIndex, isBase = false } = snapshot;
  if (isBase && log.lastIndex < lastIncludedIndex) return log.truncatePrefix(lastIncludedIndex + 1);
  return restartLog(log, lastIncludedIndex);
}

/** The term of an entry that was held when the log was opened. */
export function termAt(log: Log, index: Index): Term {
  assert(index >= log.firstIndex, () => `index ${index} is before ${log.firstIndex}`);
  assert(index <= log.lastIndex, () => `index ${index} is after ${log.lastIndex}`);
  const run = log.recovery.termRuns.findLast(({ firstIndex }) => firstIndex <= index);
  assert(run !== undefined, () => `no term is known of index ${index}`);
  return run.term;
}

/**
 * Says which term of the log or the snapshot is above that of the hard state; null where none is.
 * The term was durable before any entry of it, so the hard state was lost or replaced, and with it
 * perhaps a vote: this node could vote twice.
 */
export function staleTermOf(
  { currentTerm }: HardState,
  log: { readonly lastIndex: Index; readonly lastTerm: Term },
  snapshot: SnapshotMeta | null,
): string | null {
  // The first entry is written before the first hard state; no vote was cast then.
  if (currentTerm === 0 && log.lastIndex <= 1 && snapshot === null) return null;
  const isInLog = snapshot === null || log.lastTerm >= snapshot.lastIncludedTerm;
  const term = isInLog ? log.lastTerm : snapshot.lastIncludedTerm;
  const index = isInLog ? log.lastIndex : snapshot.lastIncludedIndex;
  if (currentTerm >= term) return null;
  return `its term is ${currentTerm}, but entry ${index} has term ${term}`;
}

/**
 * Refuses a hard state that is older than the log or the snapshot.
 *
 * @throws {BadDataError} If a vote may be forgotten.
 */
export function checkTerm(state: HardState, log: Log, snapshot: SnapshotMeta | null): void {
  const lastTerm = log.recovery.termRuns.at(-1)?.term ?? 0;
  const stale = staleTermOf(state, { lastIndex: log.lastIndex, lastTerm }, snapshot);
  if (stale === null) return;
  throw new BadDataError(
    `The hard state (term and vote) is older than the log: ${stale}`,
    DAMAGED_DIRECTORY_FIX,
  );
}
