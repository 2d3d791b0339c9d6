/**
 * Pure functions over the backup histories at a destination. A history is the set of files of one
 * cluster id. The functions decide which cluster is current, which backup is the latest, and how a
 * new cluster relates to the existing ones.
 *
 * 1. A retired cluster is ignored.
 * 2. A cluster is "held" while any cluster in its `yieldsTo` list has files and is not retired. The
 *    backups of a held cluster are never the latest.
 * 3. A cluster is superseded if the record of another cluster replaces it, and it has written
 *    nothing since.
 * 4. Among clusters without a readable membership record, the highest backup number wins.
 * 5. The remaining clusters are current. If there are several, an operator must choose one.
 *
 * @module
 */
import type { ClusterId, Index } from "../../../base/types.ts";
import { type Backup, latestVerifiedBackup } from "./backup_names.ts";
import type {
  ClusterLineage,
  MembershipRecord,
  RecordName,
  WritePosition,
} from "./membership_record.ts";

export interface History {
  readonly clusterId: ClusterId;
  /** Both lists are sorted oldest first. */
  readonly backups: readonly Backup[];
  readonly recordFiles: readonly (RecordName & { readonly file: string })[];
  /** The newest membership record, or null if it is missing or damaged. */
  readonly record: MembershipRecord | null;
  readonly isRetired: boolean;
  /** True if an operator has accepted the lost period in the lineage. */
  readonly isCleared?: boolean;
}

export type LatestBackup =
  | { readonly kind: "none" }
  | { readonly kind: "backup"; readonly backup: Backup }
  /** Backup files exist, but none of them can be restored. */
  | { readonly kind: "unusable"; readonly files: readonly string[] }
  /** An operator must retire all but one of these competing clusters. */
  | { readonly kind: "ambiguous"; readonly clusterIds: readonly ClusterId[] };

export interface ResolvedHistory {
  readonly latest: LatestBackup;
  /** The clusters that are not superseded, and the cluster that wrote the latest backup. */
  readonly currentIds: readonly ClusterId[];
}

export interface ClusterStart {
  readonly clusterId: ClusterId;
  readonly origin: ClusterLineage["origin"];
  readonly sinceMs: number;
  readonly sources: readonly ClusterId[];
}

/** Returns the number of a cluster's last backup and the sequence number of its last record. */
export function lastWritePosition({ clusterId, backups, recordFiles }: History): WritePosition {
  const backupNumber = backups.at(-1)?.number ?? 0;
  return { clusterId, backupNumber, sequence: recordFiles.at(-1)?.sequence ?? 0 };
}

/** Returns the clusters whose backups take precedence over those of `history` (rule 2). */
export function outrankingHistories(history: History, all: readonly History[]): History[] {
  const { record, recordFiles } = history;
  const others = all.filter((one) => one !== history && !one.isRetired);
  if (record !== null) {
    return others.filter(({ clusterId }) => record.lineage.yieldsTo.includes(clusterId));
  }
  return recordFiles.at(-1)?.isHeld ? others.filter(({ backups }) => backups.length > 0) : [];
}

/** Decides which clusters at a destination are current, and which backup is the latest. */
export function resolveHistories(all: readonly History[]): ResolvedHistory {
  const counted = all.filter(({ isRetired }) => !isRetired);
  const free = counted.filter((one) => outrankingHistories(one, all).length === 0);
  // If only held clusters have backups, ignore rule 2. Otherwise two clusters that yield to each
  // other would make the destination look empty.
  const hasBackups = free.some(({ backups }) => backups.length > 0);
  const candidates = hasBackups ? free : counted;
  const remaining = candidates.filter((one) => !isSuperseded(one, candidates));
  const heads = remaining.length > 0 ? remaining : candidates;
  const currentIds = heads.map(({ clusterId }) => clusterId);
  const newest = latestBackupIn(candidates);
  if (newest === null) {
    const files = candidates.flatMap(({ backups }) => backups.map(({ file }) => file));
    return {
      currentIds,
      latest: files.length > 0 ? { kind: "unusable", files } : { kind: "none" },
    };
  }
  // A cluster that started empty and has no backups does not compete for the latest backup.
  const rivals = heads.filter((one) => one.backups.length > 0 || sourceClusterIds(one).length > 0);
  if (rivals.length > 1) {
    const clusterIds = rivals.map(({ clusterId }) => clusterId);
    return { currentIds, latest: { kind: "ambiguous", clusterIds } };
  }
  const sources = rivals.flatMap(sourceClusterIds);
  const backup = latestBackupIn(rivals) ??
    latestBackupIn(candidates.filter(({ clusterId }) => sources.includes(clusterId))) ?? newest;
  return {
    currentIds: [...new Set([...currentIds, backup.clusterId])],
    latest: { kind: "backup", backup },
  };
}

