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
import { allMembers } from "../../core/consensus/quorum.ts";
import { DeniedError } from "../../base/errors.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { Configuration, Index, LogTimeMs } from "../../base/types.ts";
import { foreignBackupFix } from "./backup_advice.ts";
import { type Backup, latestOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";
import { readHeader } from "./file_head.ts";

/**
 * The number of most recent backups to check. Checking only the newest is not enough, because older
 * releases lack this check and may have added backups of the empty cluster.
 */
const NEWEST_CHECKED = 8;

/** The membership of the running cluster, which backups are compared with. */
export interface KnownMembers {
  readonly configuration: Configuration;
  /** At least one of these members has been in the cluster since this log index. */
  readonly sinceIndex: Index;
  /** The log time (the cluster's replicated clock) at or after `sinceIndex`, if known. */
  readonly logTimeMs?: LogTimeMs;
}

/**
 * Thrown instead of writing a backup if another cluster with the same id has a backup at the
 * destination.
 */
export class ForeignBackupError extends DeniedError {
  constructor({ file, clusterId }: Backup) {
    super(`Cannot write a backup, because another cluster with the same id has written ${file}`, {
      fix: [foreignBackupFix(clusterId)],
    });
  }
}

/** The options of {@linkcode findForeignBackup}. */
interface Search {
  /** The backups with this cluster's id, oldest first. */
  readonly backups: readonly Backup[];
  readonly known: KnownMembers;
  /** A cache of snapshot headers from earlier calls, keyed by file name. */
  readonly headers?: Map<string, SnapshotMeta>;
}

/** Returns a backup that the running cluster cannot have written, or null if none is found. */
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
  // Empty instance ids do not count as a match. A member has no instance id if it was added but has
  // not started yet.
  const instanceIds = allMembers(configuration).map(({ instanceId }) => instanceId);
  return !allMembers(header.configuration)
    .some(({ instanceId }) => instanceId !== "" && instanceIds.includes(instanceId));
}
