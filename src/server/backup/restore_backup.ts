/**
 * Restores a backup from its destination, either at startup or for a CLI command.
 *
 * A restored cluster must not reuse revisions, so it starts above every revision that is recorded
 * at the destination. This includes the first revisions of earlier restored clusters, because those
 * clusters may not have written any backup.
 *
 * @module
 */
import { formatSize } from "../../core/config/units.ts";
import { BadDataError } from "../../base/errors.ts";
import { INDEX_LEAP, SEGMENT_BYTES_DEFAULT } from "../../base/limits.ts";
import type { Logger } from "../../core/observability/logger.ts";
import type { Runtime } from "../../base/runtime/runtime.ts";
import {
  type RestoredDirectory,
  restoreDirectory,
  type RestoreOptions,
} from "../../core/storage/repair/restore_directory.ts";
import {
  DamagedSnapshotError,
  readBackupInfo,
} from "../../core/storage/snapshots/snapshot_file.ts";
import type { Index } from "../../base/types.ts";
import { listRecent } from "./archive_chunk.ts";
import { laterChangesAdvice } from "./backup_advice.ts";
import { matchesName, withBackupFile } from "./backup_file.ts";
import {
  type Backup,
  backupFileName,
  clusterFilePrefix,
  highestRevisionOf,
  restoreMarkerName,
} from "./backup_names.ts";
import type { Destination, DestinationIo } from "./destination.ts";
import { issuedRevisions } from "./issued_revisions.ts";

export interface RestoreContext {
  readonly runtime: Runtime;
  readonly destination: Destination;
  readonly dataPath: string;
  readonly segmentBytes?: number;
  readonly signal: AbortSignal;
}

export interface RestoreChoice extends Pick<RestoreOptions, "nodeId" | "above" | "onProgress"> {
  /** Restores the backup as a drill with this cluster name. */
  readonly drillName?: string;
  readonly backup: Backup;
  readonly isAutomatic: boolean;
  readonly adviceIfDamaged: string;
}

export async function restoreBackup(
  context: RestoreContext & { readonly logger: Logger },
  choice: Pick<RestoreChoice, "backup" | "nodeId" | "drillName">,
): Promise<void> {
  const { backup } = choice;
  const { destination, logger } = context;
  const file = `${destination.name}/${backup.file}`;
  const time = new Date(backup.timeMs).toISOString();
  logger.info("Restoring the latest backup", {
    event: "restoring",
    file,
    time,
    size: formatSize(backup.bytes),
  });
  const mark = `${destination.name}/${backupFileName(backup, "verified")}`;
  const adviceIfDamaged = `to restore the previous backup instead, delete ${mark}`;
  await restoreFrom(context, { ...choice, isAutomatic: true, adviceIfDamaged });
  if (choice.drillName !== undefined) return;
  // The start does not wait for a hint.
  void archiveHint(destination, backup, context.signal).then((fix) => {
    if (fix) logger.warn("The archive was not restored", { event: "archive_not_restored", fix });
  });
}

/** Returns advice if the archive is readable and continues after the backup. Never rejects. */
export async function archiveHint(
  from: Destination,
  backup: Backup,
  signal: AbortSignal,
): Promise<string | null> {
  const { clusterId, index } = backup;
  const chunks = await listRecent(from.open(signal), clusterId, index).catch(() => []);
  return chunks.some((one) => one.index > index) ? laterChangesAdvice(from.name, backup) : null;
}

/** Creates the data directory of a new single-node cluster with the state from the backup. */
export async function restoreFrom(
  context: RestoreContext,
  { backup, adviceIfDamaged, drillName, above = 0, ...options }: RestoreChoice,
): Promise<RestoredDirectory> {
  const { destination, dataPath, segmentBytes = SEGMENT_BYTES_DEFAULT } = context;
  const { clusterName } = backup;
  const io = destination.open(context.signal);
  const files = await io.list(clusterFilePrefix(clusterName));
  const { file, runtime, rethrowWithAdvice } = await openBackup({ ...context, io }, {
    backup,
    adviceIfDamaged,
  });
  return await restoreDirectory(runtime, {
    ...options,
    file,
    path: dataPath,
    clusterName: drillName ?? clusterName,
    isDrill: drillName !== undefined,
    segmentBytes,
    // Leave a large gap, because the old cluster may have accepted writes after its last backup.
    above: Math.max(above, highestRevisionOf(files) + INDEX_LEAP / 2),
    revisionFloorOf: (kept) => issuedRevisions(runtime, kept),
  }).catch(rethrowWithAdvice);
}

interface OpenedBackup {
  readonly file: string;
  /** A runtime in which the backup can be read at the path `file`. */
  readonly runtime: Runtime;
  /** Rethrows an error, with advice if the backup is damaged. */
  readonly rethrowWithAdvice: (error: unknown) => never;
}

/** Rejects if the header or the end of the backup is damaged or unreadable. */
export async function openBackup(
  context: Pick<RestoreContext, "runtime" | "destination"> & { readonly io: DestinationIo },
  { backup, adviceIfDamaged }: { readonly backup: Backup; readonly adviceIfDamaged: string | null },
): Promise<OpenedBackup> {
  const { destination, io } = context;
  const file = `${destination.name}/${backup.file}`;
  const runtime = withBackupFile(context.runtime, { io, backup, path: file });
  const damaged = (message: string, cause?: unknown): BadDataError =>
    new BadDataError(message, adviceIfDamaged === null ? [] : [adviceIfDamaged], { cause });
  const rethrowWithAdvice = (error: unknown): never => {
    const isDamage = error instanceof DamagedSnapshotError && error.path === file;
    throw isDamage ? damaged(error.message, error) : error;
  };
  const { meta } = await readBackupInfo(runtime, file).catch(rethrowWithAdvice);
  if (!matchesName(meta, backup)) {
    throw damaged(`Cannot restore "${file}": its content does not match its file name`);
  }
  return { file, runtime, rethrowWithAdvice };
}

/** Records a restored cluster's first revision, so that a later restore starts above it. */
export async function claimRevision(
  io: DestinationIo,
  { clusterName, revision }: { readonly clusterName: string; readonly revision: Index },
): Promise<void> {
  const text = `A restored cluster began at revision ${revision}: the next one begins above.\n`;
  const bytes = new TextEncoder().encode(text);
  const file = restoreMarkerName(clusterName, revision);
  await io.write(file, { totalBytes: bytes.length, chunks: [bytes] });
}