/** Computes the lineage for a cluster's first membership record. */
export function firstLineage(start: ClusterStart, all: readonly History[]): ClusterLineage {
  const { clusterId, origin, sinceMs, sources } = start;
  const own = all.find((one) => one.clusterId === clusterId);
  const others = unrelatedHistories(clusterId, all);
  const { currentIds } = resolveHistories(all.filter((one) => one !== own));
  const isCurrent = (one: History): boolean => currentIds.includes(one.clusterId);
  const lineage = (
    superseded: readonly History[],
    yieldsTo: readonly ClusterId[],
  ): ClusterLineage => {
    return { origin, sinceMs, sources, supersedes: superseded.map(lastWritePosition), yieldsTo };
  };
  if (origin === "new" || others.every(({ backups }) => backups.length === 0)) {
    return lineage(others, []);
  }
  if (origin === "empty") {
    const yieldsTo = others.filter(isCurrent).map((one) => one.clusterId);
    return lineage(others.filter((one) => !isCurrent(one)), yieldsTo);
  }
  const ownNumber = origin === "existing" && own !== undefined ? lastVerifiedNumber(own) : 0;
  // Restoring an older backup also supersedes the clusters created since that backup, unless they
  // write again.
  const isRolledBack = ({ backups }: History): boolean =>
    origin === "restored" && backups.every(({ timeMs }) => timeMs < sinceMs);
  const isRelated = (one: History): boolean =>
    predecessorsOf(one).some((id) => sources.includes(id));
  const superseded = others.filter((one) =>
    sources.includes(one.clusterId) || !isCurrent(one) || lastVerifiedNumber(one) <= ownNumber ||
    (isRelated(one) && isRolledBack(one))
  );
  // Inherit the holds of the source clusters. If a cluster was started empty by accident,
  // recovering it must not give its backups precedence over the real data.
  const inherited = others.filter((one) => sources.includes(one.clusterId))
    .flatMap((one) => outrankingHistories(one, all).map((holder) => holder.clusterId));
  const yieldsTo = inherited.filter((id) => !sources.includes(id));
  return lineage(superseded.filter((one) => !yieldsTo.includes(one.clusterId)), yieldsTo);
}

/** Returns the clusters with backups that a restored cluster will not supersede. */
export function rivalsOfRestore(
  start: Omit<ClusterStart, "origin">,
  all: readonly History[],
): ClusterId[] {
  const { supersedes } = firstLineage({ ...start, origin: "restored" }, all);
  return unrelatedHistories(start.clusterId, all)
    .filter(({ backups }) => backups.length > 0)
    .map(({ clusterId }) => clusterId)
    .filter((id) => !supersedes.some(({ clusterId }) => clusterId === id));
}

/**
 * Returns the lineage for a cluster's next membership record. If the cluster started empty, older
 * backups that were copied to the destination later also take precedence over its own backups.
 */
export function nextLineage(
  own: History,
  lineage: ClusterLineage,
  all: readonly History[],
): ClusterLineage {
  if (lineage.origin !== "empty") return lineage;
  const known = [...lineage.yieldsTo, ...lineage.supersedes.map(({ clusterId }) => clusterId)];
  const found = unrelatedHistories(own.clusterId, all).filter(({ clusterId, backups }) =>
    !known.includes(clusterId) && backups.some(({ timeMs }) => timeMs < lineage.sinceMs)
  );
  if (found.length === 0) return lineage;
  return { ...lineage, yieldsTo: [...lineage.yieldsTo, ...found.map((one) => one.clusterId)] };
}

