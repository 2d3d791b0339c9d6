/**
 * Restores a backup and the archived entries after it, either at startup or for a CLI command.
 *
 * A restored cluster must not reuse revisions, so it starts above every revision that is recorded
 * at the destination. This includes the first revisions of earlier restored clusters, because those
 * clusters may not have written any backup.
 *
 * @module
 */
import { formatSize } from "../../../base/text/units.ts";
import { BadDataError, DeniedError, StorageError } from "../../../base/errors.ts";
import { INDEX_LEAP, SEGMENT_BYTES_DEFAULT } from "../../../base/limits.ts";
import type { Logger } from "../../../base/logger.ts";
import { lostPeriodText } from "../../../base/recovery_record.ts";
import type { Runtime } from "../../../base/runtime/runtime.ts";
import {
  type RestoredDirectory,
  restoreDirectory,
  type RestoreOptions,
} from "../../repair/restore_directory.ts";
import {
  asStorageError,
  DamagedSnapshotError,
  readBackupInfo,
} from "../../../core/storage/snapshots/snapshot_file.ts";
import { SnapshotFault } from "../../../core/storage/snapshots/snapshot_format.ts";
import { type Index, MachineKind, type Revocation } from "../../../base/types.ts";
import { mergedRevocations } from "../../node/cluster/revocation_plan.ts";
import type { Entry } from "../archive/archive_chunk.ts";
import { chunksOf, readEntries, type Replay } from "../archive/archive_entries.ts";
import { type AutomaticPlan, planAutomatic } from "./automatic_plan.ts";
import { matchesName, withBackupFile } from "../destination/backup_file.ts";
import { BackupKeyError } from "../encryption/backup_keys.ts";
import {
  type Backup,
  backupFileName,
  clusterFilePrefix,
  highestRevisionOf,
  restoreMarkerName,
} from "../destination/backup_names.ts";
import {
  type Destination,
  type DestinationIo,
  withoutDeniedFolders,
} from "../destination/destination.ts";
import { readHistories } from "./destination_survey.ts";
import { isMissing, isUnreadable } from "../destination/file_head.ts";
import { type History, resolveHistories } from "../destination/histories.ts";
import { issuedRevisions } from "./issued_revisions.ts";
import { readSnapshotContents, type SnapshotContents } from "./read_contents.ts";

/** The original cluster of a drill may delete files that the plan needs. */
const PLANS_MAX = 5;
const PROGRESS_EVERY_MS = 5_000;

export interface RestoreContext {
  readonly runtime: Runtime;
  readonly destination: Destination;
  readonly dataPath: string;
  readonly segmentBytes?: number;
  readonly signal: AbortSignal;
}

/** The part of the context that only reads the destination. */
export type SourceContext = Pick<RestoreContext, "runtime" | "destination" | "signal">;

export interface RestoreChoice extends Pick<RestoreOptions, "nodeId" | "above"> {
  /** Restores the backup as a drill with this cluster name. */
  readonly drillName?: string;
  readonly backup: Backup;
  readonly replay?: (Replay & Partial<AutomaticPlan>) | undefined;
  /** If this returns, the restore stops before the hole. By default, a hole fails the restore. */
  readonly onHole?: (error: Error) => void;
  readonly isAutomatic: boolean;
  readonly adviceIfDamaged: string;
  /** Each byte counts twice, because it is first verified and then copied. */
  readonly onProgress?: (bytes: number, totalBytes: number) => void;
}

export interface RestoredPoint extends RestoredDirectory, Pick<RestoreOptions, "lost"> {
  /** The date of the last restored entry, or of the backup if no entry follows it. */
  readonly reachedMs: number;
}

