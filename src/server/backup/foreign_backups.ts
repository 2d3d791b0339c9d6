/**
 * The detection of backups that have the id of a cluster, but were written by another cluster.
 *
 * A list of peers always gives the same cluster id. If all disks are lost while the destination is
 * not mounted, a new empty cluster can therefore get the id of the lost one. Their members differ,
 * because each data directory has a random instance id, and each snapshot header lists those ids.
 *
 * A backup without a common member is not always foreign: all members may have been replaced since.
 * It is foreign if it also cannot be older than the current members. The check needs no record at
 * the destination and no wall clock.
 *
 * @module
 */
import { allMembers } from "../../core/consensus/quorum.ts";
import { DeniedError } from "../../base/errors.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { Configuration, Index, LogTimeMs } from "../../base/types.ts";
import { foreignBackupFix } from "./backup_advice.ts";
import { type Backup, latestOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";
import { readHeader } from "./file_head.ts";

/**
 * How many of the newest backups are checked. The newest alone is not enough: an older release does
 * not check, and may have added backups of the empty cluster.
 */
const NEWEST_CHECKED = 8;

/** What is known about the members of a running cluster. */
export interface KnownMembers {
  readonly configuration: Configuration;
  /** At least one of these members has been in the cluster since this log index. */
  readonly sinceIndex: Index;
  /** The log time at or after `sinceIndex`, if known. */
  readonly logTimeMs?: LogTimeMs;
}

/** A backup was refused, because the destination has a foreign backup with the same cluster id. */
export class ForeignBackupError extends DeniedError {
  constructor({ file, clusterId }: Backup) {
    super(`Cannot write a backup, because another cluster with the same id has written ${file}`, {
      fix: [foreignBackupFix(clusterId)],
    });
  }
}

/** The options of {@linkcode findForeignBackup}. */
interface Search {
  /** The backups of one cluster id, the oldest first. */
  readonly backups: readonly Backup[];
  readonly known: KnownMembers;
  /** The headers that earlier searches have read, by file name. */
  readonly headers?: Map<string, SnapshotMeta>;
}

/** Returns a backup that the cluster cannot have written, or null if it finds none. */
export async function findForeignBackup(
  visit: PlaceVisit,
  { backups, known, headers = new Map() }: Search,
): Promise<Backup | null> {
  const latest = latestOf(backups);
  const newest = backups.slice(-NEWEST_CHECKED);
  const checked = backups.filter((one) =>
    one === latest || newest.includes(one) || headers.has(one.file)
  );
  for (const backup of checked) {
    const header = headers.get(backup.file) ?? await readHeader(visit, backup);
    if (header === null) continue;
    headers.set(backup.file, header);
    if (isForeign(header, known)) return backup;
  }
  return null;
}

function isForeign(header: SnapshotMeta, known: KnownMembers): boolean {
  const { configuration, sinceIndex, logTimeMs = Infinity } = known;
  if (header.lastIncludedIndex < sinceIndex && header.logTimeMs <= logTimeMs) return false;
  // A member that was added and has not started yet has no instance id.
  const instanceIds = allMembers(configuration).map(({ instanceId }) => instanceId);
  return !allMembers(header.configuration)
    .some(({ instanceId }) => instanceId !== "" && instanceIds.includes(instanceId));
}
