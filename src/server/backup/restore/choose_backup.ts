/**
 * Selects the backups that a CLI command operates on, either by file name or as the latest backup.
 *
 * @module
 */
import { baseName } from "../../../base/runtime/file_path.ts";
import { NotFoundError, RefusedError } from "../../../base/errors.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import { ambiguityAdvice } from "../destination/backup_advice.ts";
import { type Backup, backupsInListing, clusterFilePrefix } from "../destination/backup_names.ts";
import type { Destination } from "../destination/destination.ts";
import { scanDestination } from "./destination_survey.ts";

export interface BackupSelection {
  readonly signal: AbortSignal;
  /** Default: all cluster names. */
  readonly clusterName?: string | undefined;
  /** The file name may be prefixed with the path of the destination. */
  readonly file?: string | undefined;
}

/**
 * Returns the selected backups, oldest first.
 *
 * @throws {NotFoundError} If no backup matches.
 */
export async function selectBackups(
  destination: Destination,
  { signal, clusterName, file }: BackupSelection,
): Promise<Backup[]> {
  const prefix = clusterName === undefined ? "" : clusterFilePrefix(clusterName);
  const name = file === undefined ? undefined : baseName(file);
  const backups = backupsInListing(await destination.open(signal).list(prefix))
    .filter((backup) => name === undefined || backup.file === name);
  if (backups.length > 0) return backups;
  const named = file === undefined ? "" : ` "${file}"`;
  const ofCluster = clusterName === undefined ? "" : ` of cluster "${clusterName}"`;
  throw new NotFoundError(`${destination.name} has no backup${named}${ofCluster}`, {
    fix: [
      `list the backups: raft backup ls ${shellQuote(destination.name)}`,
      "for a file written by raft snapshot save, use raft snapshot restore or raft snapshot " +
      "verify",
    ],
  });
}

/**
 * Returns the backup with the selected file name. Without a file name, returns the backup that
 * `--restore latest` would restore.
 *
 * @throws {NotFoundError} If there is no such backup.
 * @throws {RefusedError} If the destination has several cluster names or competing histories.
 */
export async function chooseBackup(
  destination: Destination,
  selection: BackupSelection & { readonly runtime: Pick<Runtime, "clock"> },
): Promise<Backup> {
  const backups = await selectBackups(destination, selection);
  if (selection.file !== undefined) return backups[0]!;
  const names = [...new Set(backups.map(({ clusterName }) => clusterName))]
    .sort((a, b) => a < b ? -1 : 1);
  if (names.length > 1) {
    throw new RefusedError(
      `Cannot choose the latest backup: ${destination.name} has backups of several clusters`,
      [`their names are ${names.map((name) => `"${name}"`).join(", ")}`],
      { fix: ["choose a cluster with --cluster NAME, or a backup with --file NAME"] },
    );
  }
  const { runtime, signal } = selection;
  const clusterName = names[0]!;
  const { latest } = await scanDestination(destination.open(signal), { clusterName, runtime });
  if (latest.kind === "backup") return latest.backup;
  const quotedName = shellQuote(destination.name);
  const fix = [`choose a backup with --file NAME; to list the names: raft backup ls ${quotedName}`];
  if (latest.kind === "ambiguous") {
    const why = [ambiguityAdvice(destination.name, latest.clusterIds)];
    throw new RefusedError(
      `Cluster "${clusterName}" has competing backups, so the latest one cannot be determined`,
      why,
      { fix },
    );
  }
  throw new NotFoundError(
    `Every backup of cluster "${clusterName}" at ${destination.name} is damaged or retired ` +
      "(excluded with raft backup retire)",
    { fix },
  );
}
