/**
 * Creates the data directory of the first node of a new cluster from a snapshot file.
 *
 * The new cluster gets a new id, so that no member of the old cluster can take part in it. Its log
 * starts at an index that the old cluster cannot have used (`indexAfterRestore`). The state machine
 * jumps to the new revision when the node first starts (restore_state.ts). The node's address is
 * left empty, and the node sets it after becoming leader. With archived entries, the snapshot keeps
 * its index, and the log continues from it until that first start (restored_log.ts).
 *
 * # Crash safety
 *
 * These steps run under the directory lock:
 *
 * 1. Create and sync the marker file `restoring`.
 * 2. Create the subdirectories, the hard state, the log and the snapshot.
 * 3. Write the identity. This is the commit point.
 * 4. Remove `restoring`.
 *
 * No node can start in a directory with `restoring` but no identity, and another restore starts
 * from the beginning. The marker differs from `creating`, so that an interrupted restore never
 * turns into an empty node. A manual restore writes text into the marker, so that `--restore
 * latest` does not replace the backup that the operator chose.
 */
import { assert } from "../../base/assert.ts";
import { toDrillId } from "../../base/drill_id.ts";
import { RefusedError } from "../../base/errors.ts";
import { SEGMENT_BYTES_DEFAULT } from "../../base/limits.ts";
import type { LostPeriod } from "../../base/recovery_record.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../base/runtime/runtime.ts";
import {
  type ClusterId,
  type Configuration,
  configurationOf,
  FORMAT_MAX,
  type Index,
  type NodeId,
  type Revocation,
  REVOCATION_FORMAT,
  successorOf,
  withRevocations,
} from "../../base/types.ts";
import {
  createMarkerFile,
  CREATING_MARK,
  findUnfinishedMark,
  indexAfterRestore,
  type KeptState,
  makeHardState,
  MANUAL_RESTORE_TEXT,
  NEW_IDENTITY,
  removeMarkerFile,
  resetSubdirectories,
  RESTORING_MARK,
  syncAncestors,
  unexpectedEntries,
  withLock,
} from "../../core/storage/directory/directory_steps.ts";
import { writeIdentity } from "../../core/storage/directory/identity_file.ts";
import { refuseWitnessSnapshot } from "../../core/storage/directory/witness_files.ts";
import { createLog } from "../../core/storage/log/log_recovery.ts";
import { SegmentedLog } from "../../core/storage/log/segmented_log.ts";
import {
  type BackupProgress,
  readBackup,
  readBackupInfo,
  verifyWhileReading,
} from "../../core/storage/snapshots/snapshot_file.ts";
import type { SnapshotMeta } from "../../core/storage/snapshots/snapshot_format.ts";
import type { StoredSnapshot } from "../../core/storage/snapshots/snapshot_store.ts";
import { copySnapshot, publishSnapshot } from "../../core/storage/snapshots/snapshot_writer.ts";
import { EARLIER_POINT_FIX } from "../../core/storage/storage_advice.ts";
import { checkFormatVersion } from "../../core/storage/storage_errors.ts";
import { syncFile } from "../../core/storage/sync_file.ts";
import { appendLaterEntries, type LaterEntries } from "./restored_log.ts";

export interface RestoreOptions {
  /** The path of the snapshot file. */
  readonly file: string;
  /** The data directory. It must be empty, not exist, or hold an interrupted restore. */
  readonly path: string;
  readonly nodeId: NodeId;
  readonly clusterName: string;
  /**
   * True if no operator has confirmed that the old cluster is lost. The new cluster then never
   * makes the old nodes stop.
   */
  readonly isAutomatic?: boolean;
  /** True if the new cluster is a drill, which does not succeed the old cluster. */
  readonly isDrill?: boolean;
  /** New revisions must be higher than this, which an earlier restore may have used. */
  readonly above?: Index;
  /** Computes another such bound from the snapshot, whose revisions can exceed the log indexes. */
  readonly revisionFloorOf?: (kept: KeptState) => Promise<Index>;
  /** The entries after the snapshot, and the disk space that the restore and its replay need. */
  readonly later?: { readonly entries: LaterEntries; readonly neededBytes: number } | undefined;
  /** Adds the revocations after the restored point to the list at that point. */
  readonly completeRevocations?: (list: readonly Revocation[]) => readonly Revocation[];
  readonly lost?: LostPeriod | undefined;
  readonly segmentBytes?: number;
  readonly onProgress?: (step: "verify" | "copy", progress: BackupProgress) => void;
}

