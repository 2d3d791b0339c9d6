/**
 * Reads a backup destination to determine which clusters with a given name have written to it, and
 * which backup `--restore latest` would restore.
 *
 * @module
 */
import type { Runtime } from "../../../base/runtime/runtime.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { ClusterId } from "../../../base/types.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import {
  type Backup,
  backupsInListing,
  clusterFilePrefix,
  encryptionMarkerName,
} from "../destination/backup_names.ts";
import type { DestinationIo, StoredFile } from "../destination/destination.ts";
import { isMissing, readFileStart, readSnapshotHeader } from "../destination/file_head.ts";
import { type History, type LatestBackup, resolveHistories } from "../destination/histories.ts";
import {
  decodeRecord,
  type MembershipRecord,
  parseRecordName,
  parseRetiredName,
  type RecordedMember,
} from "../destination/membership_record.ts";
import type { PolledListing } from "../destination/polled_listing.ts";
import { isIntact } from "../take_backup.ts";

const RELISTINGS_MAX = 3;

/** A cluster that has written to the destination and is not retired. */
export interface SurveyedCluster {
  readonly clusterId: ClusterId;
  /**
   * False if a later cluster was restored from this cluster or replaced it with `--new`. Also false
   * if this cluster started empty while the destination had backups of another cluster. Always true
   * for the cluster that wrote the latest backup.
   */
  readonly isCurrent: boolean;
  /** From the newest membership record, or the newest snapshot if that is more recent. */
  readonly members: readonly RecordedMember[];
}

export interface DestinationScan {
  /** All backups with the cluster name, oldest first. */
  readonly backups: readonly Backup[];
  readonly latest: LatestBackup;
  readonly clusters: readonly SurveyedCluster[];
}

/** Caches data from the immutable files of one destination, by file name. */
export class ScanCache {
  readonly members: Map<string, readonly RecordedMember[]> = new Map();
  readonly headers: Map<string, SnapshotMeta> = new Map();
  readonly records: Map<string, MembershipRecord> = new Map();
  /**
   * The results for snapshots without a `.verified` file. A file that is still being copied must be
   * verified again after it grows.
   */
  readonly verifyResults: Map<string, { bytes: number; isIntact: boolean }> = new Map();
  /** True if the last listing had the encryption marker. */
  hasEncryptionMarker = false;

  retain(files: readonly StoredFile[]): void {
    const names = new Set(files.map(({ name }) => name));
    for (const map of [this.members, this.headers, this.records, this.verifyResults]) {
      for (const name of map.keys()) if (!names.has(name)) map.delete(name);
    }
  }
}

export interface ScanOptions {
  readonly clusterName: string;
  readonly runtime: Pick<Runtime, "clock">;
  readonly cache?: ScanCache;
}

/**
 * Rejects if the destination cannot be read. With the same `cache`, a repeated survey reads only
 * new files.
 */
export async function scanDestination(
  io: DestinationIo,
  { clusterName, runtime, cache = new ScanCache() }: ScanOptions,
): Promise<DestinationScan> {
  const listed = await readHistories(io, clusterName, cache);
  const histories = await verifyUnmarkedBackups(io, listed, { runtime, cache });
  const { latest, currentIds } = resolveHistories(histories);
  const clusters: SurveyedCluster[] = [];
  for (const history of histories.filter(({ isRetired }) => !isRetired)) {
    const { clusterId } = history;
    const members = await readRecordedMembers(io, history, cache);
    clusters.push({ clusterId, isCurrent: currentIds.includes(clusterId), members });
  }
  const backups = histories.flatMap((one) => one.backups).sort((a, b) => a.number - b.number);
  return { backups, clusters, latest };
}

export async function readHistories(
  io: DestinationIo,
  clusterName: string,
  cache: ScanCache = new ScanCache(),
  listing: PolledListing | null = null,
): Promise<History[]> {
  for (let relistings = 0;; relistings += 1) {
    const files = await (listing?.list(io) ?? io.list(clusterFilePrefix(clusterName)));
    cache.retain(files);
    cache.hasEncryptionMarker = files.some(({ name }) =>
      name === encryptionMarkerName(clusterName)
    );
    try {
      return await loadClusterHistories(io, files, cache);
    } catch (error) {
      // A leader may have replaced its membership record after the listing.
      if (!isMissing(error) || relistings === RELISTINGS_MAX) throw error;
      listing?.forget();
    }
  }
}

