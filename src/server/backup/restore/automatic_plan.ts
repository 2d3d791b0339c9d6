/**
 * Decides how far an automatic restore goes: to the end of the archive, unless an operator has
 * chosen an earlier point for a cluster that was then lost before its first backup.
 *
 * For example, an operator restores cluster A up to index 500, to undo a mistake at index 501. That
 * index is the _cut_, and the new cluster B is a _successor_ of A. If B is lost without a backup,
 * the next restore reads the archive of A again. It must stop at the cut, or the mistake would
 * return.
 *
 * The _archive_ is a copy of the log beside the backups, in files called _chunks_. A `History`
 * describes the files of one cluster id, and its `lineage` records where that cluster's data came
 * from.
 *
 * @module
 */
import { type ClusterId, EntryKind, type Index } from "../../../base/types.ts";
import { recordKind } from "../../../core/storage/log/record.ts";
import { type Chunk, readChunkOrFail } from "../archive/archive_chunk.ts";
import { indexAt } from "../archive/archive_dates.ts";
import type { Replay } from "../archive/archive_entries.ts";
import { eachChunk, listChunks, listOutline } from "../archive/archive_listing.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import { type Backup, latestVerifiedBackup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { readHistories } from "./destination_survey.ts";
import { type History, lastWritePosition } from "../destination/histories.ts";
import { endOf } from "./replay_plan.ts";

export interface AutomaticPlan extends Replay {
  /** True if the replay ends at the cut of a manual restore, before the end of the archive. */
  readonly isCut: boolean;
  /**
   * The last chunk of each successor that has archived writes, but has no backup. Those writes
   * cannot be restored without a backup to start from, so the caller reports them as lost.
   */
  readonly orphans: readonly Chunk[];
}

/**
 * Chooses the backup and the last log index for an automatic restore. `latest` is the newest backup
 * that the caller has found. The plan can start from another backup of that cluster: a newer one
 * that was written meanwhile, or an older one if `latest` is after the cut.
 */
export async function planAutomatic(io: DestinationIo, latest: Backup): Promise<AutomaticPlan> {
  const all = await readHistories(io, latest.clusterName);
  // This is undefined if the cluster's files have disappeared since the caller listed them.
  const own = all.find(({ clusterId }) => clusterId === latest.clusterId);
  const successors = successorsWithoutBackup(latest.clusterId, all);
  const cutIndex = own === undefined ? Infinity : await findCut(io, own, successors);
  const backupsUpToCut = own?.backups.filter(({ index }) => index <= cutIndex) ?? [];
  const backup = latestVerifiedBackup(backupsUpToCut) ?? latest;
  const chunks = await listChunks(io, backup.clusterId, { from: backup.index });
  const archive = { io, backups: [backup], chunks };
  const end = await indexAt(archive, Infinity);
  // A replay cannot go backwards. If no verified backup precedes the cut, `latest` is restored.
  const index = Math.max(backup.index, Math.min(end, cutIndex));
  // The archive can end before the latest backup, so either of them can have the newest data.
  const isCut = index < Math.max(end, latest.index);
  return { archive, backup, index, isCut, orphans: await findOrphans(io, successors) };
}

/**
 * Omits the clusters that an operator has excluded with `raft backup retire`. A `record` is the
 * file with a cluster's members and lineage. The successor with the newest record is last.
 */
function successorsWithoutBackup(sourceId: ClusterId, all: readonly History[]): History[] {
  const successors = all.filter(({ isRetired, record, backups }) => {
    const isSuccessor = record?.lineage.sources.includes(sourceId);
    return isSuccessor && !isRetired && latestVerifiedBackup(backups) === null;
  });
  return successors.sort((a, b) => lastWritePosition(a).sequence - lastWritePosition(b).sequence);
}

async function findOrphans(io: DestinationIo, successors: readonly History[]): Promise<Chunk[]> {
  const orphans: Chunk[] = [];
  for (const { clusterId } of successors) {
    if (!await mayHaveWrites(io, clusterId)) continue;
    const lastChunk = (await listOutline(io, clusterId, {})).at(-1);
    if (lastChunk !== undefined) orphans.push(lastChunk);
  }
  return orphans;
}

/**
 * Returns the index of the latest cut, or Infinity if there is none. If the old cluster has written
 * anything since the manual restore, it has stayed in use, and that restore was only a trial.
 * Stopping at the cut would then lose real writes, so the cut is ignored.
 */
async function findCut(
  io: DestinationIo,
  old: History,
  successors: readonly History[],
): Promise<Index> {
  const lineages = successors.map(({ record }) => record?.lineage);
  const lineage = lineages.findLast((one) => one?.cut?.clusterId === old.clusterId);
  if (lineage?.cut === undefined) return Infinity;
  // `cut` also has the last backup number and the archive's end at the time of the manual restore.
  // `sinceMs` is the time of the successor's first record.
  const { cut, sinceMs = 0 } = lineage;
  const hasNewerBackup = lastWritePosition(old).backupNumber > cut.backupNumber;
  if (hasNewerBackup) return Infinity;
  const end = await endOf(io, old);
  // If the restore could not record where the archive ended, only the dates can be compared.
  const hasWritten = cut.endIndex === undefined ? end.timeMs > sinceMs : end.index > cut.endIndex;
  return hasWritten ? Infinity : cut.index;
}

/** True if the cluster's archive has a command, or a chunk that is damaged or lacks its key. */
async function mayHaveWrites(io: DestinationIo, clusterId: ClusterId): Promise<boolean> {
  for await (const chunk of eachChunk(io, clusterId)) {
    const read = await readChunkOrFail(io, chunk)
      .catch((error) => error instanceof BackupKeyError ? error.message : Promise.reject(error));
    if (typeof read === "string") return true;
    if (read.entries.some(({ record }) => recordKind(record, 0) === EntryKind.command)) return true;
  }
  return false;
}