export interface RestoredDirectory {
  readonly from: SnapshotMeta;
  /** The last index that was kept of the old cluster. */
  readonly index: Index;
  /** The first revision and the first log index of the new cluster. */
  readonly revision: Index;
  readonly totalBytes: number;
  readonly clusterId: ClusterId;
}

/**
 * Verifies the whole snapshot file, then creates the data directory from it.
 *
 * @throws {BadDataError} If the snapshot is damaged or needs a newer release, or the directory is
 *   in use.
 * @throws {RefusedError} If the directory is not empty.
 * @throws {FileError} If the snapshot file does not exist.
 */
export async function restoreDirectory(
  runtime: Runtime,
  options: RestoreOptions,
): Promise<RestoredDirectory> {
  const { file, path, nodeId, onProgress = () => {} } = options;
  assert(
    Number.isSafeInteger(nodeId) && nodeId >= 1,
    () => `node id ${nodeId} is not a positive integer`,
  );
  const { files } = runtime;
  // Check the directory first, because verification may download gigabytes. A path that cannot be
  // listed is created or reported below.
  if (await files.readDirectory(path).then(() => true, () => false)) await checkEmpty(files, path);
  const snapshot = await readBackupInfo(runtime, file);
  refuseWitnessSnapshot(file, snapshot.meta);
  checkFormatVersion(file, snapshot.meta.configuration.format, FORMAT_MAX);
  const snapshotFloor = await verifyWhileReading(
    readBackup(runtime, file, (progress) => onProgress("verify", progress)),
    async (state) => await options.revisionFloorOf?.({ state, log: null }) ?? 0,
  );
  const revision = indexAfterRestore(
    snapshot.meta.lastIncludedIndex,
    Math.max(options.above ?? 0, snapshotFloor),
  );
  await files.makeDirectory(path);
  // Check before locking too, so that no lock file is left in an unrelated directory.
  await checkEmpty(files, path);
  return await withLock(files, path, async () => {
    await checkEmpty(files, path);
    await syncAncestors(files, path);
    if (options.later !== undefined) await checkSpace(files, path, options.later.neededBytes);
    return await buildRestoredDirectory(runtime, options, { ...snapshot, revision, snapshotFloor });
  });
}

interface VerifiedSnapshot extends StoredSnapshot {
  /** The first revision of the new cluster, unless entries follow the snapshot. */
  readonly revision: Index;
  /** The result of `revisionFloorOf` for the snapshot alone. */
  readonly snapshotFloor: Index;
}

