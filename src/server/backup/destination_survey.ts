/**
 * Reads a backup destination to determine which clusters with a given name have written to it, and
 * which backup `--restore latest` would restore.
 *
 * @module
 */
import type { Runtime } from "../../base/runtime/runtime.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { ClusterId } from "../../base/types.ts";
import { type Backup, backupsOf, prefixOf } from "./backup_names.ts";
import type { PlacedFile, PlaceVisit } from "./backup_place.ts";
import { isMissing, readHead, readHeader } from "./file_head.ts";
import { type History, type LatestBackup, resolveHistories } from "./histories.ts";
import {
  decodeRecord,
  type MembershipRecord,
  parseRecordName,
  parseRetiredName,
  type RecordedMember,
} from "./membership_record.ts";
import { isIntact } from "./take_backup.ts";

/**
 * The maximum number of times to list the destination again because a listed file was deleted
 * before it could be read.
 */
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
  /**
   * The members according to the newest membership record, or the newest snapshot if that is more
   * recent.
   */
  readonly members: readonly RecordedMember[];
}

export interface DestinationSurvey {
  /** All backups with the cluster name, oldest first. */
  readonly backups: readonly Backup[];
  readonly latest: LatestBackup;
  readonly clusters: readonly SurveyedCluster[];
}

/**
 * Caches the data that earlier surveys have read from the immutable files of one destination. The
 * keys are file names.
 */
export class SurveyCache {
  readonly members: Map<string, readonly RecordedMember[]> = new Map();
  readonly headers: Map<string, SnapshotMeta> = new Map();
  readonly records: Map<string, MembershipRecord> = new Map();
  /**
   * The verification results of snapshots that have no `.verified` file. The size is stored too,
   * because a file that is still being copied must be verified again after it grows.
   */
  readonly verdicts: Map<string, { bytes: number; isIntact: boolean }> = new Map();

  /** Drops the entries of files that are no longer listed. */
  retain(files: readonly PlacedFile[]): void {
    const names = new Set(files.map(({ name }) => name));
    for (const map of [this.members, this.headers, this.records, this.verdicts]) {
      for (const name of map.keys()) if (!names.has(name)) map.delete(name);
    }
  }
}

export interface SurveyOptions {
  readonly clusterName: string;
  readonly runtime: Pick<Runtime, "clock">;
  readonly cache?: SurveyCache;
}

/**
 * Lists the backups and clusters at the destination, and determines the latest backup. Rejects if
 * the destination cannot be read.
 *
 * To repeat the survey cheaply, pass the same `SurveyCache` as `cache` each time. A repeated survey
 * then needs one listing and reads only new files.
 */
export async function surveyDestination(
  visit: PlaceVisit,
  { clusterName, runtime, cache = new SurveyCache() }: SurveyOptions,
): Promise<DestinationSurvey> {
  const listed = await readHistories(visit, clusterName, cache);
  const histories = await verifyUnmarked(visit, listed, { runtime, cache });
  const { latest, currentIds } = resolveHistories(histories);
  const clusters: SurveyedCluster[] = [];
  for (const history of histories.filter(({ isRetired }) => !isRetired)) {
    const { clusterId } = history;
    const members = await membersOf(visit, history, cache);
    clusters.push({ clusterId, isCurrent: currentIds.includes(clusterId), members });
  }
  const backups = histories.flatMap((one) => one.backups).sort((a, b) => a.number - b.number);
  return { backups, clusters, latest };
}

/**
 * Lists the files for one cluster name, groups them by cluster id, and reads the newest membership
 * record of each cluster.
 */
export async function readHistories(
  visit: PlaceVisit,
  clusterName: string,
  cache: SurveyCache = new SurveyCache(),
): Promise<History[]> {
  for (let relistings = 0;; relistings += 1) {
    const files = await visit.list(prefixOf(clusterName));
    cache.retain(files);
    try {
      return await historiesIn(visit, files, cache);
    } catch (error) {
      // A file can be missing because a leader replaced its membership record after the listing.
      // List again in that case.
      if (!isMissing(error) || relistings === RELISTINGS_MAX) throw error;
    }
  }
}

/**
 * Returns the last known members of a cluster. Also checks the snapshot headers, because a leader
 * that runs an older release writes no membership records.
 */
export async function membersOf(
  visit: PlaceVisit,
  { record, backups }: History,
  cache: SurveyCache,
): Promise<readonly RecordedMember[]> {
  const newer = backups.filter(({ index }) => index > (record?.index ?? -1));
  for (const backup of newer.sort((a, b) => b.index - a.index)) {
    const members = cache.members.get(backup.file) ?? await membersIn(visit, backup);
    if (members.length === 0) continue;
    cache.members.set(backup.file, members);
    return members;
  }
  return record?.members ?? [];
}

/**
 * Handles snapshots that were copied without their `.verified` files. If a cluster could have the
 * latest backup but has no verified one, this function reads its snapshots and treats the newest
 * intact snapshot as verified.
 */
async function verifyUnmarked(
  visit: PlaceVisit,
  histories: readonly History[],
  { runtime, cache }: Pick<Required<SurveyOptions>, "runtime" | "cache">,
): Promise<History[]> {
  const { latest, currentIds } = resolveHistories(histories);
  const latestNumber = latest.kind === "backup" ? latest.backup.number : 0;
  const withVerified = async (history: History): Promise<History> => {
    const { clusterId, backups, isRetired } = history;
    if (isRetired || backups.some(({ isVerified }) => isVerified)) return history;
    const isNewer = backups.some(({ number }) => number > latestNumber);
    if (!isNewer && !currentIds.includes(clusterId)) return history;
    for (const backup of backups.toReversed().sort((a, b) => b.index - a.index)) {
      const { file, bytes } = backup;
      if (cache.verdicts.get(file)?.bytes !== bytes) {
        cache.verdicts.set(file, { bytes, isIntact: await isIntact(visit, backup, runtime.clock) });
      }
      if (!cache.verdicts.get(file)?.isIntact) continue;
      const verified = { ...backup, isVerified: true };
      return { ...history, backups: backups.map((one) => one === backup ? verified : one) };
    }
    return history;
  };
  const result = [];
  for (const history of histories) result.push(await withVerified(history));
  return result;
}

async function historiesIn(
  visit: PlaceVisit,
  files: readonly PlacedFile[],
  cache: SurveyCache,
): Promise<History[]> {
  const backups = backupsOf(files);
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
      record = cache.records.get(newest.file) ?? decodeRecord(await readHead(visit, newest));
      if (record !== null) cache.records.set(newest.file, record);
    }
    histories.push({
      clusterId,
      backups: backups.filter((one) => one.clusterId === clusterId),
      recordFiles,
      record,
      isRetired: retired.includes(clusterId),
    });
  }
  return histories;
}

async function membersIn(visit: PlaceVisit, backup: Backup): Promise<RecordedMember[]> {
  const header = await readHeader(visit, backup);
  if (header === null) return [];
  const { voters, votersOld, learners, witness } = header.configuration;
  const members = new Map([...votersOld, ...voters, ...learners].map((one) => [one.id, one]));
  return [...members.values()].map(({ id, address }) => ({
    id,
    address,
    isWitness: id === witness,
  }));
}
