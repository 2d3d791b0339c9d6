/**
 * The histories at a backup destination, as pure functions of its files: which cluster is current,
 * which backup is the latest, and how a cluster that writes its first record relates to the others.
 *
 * 1. A retired cluster does not count.
 * 2. A cluster is held while a cluster that it yields to counts. Its backups are never the latest.
 * 3. A cluster is superseded if another one replaces it, and it has written nothing since.
 * 4. Among clusters without a readable record, the backup numbers decide.
 * 5. The remaining clusters are current. If there are several, an operator must choose.
 *
 * @module
 */
import type { ClusterId } from "../../base/types.ts";
import { type Backup, latestOf } from "./backup_names.ts";
import type { Lineage, MembershipRecord, RecordName, WritePosition } from "./membership_record.ts";

/** The files of one cluster id. */
export interface History {
  readonly clusterId: ClusterId;
  /** The oldest first. */
  readonly backups: readonly Backup[];
  /** The oldest first. */
  readonly recordFiles: readonly (RecordName & { readonly file: string })[];
  /** The newest record; null if there is none, or it is damaged. */
  readonly record: MembershipRecord | null;
  readonly isRetired: boolean;
}

/** What `--restore latest` finds. */
export type LatestBackup =
  | { readonly kind: "none" }
  | { readonly kind: "backup"; readonly backup: Backup }
  /** There are backup files, but none that can be restored. */
  | { readonly kind: "unusable"; readonly files: readonly string[] }
  /** Several histories compete, and an operator has to retire all but one. */
  | { readonly kind: "ambiguous"; readonly clusterIds: readonly ClusterId[] };

/** The result of {@linkcode resolveHistories}. */
export interface Resolution {
  readonly latest: LatestBackup;
  /** The clusters that no other replaces, and the cluster that wrote the latest backup. */
  readonly currentIds: readonly ClusterId[];
}

/** What a node knows about the beginning of its cluster. */
export interface Beginning {
  readonly clusterId: ClusterId;
  readonly origin: Lineage["origin"];
  readonly sinceMs: number;
  readonly sources: readonly ClusterId[];
}

/** How far a cluster has written. */
export function positionOf({ clusterId, backups, recordFiles }: History): WritePosition {
  const backupNumber = backups.at(-1)?.number ?? 0;
  return { clusterId, backupNumber, sequence: recordFiles.at(-1)?.sequence ?? 0 };
}

/** The clusters that hold a cluster back (rule 2). */
export function holdersOf(history: History, all: readonly History[]): History[] {
  const { record, recordFiles } = history;
  const others = all.filter((one) => one !== history && !one.isRetired);
  if (record !== null) {
    return others.filter(({ clusterId }) => record.lineage.yieldsTo.includes(clusterId));
  }
  return recordFiles.at(-1)?.isHeld ? others.filter(({ backups }) => backups.length > 0) : [];
}

/** Applies the rules to the histories of one cluster name. */
export function resolveHistories(all: readonly History[]): Resolution {
  const counted = all.filter(({ isRetired }) => !isRetired);
  const free = counted.filter((one) => holdersOf(one, all).length === 0);
  // Clusters that yield to each other must not look like an empty destination.
  const hasBackups = free.some(({ backups }) => backups.length > 0);
  const candidates = hasBackups ? free : counted;
  const standing = candidates.filter((one) => !isSuperseded(one, candidates));
  const heads = standing.length > 0 ? standing : candidates;
  const currentIds = heads.map(({ clusterId }) => clusterId);
  const newest = latestIn(candidates);
  if (newest === null) {
    const files = candidates.flatMap(({ backups }) => backups.map(({ file }) => file));
    return {
      currentIds,
      latest: files.length > 0 ? { kind: "unusable", files } : { kind: "none" },
    };
  }
  // A cluster that began empty and has no backup offers nothing to choose.
  const rivals = heads.filter((one) => one.backups.length > 0 || sourcesOf(one).length > 0);
  if (rivals.length > 1) {
    const clusterIds = rivals.map(({ clusterId }) => clusterId);
    return { currentIds, latest: { kind: "ambiguous", clusterIds } };
  }
  const sources = rivals.flatMap(sourcesOf);
  const backup = latestIn(rivals) ??
    latestIn(candidates.filter(({ clusterId }) => sources.includes(clusterId))) ?? newest;
  return {
    currentIds: [...new Set([...currentIds, backup.clusterId])],
    latest: { kind: "backup", backup },
  };
}

