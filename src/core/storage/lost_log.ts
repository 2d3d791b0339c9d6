/**
 * Refuses to start a member whose custom log (`openLog`) is lost, or was exchanged for another log.
 *
 * A log that ends before the snapshot normally means that a crash has interrupted the installation
 * of that snapshot, so the node continues from the snapshot. With a lost log, that would silently
 * drop the later writes. The default log reports its missing files, but a custom log usually creates
 * them again.
 *
 * @module
 */
import { BadDataError } from "../../base/errors.ts";
import type { FileSystem } from "../../base/runtime/runtime.ts";
import { createMarkerFile, removeMarkerFile } from "./directory/directory_steps.ts";
import { CUSTOM_LOG_MARK } from "./directory/own_files.ts";
import type { SnapshotMeta } from "./snapshots/snapshot_format.ts";
import type { RaftStorage } from "./stores.ts";

interface Storage extends Pick<RaftStorage, "directory" | "hardState" | "log"> {
  readonly snapshot: SnapshotMeta | null;
}

/** Also records the kind of the log for the next start. */
export async function checkLogNotLost(
  files: FileSystem,
  storage: Storage,
  { isCustom }: { readonly isCustom: boolean },
): Promise<void> {
  const { path, hadCustomLog } = storage.directory;
  if (isCustom) {
    checkCustomLog(storage);
    if (!hadCustomLog) await createMarkerFile(files, path, CUSTOM_LOG_MARK);
  } else if (hadCustomLog) {
    checkReturnToDefaultLog(storage);
    await removeMarkerFile(files, path, CUSTOM_LOG_MARK);
  }
}

/** Only a new log has the last index 0. No truncation returns a member's log to that state. */
function checkCustomLog({ directory: { path, identity }, log, snapshot }: Storage): void {
  const isMember = identity.born;
  if (!isMember || log.lastIndex > 0) return;
  // A restore without archived changes writes only a snapshot, at this index. The node has not run
  // since, so there are no later writes to lose.
  const isJustRestored = snapshot?.lastIncludedIndex === identity.renumberTo - 1;
  if (isJustRestored) return;
  throw lostLogError(path, "openLog has returned an empty log");
}

/**
 * The default log is up to date if the custom log was only a wrapper around it. Otherwise it has
 * not grown, while the node has taken snapshots and entered new terms.
 */
function checkReturnToDefaultLog({ directory, hardState, log, snapshot }: Storage): void {
  const { path, identity } = directory;
  if (!identity.born) return;
  const endsBeforeSnapshot = log.lastIndex < (snapshot?.lastIncludedIndex ?? 1);
  const lastTerm = log.recovery.termRuns.at(-1)?.term ?? snapshot?.lastIncludedTerm ?? 0;
  const lacksCurrentTerm = lastTerm < hardState.state.currentTerm;
  if (!endsBeforeSnapshot && !lacksCurrentTerm) return;
  // A wrapped log looks the same if the node has stopped during an election, or while it installed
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