/** Restores as much as the destination allows, without an operator. */
export async function restoreBackup(
  context: RestoreContext & { readonly logger: Logger; readonly isArchiveOff?: boolean },
  choice: Pick<RestoreChoice, "backup" | "nodeId" | "drillName">,
): Promise<void> {
  const { destination, logger, signal, runtime: { clock } } = context;
  let loggedMs = clock.nowMs();
  const onProgress = (bytes: number, totalBytes: number): void => {
    if (clock.nowMs() - loggedMs < PROGRESS_EVERY_MS) return;
    loggedMs = clock.nowMs();
    const percent = Math.floor(100 * bytes / totalBytes);
    logger.info("Still restoring", { event: "restore_progress", percent });
  };
  const warnOfSkip = ({ message: reason }: Error): void =>
    logger.warn("Restoring without the archive, because it is switched off and access is denied", {
      event: "archive_skipped",
      reason,
    });
  const opened = destination.open(signal);
  const io = context.isArchiveOff ? withoutDeniedFolders(opened, warnOfSkip) : opened;
  let hole: { error: Error; file: string } | undefined;
  for (let plans = 1;; plans += 1) {
    const replay = await planAutomatic(io, choice.backup)
      .catch((error) => rethrowIfArchived(context, choice.backup, error));
    const { backup } = replay ?? choice;
    logger.info(`Restoring the ${replay?.isCut ? "point of a manual restore" : "latest backup"}`, {
      event: "restoring",
      file: `${destination.name}/${backup.file}`,
      time: new Date(backup.timeMs).toISOString(),
      size: formatSize(backup.bytes),
    });
    // Retention or a faulty transfer can look like a hole, so a second plan must confirm it.
    const onHole = (error: Error): void => {
      const isConfirmed = hole?.file === backup.file && hole.error.message === error.message;
      hole = { error, file: backup.file };
      if (!isConfirmed) throw error;
    };
    const mark = `${destination.name}/${backupFileName(backup, "verified")}`;
    const adviceIfDamaged = `to restore the previous backup instead, delete ${mark}`;
    const options = { backup, replay, onHole, onProgress, adviceIfDamaged, isAutomatic: true };
    try {
      const { index, reachedMs, lost } = await restoreFrom(context, { ...choice, ...options });
      const reached = new Date(reachedMs).toISOString();
      logger.info("Restored the data up to this point", { event: "restore_point", index, reached });
      if (lost === undefined) return;
      const cause = hole?.error.message ?? "a restored cluster was lost before its first backup";
      const fields = { event: "archive_not_restored", reason: lostPeriodText(lost), cause };
      return logger.error("A part of the archive was not restored", fields);
    } catch (error) {
      const isStale = error === hole?.error || isMissing(error) ||
        isMissing((error as Error).cause) || await isDeleted(io, backup);
      if (!isStale || plans === PLANS_MAX) throw error;
    }
  }
}

/**
 * Ignores a denied listing of the archive, unless the cluster may have an archive. Rethrows any
 * other error. The credentials of a cluster that has never had an archive need not allow listing
 * one.
 */
export async function rethrowIfArchived(
  context: SourceContext,
  backup: Backup,
  error: unknown,
): Promise<undefined> {
  if (!(error instanceof DeniedError)) throw error;
  const kind = (await readBackupContents(context, backup))?.machineKind;
  if (kind === undefined || kind === MachineKind.sql) throw error;
  const own = (await readHistories(context.destination.open(context.signal), backup.clusterName))
    .find(({ clusterId }) => clusterId === backup.clusterId);
  // An unreadable record may have the mark.
  if (own?.record ? own.record.lineage.archivesKeys : own?.recordFiles.length !== 0) throw error;
}

function isDeleted(io: DestinationIo, { file }: Backup): Promise<boolean> {
  return io.read(file, { offset: 0, bytes: 1 }).then(() => false, isMissing);
}