/** The lineage for the first record of a cluster at a destination. */
export function firstLineage(beginning: Beginning, all: readonly History[]): Lineage {
  const { clusterId, origin, sinceMs, sources } = beginning;
  const own = all.find((one) => one.clusterId === clusterId);
  const others = unrelatedTo(clusterId, all);
  const { currentIds } = resolveHistories(all.filter((one) => one !== own));
  const isCurrent = (one: History): boolean => currentIds.includes(one.clusterId);
  const lineage = (superseded: readonly History[], yieldsTo: readonly ClusterId[]): Lineage => {
    return { origin, sinceMs, sources, supersedes: superseded.map(positionOf), yieldsTo };
  };
  if (origin === "new" || others.every(({ backups }) => backups.length === 0)) {
    return lineage(others, []);
  }
  if (origin === "empty") {
    const yieldsTo = others.filter(isCurrent).map((one) => one.clusterId);
    return lineage(others.filter((one) => !isCurrent(one)), yieldsTo);
  }
  const ownNumber = origin === "existing" && own !== undefined ? lastVerifiedNumber(own) : 0;
  // A rollback to an older backup also replaces the clusters in between, unless they write again.
  const isRolledBack = ({ backups }: History): boolean =>
    origin === "restored" && backups.every(({ timeMs }) => timeMs < sinceMs);
  const isRelated = (one: History): boolean =>
    predecessorsOf(one).some((id) => sources.includes(id));
  const superseded = others.filter((one) =>
    sources.includes(one.clusterId) || !isCurrent(one) || lastVerifiedNumber(one) <= ownNumber ||
    (isRelated(one) && isRolledBack(one))
  );
  // Recovering an accidental cluster does not make its data the real data.
  const inherited = others.filter((one) => sources.includes(one.clusterId))
    .flatMap((one) => holdersOf(one, all).map((holder) => holder.clusterId));
  const yieldsTo = inherited.filter((id) => !sources.includes(id));
  return lineage(superseded.filter((one) => !yieldsTo.includes(one.clusterId)), yieldsTo);
}

/** The clusters with backups that a restored cluster will compete with or yield to. */
export function rivalsOfRestore(
  beginning: Omit<Beginning, "origin">,
  all: readonly History[],
): ClusterId[] {
  const { supersedes } = firstLineage({ ...beginning, origin: "restored" }, all);
  return unrelatedTo(beginning.clusterId, all)
    .filter(({ backups }) => backups.length > 0)
    .map(({ clusterId }) => clusterId)
    .filter((id) => !supersedes.some(({ clusterId }) => clusterId === id));
}

/**
 * The lineage for a later record. A cluster that began empty also yields to backups that were
 * copied to the destination afterwards, if they are older than the cluster.
 */
export function nextLineage(own: History, lineage: Lineage, all: readonly History[]): Lineage {
  if (lineage.origin !== "empty") return lineage;
  const known = [...lineage.yieldsTo, ...lineage.supersedes.map(({ clusterId }) => clusterId)];
  const found = unrelatedTo(own.clusterId, all).filter(({ clusterId, backups }) =>
    !known.includes(clusterId) && backups.some(({ timeMs }) => timeMs < lineage.sinceMs)
  );
  if (found.length === 0) return lineage;
  return { ...lineage, yieldsTo: [...lineage.yieldsTo, ...found.map((one) => one.clusterId)] };
}

/** The clusters that count, and whose records do not mention the given cluster. */
function unrelatedTo(clusterId: ClusterId, all: readonly History[]): History[] {
  return all.filter((one) => {
    if (one.clusterId === clusterId || one.isRetired) return false;
    const { supersedes = [], yieldsTo = [] } = one.record?.lineage ?? {};
    return !yieldsTo.includes(clusterId) && !supersedes.some((it) => it.clusterId === clusterId);
  });
}

/** Rules 3 and 4. */
function isSuperseded(history: History, candidates: readonly History[]): boolean {
  const { clusterId, backupNumber, sequence } = positionOf(history);
  return candidates.some((other) => {
    if (other === history) return false;
    if (other.record !== null) {
      return other.record.lineage.supersedes.some((one) =>
        one.clusterId === clusterId && backupNumber <= one.backupNumber && sequence <= one.sequence
      );
    }
    // A damaged record may have named any earlier cluster. An older release writes no record, and
    // its cluster replaces a recorded one only if it began after that one's last backup.
    const beganLater = backupNumber > 0 && (other.backups[0]?.number ?? 0) > backupNumber;
    const comparesNumbers = history.record === null || beganLater ||
      positionOf(other).sequence > sequence;
    return comparesNumbers && latestIn([history, other])?.clusterId === other.clusterId;
  });
}

function sourcesOf({ record }: History): readonly ClusterId[] {
  return record?.lineage.sources ?? [];
}

/** The clusters that a cluster was restored from or has replaced, directly or through others. */
function predecessorsOf(history: History): ClusterId[] {
  const superseded = history.record?.lineage.supersedes ?? [];
  return [...sourcesOf(history), ...superseded.map(({ clusterId }) => clusterId)];
}

function latestIn(histories: readonly History[]): Backup | null {
  return latestOf(histories.flatMap(({ backups }) => backups));
}

function lastVerifiedNumber({ backups }: History): number {
  return backups.findLast(({ isVerified }) => isVerified)?.number ?? 0;
}
