/**
 * Restores the backup or the point in the archive that an operator has chosen.
 *
 * The restore does not write to the destination, so a trial restore has no effect on later
 * restores. The restored node records its lineage and its first revision at the destination when it
 * starts with `--backup`.
 *
 * @module
 */
import { INDEX_LEAP } from "../../../base/limits.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Address, ClusterId, Index, MachineKind, NodeId } from "../../../base/types.ts";
import type { Replay } from "../archive/archive_entries.ts";
import { listRecent } from "../archive/archive_listing.ts";
import { planAutomatic } from "./automatic_plan.ts";
import { laterChangesAdvice } from "../destination/backup_advice.ts";
import { type Backup, latestVerifiedBackup } from "../destination/backup_names.ts";
import type { DestinationIo } from "../destination/destination.ts";
import { readHistories, readRecordedMembers, ScanCache } from "./destination_survey.ts";
import { type History, resolveHistories, rivalsOfRestore } from "../destination/histories.ts";
import { planReplay, type ReplayRequest, type Target } from "./replay_plan.ts";
import {
  readBackupContents,
  type RestoreChoice,
  type RestoreContext,
  type RestoredPoint,
  restoreFrom,
  rethrowIfArchived,
  type SourceContext,
} from "./restore_backup.ts";

interface PointChoice extends Omit<ReplayRequest, "target"> {
  /** Default: exactly `backup` if the user has named it, and otherwise the end of the archive. */
  readonly target: Target | undefined;
}

interface ManualRestoreOptions extends Pick<RestoreChoice, "above" | "onProgress">, PointChoice {
  readonly nodeId: NodeId;
}

interface ChosenEnd extends Pick<ReplayRequest, "warn"> {
  /** The latest backup of the cluster that is restored or exported. */
  readonly latest: Backup;
  readonly index: Index;
}

export interface ManualRestore extends RestoredPoint {
  readonly backup: Backup;
  readonly machineKind: MachineKind | undefined;
  /** The last known member addresses of the old clusters, which may still be running. */
  readonly oldAddresses: readonly Address[];
  /** The clusters that prevent the restored cluster's backups from becoming the latest. */
  readonly rivalIds: readonly ClusterId[];
}

/** Plans the replay for a restore or an export. Returns undefined if only the backup is read. */
export async function planChosenPoint(
  context: SourceContext,
  choice: PointChoice,
): Promise<Replay | undefined> {
  const { backup, isNamed } = choice;
  if (isNamed && choice.target === undefined) return undefined;
  const { target = { timeMs: Infinity } } = choice;
  const io = context.destination.open(context.signal);
  return await planReplay(io, { ...choice, target }).catch((error) => {
    if (isNamed || "index" in target || target.timeMs < Infinity) throw error;
    return rethrowIfArchived(context, backup, error);
  });
}

/** Creates the data directory of a new single-node cluster, with the backup's cluster name. */
export async function restoreManually(
  context: RestoreContext,
  options: ManualRestoreOptions,
): Promise<ManualRestore> {
  const { warn, above = 0 } = options;
  const io = context.destination.open(context.signal);
  const replay = await planChosenPoint(context, options);
  const { backup } = replay ?? options;
  const cache = new ScanCache();
  const histories = await readHistories(io, backup.clusterName, cache);
  const { currentIds } = resolveHistories(histories);
  const oldAddresses = new Set<Address>();
  for (const history of histories.filter(({ clusterId }) => currentIds.includes(clusterId))) {
    for (const { address } of await readRecordedMembers(io, history, cache)) {
      oldAddresses.add(address);
    }
  }
  const contents = await readBackupContents(context, backup);
  const otherRevision = await highestStoredRevision(context, histories, backup);
  const restored = await restoreFrom(context, {
    ...options,
    backup,
    replay,
    isAutomatic: false,
    above: Math.max(above, otherRevision + INDEX_LEAP / 2),
    adviceIfDamaged:
      `find an intact backup with raft backup verify ${shellQuote(context.destination.name)}, ` +
      "and choose it with --file NAME",
  });
  const own = histories.find(({ clusterId }) => clusterId === backup.clusterId);
  const latest = latestVerifiedBackup(own?.backups ?? []) ?? backup;
  await warnAboutArchive(context, { latest, index: restored.index, warn }).catch((error) =>
    warn(`cannot check whether the archive has later changes: ${error.message}`)
  );
  const start = {
    clusterId: restored.clusterId,
    sinceMs: context.runtime.clock.wallMs(),
    sources: [backup.clusterId],
  };
  return {
    ...restored,
    backup,
    machineKind: contents?.machineKind,
    oldAddresses: [...oldAddresses].filter((address) => address !== ""),
    rivalIds: rivalsOfRestore(start, histories),
  };
}

/** Reports what the destination has, and the restore up to `index` does not reflect. */
async function warnAboutArchive(
  { destination, signal }: RestoreContext,
  { latest, index, warn }: ChosenEnd,
): Promise<void> {
  const io = destination.open(signal);
  const end = (await listRecent(io, latest.clusterId, latest.index)).at(-1);
  if (end && end.index > index) warn(laterChangesAdvice(destination.name, latest, end));
  await warnAboutEarlierRestores(io, { latest, index, warn });
}

/** Warns if the data up to `index` ignores an earlier restore, whose cluster has no backup. */
export async function warnAboutEarlierRestores(
  io: DestinationIo,
  { latest, index, warn }: ChosenEnd,
): Promise<void> {
  const automatic = await planAutomatic(io, latest);
  if (automatic.isCut && automatic.index < index) {
    warn(`the result includes changes that an earlier restore undid with --at ${automatic.index}`);
  }
  for (const { file } of automatic.orphans) {
    warn(`the writes up to ${file} cannot be restored, because their cluster has no backup`);
  }
}

/**
 * Reads the newest readable backup of each cluster. File names contain only log indexes, and an
 * import may have raised the revisions far above those.
 */
async function highestStoredRevision(
  context: RestoreContext,
  histories: readonly History[],
  restored: Backup,
): Promise<Index> {
  let highest = 0;
  for (const { backups } of histories) {
    for (const backup of backups.toSorted((a, b) => b.index - a.index)) {
      // The restore reads this revision while it verifies the backup.
      if (backup.file === restored.file) break;
      const contents = await readBackupContents(context, backup, { readsPages: true });
      if (contents === null) continue;
      highest = Math.max(highest, contents.keyValue?.revision ?? 0);
      break;
    }
  }
  return highest;
}
