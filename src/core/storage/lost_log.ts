/**
 * Refuses to start a member whose custom log (`openLog`) is lost, or was exchanged for another log.
 *
 * A log that ends before the snapshot normally means that a crash has interrupted the installation
 * of that snapshot, so the node continues from the snapshot. With a lost log, that would silently
 * drop the later writes. The default log reports its missing files, but a custom log usually creates
 * them again.
 *
 * After a clean stop, the check is exact: the log must have the entry that the stop has recorded
 * (stop_record.ts). After a crash, the check can only look for signs of an outdated log.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/runtime/runtime.ts";
import { createMarkerFile, removeMarkerFile } from "./directory/directory_steps.ts";
import { CUSTOM_LOG_MARK } from "./directory/own_files.ts";
import { MemoryLog } from "./log/memory_log.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";
import { clearStopRecord, readStopRecord, type StopRecord } from "./stop_record.ts";
import { type RaftStorage, termAt } from "./stores.ts";

interface Storage extends Pick<RaftStorage, "directory" | "hardState" | "log"> {
  readonly snapshot: SnapshotMeta | null;
}

/**
 * Throws a BadDataError if the node's custom log was lost or exchanged since the last run. Also
 * records the kind of the log for the next start.
 */
export async function checkLogNotLost(
  files: FileSystem,
  storage: Storage,
  { isCustom }: { readonly isCustom: boolean },
): Promise<void> {
  const { path, hadCustomLog } = storage.directory;
  const record = hadCustomLog ? await readStopRecord(files, path) : null;
  // Another term means that an older release has run since, and has left the record in place.
  const lastStop = record?.currentTerm === storage.hardState.state.currentTerm ? record : null;
  if (isCustom) {
    checkCustomLog(storage, lastStop);
    if (!hadCustomLog) await createMarkerFile(files, path, CUSTOM_LOG_MARK);
    if (record !== null) await clearStopRecord(files, path);
  } else if (hadCustomLog) {
    checkReturnToDefaultLog(storage, lastStop);
    await removeMarkerFile(files, path, CUSTOM_LOG_MARK);
  }
}

/** By the Log Matching Property (§5.3), a log that has this entry also has all earlier ones. */
function hasLastEntry({ log, snapshot }: Storage, { lastIndex, lastTerm }: StopRecord): boolean {
  if (lastIndex <= (snapshot?.lastIncludedIndex ?? 0)) return true;
  return lastIndex <= log.lastIndex && termAt(log, lastIndex) === lastTerm;
}

function checkCustomLog(storage: Storage, lastStop: StopRecord | null): void {
  const { directory: { path, identity }, log } = storage;
  const isMember = identity.born;
  if (!isMember) return;
  // Only a new log has the last index 0. No truncation returns a member's log to that state.
  if (log.lastIndex === 0) return checkMayBeEmpty(storage);
  if (lastStop === null || hasLastEntry(storage, lastStop)) return;
  throw lostLogError(path, `openLog has returned a log that lacks entry ${lastStop.lastIndex}`, [
    `only if an older release has run on that log since, delete "${path}/${CUSTOM_LOG_MARK}"`,
  ]);
}

function checkMayBeEmpty({ directory: { path, identity }, log, snapshot }: Storage): void {
  // A restore without archived changes writes only a snapshot, at this index. The node has not run
  // since, so there are no later writes to lose.
  const isJustRestored = snapshot?.lastIncludedIndex === identity.renumberTo - 1;
  if (isJustRestored) return;
  const memoryFixes = log instanceof MemoryLog
    ? ["to restart a node in a test, return the result of crash() on its previous MemoryLog"]
    : [];
  throw lostLogError(path, "openLog has returned an empty log", memoryFixes);
}

/**
 * The default log is up to date if the custom log was only a wrapper around it. Otherwise it has
 * not grown, while the node has taken snapshots and entered new terms.
 */
function checkReturnToDefaultLog(storage: Storage, lastStop: StopRecord | null): void {
  const { directory, hardState, log, snapshot } = storage;
  const { path, identity } = directory;
  if (!identity.born) return;
  const endsBeforeSnapshot = log.lastIndex < (snapshot?.lastIncludedIndex ?? 1);
  const lastTerm = log.recovery.termRuns.at(-1)?.term ?? snapshot?.lastIncludedTerm ?? 0;
  const lacksCurrentTerm = lastTerm < hardState.state.currentTerm;
  const lacksEntries = lastStop === null ? lacksCurrentTerm : !hasLastEntry(storage, lastStop);
  if (!endsBeforeSnapshot && !lacksEntries) return;
  // A wrapped log looks the same if the node has crashed during an election, or while it installed
  // a snapshot. Only the operator can tell the difference.
  throw lostLogError(path, "the node last ran with openLog, and the default log seems outdated", [
    `only if openLog has returned a wrapper around the default log, delete "${path}/${CUSTOM_LOG_MARK}"`,
  ]);
}

function lostLogError(path: string, reason: string, moreFixes: string[] = []): BadDataError {
  return new BadDataError(
    `Cannot use "${path}" without its previous log: ${reason}`,
    [
      "start the node with its previous log: an in-memory log is lost when its process exits",
      "after a recovery, or a restore with archived changes, that is the default log: omit openLog",
      "if that log is lost, or to change the storage, replace the node or restore a backup",
      ...moreFixes,
    ],
  );
}
