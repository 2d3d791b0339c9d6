/**
 * Advice for problems at a backup destination. These messages mention CLI flags and commands.
 *
 * @module
 */
import type { Words } from "../../../base/advice.ts";
import { formatDuration } from "../../../base/text/units.ts";
import type { ClusterId } from "../../../base/types.ts";
import { type LostPeriod, lostPeriodText } from "../../../base/recovery_record.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import type { Backup } from "./backup_names.ts";

export const NO_ARCHIVE_FIX: Words = {
  program: "omit backup.archiveKeys; to lose fewer writes in a restore, shorten backup.everyMs",
  command: "omit --archive-keys; to lose fewer writes in a restore, shorten --backup-every",
};

export const DENIED_CHUNK_FIX: readonly Words[] = [
  "allow the S3 credentials to list and read archive.* beside the backups",
  {
    program:
      "or use only a backup, without the later writes: call restoreBackup() with file, and no at",
    command: "or use only a backup, without the later writes: restore or export with " +
      "--file NAME, and no --at; see raft backup ls",
  },
];

export const DENIED_LISTING_FIX: readonly Words[] = [...DENIED_CHUNK_FIX, {
  program: "or let a node or a drill restore only the backup: set backup.archiveKeepMs to 0",
  command: "or let a node or a drill restore only the backup: start it with --archive-keep 0s",
}];

export function shortRetentionAdvice(spanMs: number, everyMs: number): string {
  return `no backup is deleted, because the longest retention span (${formatDuration(spanMs)}) ` +
    `is shorter than the backup interval (${formatDuration(everyMs)}). ` +
    'In --keep and --backup-keep, "m" means minutes and "mo" means months';
}

/**
 * Advice for a cluster that started empty although the destination has backups of other clusters.
 */
export function emptyStartAdvice(url: string, otherIds: readonly ClusterId[]): string {
  return `this cluster was not restored from the backups of cluster ${otherIds.join(", ")} at ` +
    `${url}, and may have started empty by accident. --restore latest will not use this ` +
    "cluster's backups. To get the earlier data back, stop all nodes, move their data " +
    "directories away, and start them with --restore latest. To keep this cluster instead, " +
    `run: ${retireCommands(url, otherIds)}`;
}

/** Advice for a manually restored cluster whose backups `--restore latest` will not use. */
export function notReplacedAdvice(url: string, rivalIds: readonly ClusterId[]): string {
  return `the restored cluster does not replace cluster ${rivalIds.join(", ")} at ${url}, so ` +
    "--restore latest will not use the restored cluster's backups. To make them the latest, " +
    `run: ${retireCommands(url, rivalIds)}`;
}

export function foreignBackupAdvice(url: string, { file, clusterId }: Backup): string {
  return `the backup ${url}/${file} was written by another cluster with the same id. This ` +
    "cluster may have started empty by accident, so it writes and deletes no backups there. " +
    foreignBackupFix(clusterId);
}

export function foreignBackupFix(clusterId: ClusterId): string {
  return "To get the earlier data back, stop all nodes, move their data directories away, and " +
    "start them with --backup and --restore latest. To keep this cluster instead, move the files " +
    `*.${clusterId}.* out of the destination`;
}

export function retiredAdvice(url: string, file: string): string {
  return `this cluster is retired at ${url} (marked as no longer in use), so --restore latest ` +
    `ignores its backups. Stop its nodes, or delete ${url}/${file} to undo the retirement`;
}

export function ambiguityAdvice(url: string, clusterIds: readonly ClusterId[]): string {
  return `clusters ${clusterIds.join(" and ")} have written competing backups to ${url}, so ` +
    "--restore latest restores none of them. Retire each cluster that you do not want, so that " +
    "its backups are ignored: " +
    `raft backup retire ${shellQuote(url)} CLUSTER_ID`;
}

/** Advice for a running cluster whose backups compete with those of other clusters. */
export function competitorsAdvice(url: string, otherIds: readonly ClusterId[]): string {
  return `--restore latest would not restore this cluster, because cluster ` +
    `${otherIds.join(", ")} has written competing backups to ${url}. To keep this cluster, stop ` +
    `the other one if it is still running, and run: ${retireCommands(url, otherIds)}`;
}

export function unrestorableAdvice(url: string, reason: string): string {
  return `--restore latest would fail at ${url}: ${reason}. Check that the destination is ` +
    `mounted and readable, and write a new backup: raft backup run ${shellQuote(url)}`;
}

export function laterChangesAdvice(
  url: string,
  { file }: Backup,
  end: Pick<Backup, "index" | "timeMs">,
): string {
  return `the archive continues to index ${end.index} at ${new Date(end.timeMs).toISOString()}, ` +
    "and those changes were not restored. To include them, restore into an empty directory: " +
    `raft backup restore ${shellQuote(url)} --at latest --file ${
      shellQuote(file)
    } --data DIR --id N`;
}

export function lostPeriodAdvice(url: string, clusterId: ClusterId, lost: LostPeriod): string {
  return `${lostPeriodText(lost)}. After you have handled the loss, run: ` +
    `raft backup clear-alarm ${shellQuote(url)} ${clusterId}`;
}

function retireCommands(url: string, clusterIds: readonly ClusterId[]): string {
  return clusterIds.map((id) => `raft backup retire ${shellQuote(url)} ${id}`).join(" && ");
}
