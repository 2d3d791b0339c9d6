/**
 * Decides which backups to delete. The decision depends only on the listing, and never on the
 * current time.
 *
 * 1. Only the verified backups of one cluster id are considered. The newest backup and the backup
 *    with the highest log index are always kept. A process therefore deletes a backup only after it
 *    has seen a newer one. The newest backup survives even if several processes prune concurrently
 *    with stale listings.
 * 2. The first term of the retention rule keeps all backups within its time span, counted back from
 *    the newest backup, and one backup before that span. A gap between two backups counts as at
 *    most the previous gap or a small fraction of the span, whichever is larger. A clock jump or a
 *    month without backups therefore does not expire the whole span.
 * 3. Each further term keeps the last backup of each of N earlier periods, such as days or weeks,
 *    in UTC. Periods without a backup are not counted.
 *
 * @module
 */
import type { RetentionPeriod, RetentionPolicy } from "../../../base/text/retention_policy.ts";
import type { ClusterId } from "../../../base/types.ts";
import { type Backup, latestVerifiedBackup } from "./backup_names.ts";

/** An unusually long gap between two backups counts as 1/SPAN_PARTS of the retention span. */
const SPAN_PARTS = 24;

/** Aligns weekly periods to Mondays. The Unix epoch was on a Thursday. */
const MONDAY_MS = 4 * 86_400_000;

/**
 * Returns the cluster's verified backups that the retention policy does not keep. `backups` must be
 * sorted oldest first, and may include backups of other clusters.
 */
export function expiredBackups(
  backups: readonly Backup[],
  { clusterId, keep }: { readonly clusterId: ClusterId; readonly keep: RetentionPolicy },
): Backup[] {
  const own = backups.filter((backup) => backup.isVerified && backup.clusterId === clusterId);
  const newestFirst = own.toReversed();
  const kept = new Set([
    latestVerifiedBackup(own),
    ...keep.flatMap((term, at) =>
      (at === 0 ? backupsWithinPeriod : newestBackupPerPeriod)(newestFirst, term)
    ),
  ]);
  return own.filter((backup) => !kept.has(backup));
}

export function longestRetentionMs(keep: RetentionPolicy): number {
  return Math.max(...keep.map(({ count, unitMs }) => count * unitMs));
}

/** Returns the median time between a cluster's verified backups, or 0 if it has fewer than two. */
export function medianIntervalMs(backups: readonly Backup[], clusterId: ClusterId): number {
  const own = backups.filter((backup) => backup.isVerified && backup.clusterId === clusterId);
  const gaps = own.slice(1).map(({ timeMs }, at) => timeMs - own[at]!.timeMs);
  return gaps.sort((a, b) => a - b)[Math.floor(gaps.length / 2)] ?? 0;
}

/**
 * Returns the expired snapshots without a `.verified` file. Such a snapshot may be intact, so it
 * expires only if a later verified backup has at least the same log index.
 */
export function expiredUnverified(
  backups: readonly Backup[],
  rule: { readonly clusterId: ClusterId; readonly keep: RetentionPolicy },
): Backup[] {
  const latest = latestVerifiedBackup(
    backups.filter(({ clusterId }) => clusterId === rule.clusterId),
  );
  if (latest === null) return [];
  const asVerified = backups.map((backup) => ({ ...backup, isVerified: true }));
  const expired = new Set(expiredBackups(asVerified, rule).map(({ file }) => file));
  return backups.filter(({ isVerified, file, number, index }) =>
    !isVerified && expired.has(file) && number < latest.number && index <= latest.index
  );
}

/** Returns the backups within a time span from the newest, and one before that span (rule 2). */
export function backupsWithinPeriod(
  newestFirst: readonly Backup[],
  { count, unitMs }: RetentionPeriod,
): Backup[] {
  const spanMs = count * unitMs;
  const pauseBefore = (at: number): number => {
    const older = newestFirst[at + 1];
    return older === undefined ? 0 : Math.max(0, newestFirst[at]!.timeMs - older.timeMs);
  };
  let at = 0;
  for (let ageMs = 0; at < newestFirst.length && ageMs < spanMs; at += 1) {
    ageMs += Math.min(pauseBefore(at), Math.max(pauseBefore(at + 1), spanMs / SPAN_PARTS));
  }
  return newestFirst.slice(0, at + 1);
}

/** Implements rule 3. The newest period is kept in addition to `count` earlier periods. */
function newestBackupPerPeriod(
  newestFirst: readonly Backup[],
  { count, unitMs }: RetentionPeriod,
): Backup[] {
  const lastOf = new Map<number, Backup>();
  for (const backup of newestFirst) {
    const period = Math.floor((backup.timeMs - MONDAY_MS) / unitMs);
    if (!lastOf.has(period) && lastOf.size <= count) lastOf.set(period, backup);
  }
  return [...lastOf.values()];
}