/**
 * Returns the newest known members of a cluster, from its membership record or a later backup. The
 * snapshot headers are checked because older releases write no membership records.
 */
export async function readRecordedMembers(
  io: DestinationIo,
  { record, backups }: History,
  cache: ScanCache,
): Promise<readonly RecordedMember[]> {
  const newer = backups.filter(({ index }) => index > (record?.index ?? -1));
  for (const backup of newer.sort((a, b) => b.index - a.index)) {
    const members = cache.members.get(backup.file) ?? await readBackupMembers(io, backup);
    if (members.length === 0) continue;
    cache.members.set(backup.file, members);
    return members;
  }
  return record?.members ?? [];
}

/**
 * Handles snapshots that were copied without their `.verified` files. If a cluster could have the
 * latest backup but has no verified one, its newest intact snapshot counts as verified.
 */
export async function verifyUnmarkedBackups(
  io: DestinationIo,
  histories: readonly History[],
  { runtime, cache }: Pick<Required<ScanOptions>, "runtime" | "cache">,
): Promise<History[]> {
  const { latest, currentIds } = resolveHistories(histories);
  const latestNumber = latest.kind === "backup" ? latest.backup.number : 0;
  const withVerified = async (history: History): Promise<History> => {
    const { clusterId, backups, isRetired } = history;
    if (isRetired || backups.some(({ isVerified }) => isVerified)) return history;
    const isNewer = backups.some(({ number }) => number > latestNumber);
    if (!isNewer && !currentIds.includes(clusterId)) return history;
    for (const backup of backups.toReversed().sort((a, b) => b.index - a.index)) {
      if (!await mayBeIntact(io, backup, { runtime, cache })) continue;
      const verified = { ...backup, isVerified: true };
      return { ...history, backups: backups.map((one) => one === backup ? verified : one) };
    }
    return history;
  };
  const result = [];
  for (const history of histories) result.push(await withVerified(history));
  return result;
}

/**
 * A snapshot whose key is missing counts as intact. A restore that selects it then fails and names
 * the key, instead of using older data. All other users of the listing need no key.
 */
async function mayBeIntact(
  io: DestinationIo,
  backup: Backup,
  { runtime, cache }: Pick<Required<ScanOptions>, "runtime" | "cache">,
): Promise<boolean> {
  const { file, bytes } = backup;
  const known = cache.verifyResults.get(file);
  if (known?.bytes === bytes) return known.isIntact;
  try {
    const result = { bytes, isIntact: await isIntact(io, backup, runtime.clock) };
    cache.verifyResults.set(file, result);
    return result.isIntact;
  } catch (error) {
    if (error instanceof BackupKeyError) return true;
    throw error;
  }
}

async function loadClusterHistories(
  io: DestinationIo,
  files: readonly StoredFile[],
  cache: ScanCache,
): Promise<History[]> {
  const backups = backupsInListing(files);
  const records = files.flatMap(({ name: file, bytes }) => {
    const name = parseRecordName(file);
    return name === null ? [] : [{ ...name, file, bytes }];
  }).sort((a, b) => a.sequence - b.sequence || (a.file < b.file ? -1 : 1));
  const retired = files.flatMap(({ name }) => parseRetiredName(name) ?? []);
  const ids = [...backups, ...records].map(({ clusterId }) => clusterId);
  const histories: History[] = [];
  for (const clusterId of new Set([...ids, ...retired])) {
    const recordFiles = records.filter((one) => one.clusterId === clusterId);
    const newest = recordFiles.at(-1);
    let record = null;
    if (newest !== undefined) {
      record = cache.records.get(newest.file) ?? decodeRecord(await readFileStart(io, newest));
      if (record !== null) cache.records.set(newest.file, record);
    }
    histories.push({
      clusterId,
      backups: backups.filter((one) => one.clusterId === clusterId),
      recordFiles,
      record,
      isRetired: retired.includes(clusterId),
      isCleared: files.some(({ name }) => name.endsWith(`.${clusterId}.cleared`)),
    });
  }
  return histories;
}

async function readBackupMembers(io: DestinationIo, backup: Backup): Promise<RecordedMember[]> {
  const header = await readSnapshotHeader(io, backup);
  if (header === null) return [];
  const { voters, votersOld, learners, witness } = header.configuration;
  const members = new Map([...votersOld, ...voters, ...learners].map((one) => [one.id, one]));
  return [...members.values()].map(({ id, address }) => ({
    id,
    address,
    isWitness: id === witness,
  }));
}