/** Creates the data directory of a new single-node cluster. It verifies all data first. */
export async function restoreFrom(
  context: RestoreContext,
  choice: RestoreChoice,
): Promise<RestoredPoint> {
  const { backup, replay, drillName, above = 0, onHole, onProgress, ...options } = choice;
  const { destination, dataPath, segmentBytes = SEGMENT_BYTES_DEFAULT } = context;
  const { clusterName } = backup;
  const io = destination.open(context.signal);
  const histories = await readHistories(io, clusterName);
  const highestRevision = await highestRecordedRevision(io, clusterName, histories);
  const { file, plainBytes, runtime, rethrowWithAdvice } = await openBackup(
    { ...context, io },
    choice,
  );
  const chunks = replay === undefined ? [] : chunksOf(replay);
  const totalBytes = 2 * chunks.reduce((sum, { bytes }) => sum + bytes, plainBytes);
  const done = { entries: 0, verify: 0, copy: 0 };
  const report = (step: keyof typeof done, bytes: number): void => {
    done[step] = bytes;
    onProgress?.(done.entries + done.verify + done.copy, totalBytes);
  };
  let { index, timeMs: reachedMs } = backup;
  async function* read(...range: Parameters<typeof readEntries>): AsyncGenerator<Entry> {
    for await (const entry of readEntries(...range)) {
      report("entries", done.entries + entry.record.length);
      reachedMs = entry.timeMs;
      yield entry;
    }
  }
  const lostChunks = [...replay?.orphans ?? []];
  let later: RestoreOptions["later"];
  if (replay !== undefined) {
    const stopAtHole = onHole && ((error: Error, lastIndex: Index): void => {
      onHole(error);
      // The entries that two chunks disagree on have already been read.
      if (lastIndex < index) {
        reachedMs = (chunks.findLast((one) => one.index <= lastIndex) ?? backup).timeMs;
      }
      index = lastIndex;
      lostChunks.push(chunks.at(-1) ?? replay.archive.chunks[0]!);
    });
    for await (const entry of read(replay, stopAtHole)) index = entry.index;
    if (index > backup.index) {
      // The first start holds the log, two snapshots, and the database if there is one.
      const contents = await readSnapshotContents(runtime, file, plainBytes);
      const copies = contents?.machineKind === MachineKind.sql ? 3 : 2;
      const neededBytes = done.entries + copies * plainBytes;
      later = { entries: read({ ...replay, index }), neededBytes };
    }
  }
  const lostToMs = Math.max(reachedMs, ...lostChunks.map(({ timeMs }) => timeMs));
  const lost = lostChunks.length === 0 ? undefined : { lostFromMs: reachedMs, lostToMs };
  const restored = await restoreDirectory(runtime, {
    ...options,
    file,
    later,
    completeRevocations: (list) =>
      mergedRevocations([...recordedRevocations(histories, backup), ...list]),
    lost,
    path: dataPath,
    clusterName: drillName ?? clusterName,
    isDrill: drillName !== undefined,
    segmentBytes,
    // Leave a large gap, because the old cluster may have accepted writes after its last backup.
    above: Math.max(above, highestRevision + INDEX_LEAP / 2),
    revisionFloorOf: issuedRevisions,
    onProgress: (step, { bytes }) => report(step, bytes),
  }).catch(rethrowWithAdvice);
  return { ...restored, reachedMs, lost };
}

/**
 * A restore often undoes the damage that a stolen credential has done. It must not admit that
 * credential again, although the revocation follows the restored point.
 */
function recordedRevocations(histories: readonly History[], restored: Backup): Revocation[] {
  const clusterIds = [restored.clusterId, ...resolveHistories(histories).currentIds];
  return histories.filter(({ clusterId }) => clusterIds.includes(clusterId))
    .flatMap(({ record }) => record?.revocations ?? []);
}

/** A membership record shows if the revisions were raised after the restored point. */
async function highestRecordedRevision(
  io: DestinationIo,
  clusterName: string,
  histories: readonly History[],
): Promise<Index> {
  const recorded = histories
    .map(({ record }) => (record?.index ?? 0) + (record?.revisionOffset ?? 0));
  return Math.max(highestRevisionOf(await io.list(clusterFilePrefix(clusterName))), ...recorded);
}

/**
 * Summarizes the state in a backup. Returns null if the backup is damaged, unreadable or deleted,
 * or if its key is missing.
 */
export async function readBackupContents(
  { runtime, destination, signal }: SourceContext,
  backup: Backup,
  options: { readonly readsPages?: boolean } = {},
): Promise<SnapshotContents | null> {
  const path = `${destination.name}/${backup.file}`;
  const reading = withBackupFile(runtime, { io: destination.open(signal), backup, path });
  try {
    return await readSnapshotContents(reading, path, (await reading.files.size(path))!, options);
  } catch (error) {
    if (error instanceof SnapshotFault || error instanceof BackupKeyError) return null;
    const cause = error instanceof StorageError ? error.cause : error;
    if (isMissing(cause) || isUnreadable(cause)) return null;
    throw asStorageError(`Cannot read "${path}"`, error);
  }
}

interface OpenedBackup {
  readonly file: string;
  /** The size of the snapshot after any decryption. */
  readonly plainBytes: number;
  /** A runtime in which the backup can be read at the path `file`. */
  readonly runtime: Runtime;
  /** Rethrows an error, with advice if the backup is damaged. */
  readonly rethrowWithAdvice: (error: unknown) => never;
}

/**
 * Checks a backup against its file name, and returns a runtime and a path with which to read it.
 * Rejects if the header or the end of the backup is damaged or unreadable, or its key is missing.
 */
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
  const { meta, totalBytes } = await readBackupInfo(runtime, file).catch(rethrowWithAdvice);
  if (!matchesName(meta, backup)) {
    throw damaged(`Cannot restore "${file}": its content does not match its file name`);
  }
  return { file, plainBytes: totalBytes, runtime, rethrowWithAdvice };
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
