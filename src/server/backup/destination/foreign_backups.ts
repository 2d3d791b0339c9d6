/**
 * Detects foreign backups: backups that have this cluster's id, but were written by another
 * cluster.
 *
 * The same list of peers always produces the same cluster id. If all disks are lost while the
 * destination is not mounted, a new empty cluster can therefore get the id of the lost cluster. The
 * two clusters still have different members, because each data directory has a random instance id.
 * Each snapshot header lists these ids.
 *
 * A backup that shares no member with the cluster is not always foreign, because all members may
 * have been replaced since it was taken. It is foreign only if its log index or log time also shows
 * that it does not predate the current members. The check needs neither a membership record nor a
 * wall clock.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import { DeniedError } from "../../../base/errors.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { Configuration, Index, LogTimeMs } from "../../../base/types.ts";
import { foreignBackupFix } from "./backup_advice.ts";
import { type Backup, latestVerifiedBackup } from "./backup_names.ts";
import type { DestinationIo } from "./destination.ts";
import { readSnapshotHeader } from "./file_head.ts";

/**
 * Checking only the newest backup is not enough, because older releases lack this check and may
 * have added backups of the empty cluster.
 */
const NEWEST_CHECKED = 8;

export interface KnownMembers {
  readonly configuration: Configuration;
  /** At least one of these members has been in the cluster since this log index. */
  readonly sinceIndex: Index;
  /** The log time at or after `sinceIndex`, if known. */
  readonly logTimeMs?: LogTimeMs;
}

export class ForeignBackupError extends DeniedError {
  constructor({ file, clusterId }: Backup) {
    super(`Cannot write a backup, because another cluster with the same id has written ${file}`, {
      fix: [foreignBackupFix(clusterId)],
    });
  }
}

interface ForeignBackupSearch {
  /** The backups with this cluster's id, oldest first. */
  readonly backups: readonly Backup[];
  readonly known: KnownMembers;
  /** A cache of snapshot headers by file name. */
  readonly headers?: Map<string, SnapshotMeta>;
}

export async function findForeignBackup(
  io: DestinationIo,
  { backups, known, headers = new Map() }: ForeignBackupSearch,
): Promise<Backup | null> {
  const latest = latestVerifiedBackup(backups);
  const newest = backups.slice(-NEWEST_CHECKED);
  const checked = backups.filter((one) =>
    one === latest || newest.includes(one) || headers.has(one.file)
  );
  for (const backup of checked) {
    const header = headers.get(backup.file) ?? await readSnapshotHeader(io, backup);
    if (header === null) continue;
    headers.set(backup.file, header);
    if (isForeign(header, known)) return backup;
  }
  return null;
}

/** True if the header shows that another cluster with the same id wrote the snapshot. */
export function isForeign(header: SnapshotMeta, known: KnownMembers): boolean {
  const { configuration, sinceIndex, logTimeMs = Infinity } = known;
  if (header.lastIncludedIndex < sinceIndex && header.logTimeMs <= logTimeMs) return false;
  // A member that was added but has not started has an empty instance id, which is no match.
  const instanceIds = allMembers(configuration).map(({ instanceId }) => instanceId);
  return !allMembers(header.configuration)
    .some(({ instanceId }) => instanceId !== "" && instanceIds.includes(instanceId));
}
