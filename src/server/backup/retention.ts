/**
 * The retention of backups, as a function of a listing: it reads no clock.
 *
 * 1. Only verified backups of one cluster id are judged. The last one, and the one that holds the
 *    most, are always kept. So whoever removes one has seen a newer one, and any number of runners
 *    with listings of any age leave the newest.
 * 2. The first term of the rule keeps all within its span, counted back from the last backup, and
 *    the one before that span. A pause counts no more than the pause before it, or than a small
 *    part of the span: a clock that jumps, or a month without backups, does not use the span up.
 * 3. Each further term keeps the last backup of so many earlier days, weeks or the like, in UTC.
 *    Those without a backup do not count.
 *
 * @module
 */
import type { KeepRule, KeepTerm } from "../../core/config/keep_rule.ts";
import type { ClusterId } from "../../base/types.ts";
import { type Backup, latestOf } from "./backup_names.ts";

/** A pause that is unusual counts as one in so many parts of the span. */
const SPAN_PARTS = 24;

/** 1970 began on a Thursday, and weeks begin on Mondays. */
const MONDAY_MS = 4 * 86_400_000;

/**
 * The backups that are not kept.
 *
 * @param backups Of any cluster, the oldest first.
 */
export function expiredBackups(
  backups: readonly Backup[],
  { clusterId, keep }: { readonly clusterId: ClusterId; readonly keep: KeepRule },
): Backup[] {
  const own = backups.filter((backup) => backup.isVerified && backup.clusterId === clusterId);
  const newestFirst = own.toReversed();
  const kept = new Set([
    latestOf(own),
    ...keep.flatMap((term, at) => (at === 0 ? allWithin : oneOfEach)(newestFirst, term)),
  ]);
  return own.filter((backup) => !kept.has(backup));
}

/** The longest span of a rule, in milliseconds. */
export function longestSpanMs(keep: KeepRule): number {
  return Math.max(...keep.map(({ count, unitMs }) => count * unitMs));
}

/** The median time between the verified backups of a cluster, in milliseconds; 0 if unknown. */
export function usualIntervalMs(backups: readonly Backup[], clusterId: ClusterId): number {
  const own = backups.filter((backup) => backup.isVerified && backup.clusterId === clusterId);
  const gaps = own.slice(1).map(({ timeMs }, at) => timeMs - own[at]!.timeMs);
  return gaps.sort((a, b) => a - b)[Math.floor(gaps.length / 2)] ?? 0;
}

/**
 * The snapshots without a `.verified` file that the rule would not keep even if they had one. They
 * may be intact, so each also needs a later verified backup that holds at least as much.
 */
export function expiredUnmarked(
  backups: readonly Backup[],
  rule: { readonly clusterId: ClusterId; readonly keep: KeepRule },
): Backup[] {
  const latest = latestOf(backups.filter(({ clusterId }) => clusterId === rule.clusterId));
  if (latest === null) return [];
  const asVerified = backups.map((backup) => ({ ...backup, isVerified: true }));
  const expired = new Set(expiredBackups(asVerified, rule).map(({ file }) => file));
  return backups.filter(({ isVerified, file, number, index }) =>
    !isVerified && expired.has(file) && number < latest.number && index <= latest.index
  );
}

/** Rule 2. */
function allWithin(newestFirst: readonly Backup[], { count, unitMs }: KeepTerm): Backup[] {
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

/** Rule 3. */
function oneOfEach(newestFirst: readonly Backup[], { count, unitMs }: KeepTerm): Backup[] {
  const lastOf = new Map<number, Backup>();
  for (const backup of newestFirst) {
    const period = Math.floor((backup.timeMs - MONDAY_MS) / unitMs);
    if (!lastOf.has(period) && lastOf.size <= count) lastOf.set(period, backup);
  }
  return [...lastOf.values()];
}