/** Returns the clusters that a cluster was restored or recovered from, directly or indirectly. */
export function ancestorsOf(clusterId: ClusterId, all: readonly History[]): ClusterId[] {
  const ids = new Set([clusterId]);
  for (const id of ids) {
    for (const source of all.filter((one) => one.clusterId === id).flatMap(sourceClusterIds)) {
      ids.add(source);
    }
  }
  return [...ids].slice(1);
}

/**
 * Returns the highest recorded revision of the clusters that have run since `own` started, or 0.
 * Retired clusters count, because their fencing tokens may still be stored elsewhere.
 */
export function forkRevisionOf(own: History, all: readonly History[]): Index {
  if (own.record === null) return 0;
  const { sinceMs, supersedes } = own.record.lineage;
  const hasRunSince = (other: History): boolean => {
    const { clusterId, backupNumber, sequence } = lastWritePosition(other);
    const known = supersedes.find((one) => one.clusterId === clusterId);
    if (known !== undefined) return backupNumber > known.backupNumber || sequence > known.sequence;
    return predecessorsOf(other).includes(own.clusterId) ||
      (other.record?.lineage.sinceMs ?? 0) > sinceMs ||
      other.backups.some(({ timeMs }) => timeMs > sinceMs);
  };
  const revisions = all.filter((one) => one !== own && hasRunSince(one)).map((one) =>
    one.backups.reduce((highest, { index }) => Math.max(highest, index), one.record?.index ?? 0) +
    (one.record?.revisionOffset ?? 0)
  );
  return Math.max(0, ...revisions);
}

/**
 * Returns the other clusters that are not retired and whose lineage does not mention the given
 * cluster, either as a predecessor (`supersedes`) or as having priority (`yieldsTo`).
 */
function unrelatedHistories(clusterId: ClusterId, all: readonly History[]): History[] {
  return all.filter((one) => {
    if (one.clusterId === clusterId || one.isRetired) return false;
    const { supersedes = [], yieldsTo = [] } = one.record?.lineage ?? {};
    return !yieldsTo.includes(clusterId) && !supersedes.some((it) => it.clusterId === clusterId);
  });
}

/** Implements rules 3 and 4. */
function isSuperseded(history: History, candidates: readonly History[]): boolean {
  const { clusterId, backupNumber, sequence } = lastWritePosition(history);
  return candidates.some((other) => {
    if (other === history) return false;
    if (other.record !== null) {
      return other.record.lineage.supersedes.some((one) =>
        one.clusterId === clusterId && backupNumber <= one.backupNumber && sequence <= one.sequence
      );
    }
    // The other cluster has no readable record. If its record is damaged, it may have superseded
    // any earlier cluster. If it runs an older release, which writes no records, it supersedes a
    // cluster with a record only if it started after that cluster's last backup.
    const beganLater = backupNumber > 0 && (other.backups[0]?.number ?? 0) > backupNumber;
    const comparesNumbers = history.record === null || beganLater ||
      lastWritePosition(other).sequence > sequence;
    return comparesNumbers && latestBackupIn([history, other])?.clusterId === other.clusterId;
  });
}

function sourceClusterIds({ record }: History): readonly ClusterId[] {
  return record?.lineage.sources ?? [];
}

function predecessorsOf(history: History): ClusterId[] {
  const superseded = history.record?.lineage.supersedes ?? [];
  return [...sourceClusterIds(history), ...superseded.map(({ clusterId }) => clusterId)];
}

function latestBackupIn(histories: readonly History[]): Backup | null {
  return latestVerifiedBackup(histories.flatMap(({ backups }) => backups));
}

function lastVerifiedNumber({ backups }: History): number {
  return backups.findLast(({ isVerified }) => isVerified)?.number ?? 0;
}
