/**
 * Deletes quarantined data (`replaced-…/`) when the node needs the disk space.
 *
 * Nothing is deleted unless the node is in contact with a leader. A leader has every committed
 * entry of its cluster, so quarantined data of that cluster is redundant. The data of a diverged
 * node is deleted only if the node cannot work otherwise. The data of another or an unknown cluster
 * may be the only copy of acknowledged writes, and is never deleted.
 *
 * @module
 */
import { SEGMENT_BYTES_DEFAULT } from "../../../base/limits.ts";
import { pause } from "../../../base/runtime/pause.ts";
import {
  deleteQuarantinedData,
  listQuarantined,
  type QuarantineFolder,
} from "../../repair/quarantine.ts";
import type { Dependencies } from "../dependencies.ts";
import type { DriverLoop } from "../../../core/driver/driver_loop.ts";
import { identityPath } from "../../../core/storage/directory/identity_file.ts";
import type { KeptFolders } from "../status/kept_folders.ts";

const CHECK_INTERVAL_MS = 500;

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "options" | "timing" | "directory" | "storage">
  & Dependencies<"signal" | "driver">;

/**
 * Deletes quarantined data when disk space is low. It runs until none is left or the node stops.
 */
export async function cleanQuarantine(deps: Deps, keptFolders: KeptFolders): Promise<void> {
  const { clock, directory, logger, runtime, signal, timing } = deps;
  // Files are quarantined only while the node is not running, so no new ones can appear.
  let hasMore = true;
  let lastFailure = "";
  let hasAdvised = false;
  let folders: QuarantineFolder[] | null = null;
  while (hasMore && !signal.aborted) {
    try {
      folders ??= await listQuarantined(runtime, directory.path);
      hasMore = folders.length > 0;
      const kept = folders.filter((folder) => mayBeOfOtherCluster(deps, folder));
      const deletable = folders.filter((folder) => !kept.includes(folder));
      keptFolders.names = kept.map(({ path }) => path.slice(path.lastIndexOf("/") + 1));
      const driver = deps.driver();
      const needsOperator = kept.length > 0 && driver?.logWriter.isFull === true;
      if (needsOperator && !hasAdvised) {
        logger.warn("Keeping old data although the disk is full, because it may be the only copy", {
          event: "quarantine_kept",
          fix: keptFolders.advice,
        });
      }
      hasAdvised = needsOperator;
      const isLed = driver !== null && driver.leaderContact.leader !== null &&
        driver.leaderContact.ageMs < timing.electionTimeoutMs;
      const mayDelete = isLed && deletable.length > 0;
      if (mayDelete && await emptyFolderIfSpaceLow(deps, driver, deletable)) folders = null;
      // The operator may have followed the advice, and moved a folder away.
      for (const { path } of kept) {
        if (await runtime.files.size(identityPath(path)) === null) folders = null;
      }
    } catch (error) {
      const reason = (error as Error).message;
      if (reason !== lastFailure && !signal.aborted) {
        logger.warn("Cannot check or delete the old data in the replaced-* directories", {
          event: "quarantine_check_failed",
          reason,
        });
      }
      lastFailure = reason;
      folders = null;
    }
    if (hasMore) await pause(CHECK_INTERVAL_MS, { clock, signal });
  }
}

/** The cluster is also unknown while an operator moves the files away, one at a time. */
function mayBeOfOtherCluster({ directory }: Deps, { clusterId }: QuarantineFolder): boolean {
  return clusterId !== "" && clusterId !== directory.identity.clusterId;
}

/** Empties one folder if space is low, preferring redundant data. Returns true if it did. */
async function emptyFolderIfSpaceLow(
  deps: Deps,
  driver: DriverLoop,
  folders: readonly QuarantineFolder[],
): Promise<boolean> {
  const { directory, logger, options, runtime: { files }, storage: { log, snapshots } } = deps;
  const { segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  const isRedundant = ({ clusterId, hasDiverged }: QuarantineFolder): boolean =>
    !hasDiverged && clusterId === directory.identity.clusterId;
  const redundant = folders.find(isRedundant);
  const { path, bytes, clusterId } = redundant ?? folders[0]!;
  const freeBytes = await files.freeBytes(directory.path) ?? Infinity;
  if (deps.signal.aborted || driver.logWriter.isDirectoryGone) return false;
  const snapshotBytes = snapshots.latest?.totalBytes ?? 0;
  const isCatchUpFailing = driver.snapshotFaults.readings.notReceived;
  const isBlocked = driver.logWriter.isFull || freeBytes < snapshotBytes + segmentBytes ||
    (isCatchUpFailing && freeBytes < bytes);
  // The next snapshot can be as large as all live data, and the log grows while it is written.
  // Before the node has caught up, the size of its old data is the best estimate.
  const dataBytes = Math.max(snapshotBytes + (log.usage?.bytes ?? 0), bytes);
  const isShort = isCatchUpFailing || freeBytes < 2 * (dataBytes + segmentBytes);
  if (!isBlocked && !(isShort && redundant !== undefined)) return false;
  const fields = { event: "quarantine_deleted", path, bytes, freeBytes, clusterId };
  if (redundant !== undefined) {
    logger.warn(
      "Deleting old data from before a rejoin to free space: the cluster has the data",
      fields,
    );
  } else {
    logger.error(
      "Deleting old data from before a rejoin because the volume is full: it may be the only copy",
      fields,
    );
  }
  await deleteQuarantinedData(files, path);
  return true;
}