async function buildRestoredDirectory(
  runtime: Runtime,
  options: RestoreOptions,
  { meta: from, totalBytes, revision, snapshotFloor }: VerifiedSnapshot,
): Promise<RestoredDirectory> {
  const { path, nodeId, clusterName, onProgress = () => {} } = options;
  const { segmentBytes = SEGMENT_BYTES_DEFAULT, isDrill = false } = options;
  const { files, random } = runtime;
  await createMarkerFile(files, path, RESTORING_MARK);
  if (options.isAutomatic !== true) await markAsManual(files, path);
  if ((await files.readDirectory(path)).includes(CREATING_MARK)) {
    await removeMarkerFile(files, path, CREATING_MARK);
  }
  await resetSubdirectories(files, path);
  const clusterId = isDrill ? toDrillId(randomHexId(random)) : randomHexId(random);
  const instanceId = randomHexId(random);
  const members = [{ id: nodeId, address: "", instanceId }];
  const toSingleMember = (before: Configuration): Configuration => {
    const alone = successorOf(before, configurationOf(members, before.format));
    const { completeRevocations } = options;
    if (completeRevocations === undefined || alone.format < REVOCATION_FORMAT) return alone;
    return withRevocations(alone, completeRevocations(alone.revocations ?? []));
  };
  const { later } = options;
  const meta = {
    ...from,
    snapshotId: randomHexId(random),
    clusterId,
    ...(later === undefined &&
      { lastIncludedIndex: revision - 1, configurationIndex: revision - 1 }),
    configuration: toSingleMember(from.configuration),
  };
  await createLog(runtime, { path, segmentBytes, firstIndex: meta.lastIncludedIndex + 1 });
  let { lastIncludedIndex: index, lastIncludedTerm: term, configuration: { format } } = from;
  if (later !== undefined) {
    const log = await SegmentedLog.open(runtime, { path, segmentBytes, create: false });
    try {
      ({ term, format } = await appendLaterEntries(log, later.entries, { from, toSingleMember }));
      index = log.lastIndex - 1;
      const logFloor = await options.revisionFloorOf?.({ state: null, log }) ?? 0;
      // Each entry may have used one more revision after those of the snapshot.
      const entryCount = log.lastIndex - log.firstIndex + 1;
      const floor = Math.max(logFloor, snapshotFloor + entryCount);
      revision = indexAfterRestore(index, Math.max(options.above ?? 0, floor));
    } finally {
      await log.close();
    }
  }
  // The term must not be lower than that of the snapshot or the last entry.
  await makeHardState(runtime, path, { currentTerm: term, votedFor: 0 });
  await copySnapshot(runtime, {
    from: options.file,
    path,
    meta,
    onProgress: (progress) => onProgress("copy", progress),
  });
  await publishSnapshot(files, path, meta);
  await writeIdentity(runtime, path, {
    ...NEW_IDENTITY,
    formatVersion: format,
    clusterId,
    clusterName,
    nodeId,
    instanceId,
    born: true,
    renumberTo: revision,
    members,
    recoveries: [{
      event: "restored",
      clusterId,
      formerClusterId: from.clusterId,
      nodeId,
      index,
      ...options.lost,
      timeMs: Math.floor(runtime.clock.wallMs()),
      isAutomatic: options.isAutomatic === true,
    }],
    // Lets this node notify members of the old cluster that it was restored.
    formerClusterIds: isDrill ? [] : [from.clusterId],
    ...(options.isAutomatic === true && !isDrill && { automaticOriginId: from.clusterId }),
  });
  await removeMarkerFile(files, path, RESTORING_MARK);
  return { from, index, revision, totalBytes, clusterId };
}

async function checkSpace(files: FileSystem, path: string, neededBytes: number): Promise<void> {
  // Delete the files of an interrupted restore, so that they do not count.
  if (await files.size(`${path}/${RESTORING_MARK}`) !== null) {
    await resetSubdirectories(files, path);
  }
  const freeBytes = await files.freeBytes(path) ?? Infinity;
  if (freeBytes >= neededBytes) return;
  const missingMebibytes = Math.ceil((neededBytes - freeBytes) / 2 ** 20);
  throw new RefusedError(
    `Cannot restore into "${path}": its disk has too little free space`,
    [`the archived changes and the copies of the backup need at least ${missingMebibytes}MiB more`],
    { fix: ["use a larger disk", EARLIER_POINT_FIX] },
  );
}

async function markAsManual(files: FileSystem, path: string): Promise<void> {
  const mark = await files.open(`${path}/${RESTORING_MARK}`, "write");
  try {
    mark.write([new TextEncoder().encode(MANUAL_RESTORE_TEXT)], 0);
    await syncFile(mark);
  } finally {
    await mark.close();
  }
}

/**
 * True if the directory has the marker of an unfinished automatic restore. A node may repeat an
 * automatic restore, but not a manual one.
 */
export async function hasAutomaticRestoreMark(files: FileSystem, path: string): Promise<boolean> {
  return await files.size(`${path}/${RESTORING_MARK}`) === 0;
}

/** Throws unless the directory is empty or holds only an unfinished restore or creation. */
async function checkEmpty(files: FileSystem, path: string): Promise<void> {
  const names = await files.readDirectory(path);
  const isUnfinished = await findUnfinishedMark(files, path, names) !== null;
  if (isUnfinished && !names.includes("identity")) return;
  const [other] = await unexpectedEntries(files, path, names);
  if (other === undefined) return;
  throw new RefusedError(
    `Cannot restore into "${path}": it is not empty`,
    [`it contains "${other}"`],
    { fix: ["a restore needs an empty directory: specify one that does not exist yet"] },
  );
}
