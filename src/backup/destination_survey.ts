/**
 * A survey of a backup destination: which clusters of one name have written there, and which
 * backup `--restore latest` means.
 *
 * @module
 */
import type { Runtime } from "../runtime/runtime.ts";
import { SnapshotScanner } from "../storage/snapshots/snapshot_file.ts";
import { SnapshotFault } from "../storage/snapshots/snapshot_format.ts";
import type { Address, ClusterId, NodeId } from "../types.ts";
import { type Backup, latestOf } from "./backup_names.ts";
import type { PlaceVisit } from "./backup_place.ts";
import { listBackups } from "./take_backup.ts";

/** A member of a cluster, as the destination records it. */
export interface SurveyedMember {
  readonly id: NodeId;
  readonly address: Address;
  readonly isWitness: boolean;
}

/** A cluster that has written to the destination and is not retired. */
export interface SurveyedCluster {
  readonly clusterId: ClusterId;
  /** False if a later cluster was restored from it, or replaced it with `--new`. */
  readonly isCurrent: boolean;
  /** From the newest membership record, or from the newest snapshot if that is newer. */
  readonly members: readonly SurveyedMember[];
}

/** What `--restore latest` finds. */
export type LatestBackup =
  | { readonly kind: "none" }
  | { readonly kind: "backup"; readonly backup: Backup }
  /** There are backup files, but none that can be restored. */
  | { readonly kind: "unusable"; readonly files: readonly string[] }
  /** Several histories compete, and an operator has to retire all but one. */
  | { readonly kind: "ambiguous"; readonly clusterIds: readonly ClusterId[] };

/** The result of {@linkcode surveyDestination}. */
export interface DestinationSurvey {
  /** All backups of the cluster name, the oldest first. */
  readonly backups: readonly Backup[];
  readonly latest: LatestBackup;
  readonly clusters: readonly SurveyedCluster[];
}

/** What earlier surveys of one destination have read from files that never change. */
export class SurveyCache {
  readonly members: Map<string, readonly SurveyedMember[]> = new Map();
}

/** The options of {@linkcode surveyDestination}. */
export interface SurveyOptions {
  readonly clusterName: string;
  readonly runtime: Pick<Runtime, "clock">;
  readonly cache?: SurveyCache;
}

/**
 * Surveys the destination, and rejects if it cannot be read.
 *
 * A caller that repeats the survey creates one `new SurveyCache()` and passes it as `cache` each
 * time. A repeated survey then costs one listing, plus the reading of new files.
 */
export async function surveyDestination(
  visit: PlaceVisit,
  { clusterName, cache = new SurveyCache() }: SurveyOptions,
): Promise<DestinationSurvey> {
  const backups = await listBackups(visit, clusterName);
  const backup = latestOf(backups);
  const clusters: SurveyedCluster[] = [];
  for (const [clusterId, { file }] of new Map(backups.map((one) => [one.clusterId, one]))) {
    const members = cache.members.get(file) ?? await membersIn(visit, file);
    cache.members.set(file, members);
    clusters.push({
      clusterId,
      isCurrent: (backup?.clusterId ?? clusterId) === clusterId,
      members,
    });
  }
  if (backup !== null) return { backups, clusters, latest: { kind: "backup", backup } };
  const files = backups.map(({ file }) => file);
  const latest: LatestBackup = files.length === 0 ? { kind: "none" } : { kind: "unusable", files };
  return { backups, clusters, latest };
}

async function membersIn(visit: PlaceVisit, file: string): Promise<SurveyedMember[]> {
  const scanner = new SnapshotScanner();
  try {
    scanner.push(await visit.read(file, { offset: 0, bytes: 65_536 }));
  } catch (error) {
    if (!(error instanceof SnapshotFault)) throw error;
  }
  if (scanner.meta === null) return [];
  const { voters, votersOld, learners, witness } = scanner.meta.configuration;
  const members = new Map([...votersOld, ...voters, ...learners].map((one) => [one.id, one]));
  return [...members.values()].map(({ id, address }) => ({
    id,
    address,
    isWitness: id === witness,
  }));
}
