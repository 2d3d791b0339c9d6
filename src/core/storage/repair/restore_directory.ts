/**
 * The restoration of a data directory from a snapshot file, for the first node of a new cluster
 * that begins with the state of another one.
 *
 * The new cluster has an id of its own, so that no member of the old one takes part in it. Keys,
 * revisions, leases, sessions and answers are those of the snapshot. The log starts behind it, with
 * indexes that the old cluster cannot have given out (`leapFrom`). The snapshot stands one before
 * the first of these: the state machine learns of the new revision at the first start, which makes
 * that step (restore_state.ts). The only member is this node. Where it is reached is not known yet:
 * its address is empty, and the node sets it when it leads.
 *
 * # What a crash leaves
 *
 * Under the lock: `restoring` is made and synced, then the directories, hard state, log and
 * snapshot, then the identity, and last `restoring` is removed. The identity is the commit point.
 * With `restoring` and without identity the directory is unfinished: no node starts in it, and
 * restoring into it again begins anew. With both it is complete. So the two marks of an unfinished
 * directory are told apart: what was to be restored does not become an empty node. The mark of an
 * operator's restore is not empty, so that `--restore latest` does not replace the chosen backup.
 *
 * @module
 */
import { assert } from "../../../base/assert.ts";
import { RefusedError } from "../../../base/errors.ts";
import { SEGMENT_BYTES_DEFAULT } from "../../../base/limits.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../../base/runtime/runtime.ts";
import {
  type ClusterId,
  configurationOf,
  FORMAT_MAX,
  type Index,
  machineVersionOf,
  type NodeId,
  withMachineVersion,
} from "../../../base/types.ts";
import {
  CREATING_MARK,
  type KeptState,
  leapFrom,
  makeHardState,
  makeSubdirectories,
  NEW_IDENTITY,
  removeMark,
  RESTORING_MARK,
  setMark,
  strangeNames,
  syncAncestors,
  takeLock,
} from "../directory/directory_steps.ts";
import { writeIdentity } from "../directory/identity_file.ts";
import { refuseBase } from "../directory/witness_files.ts";
import { createLog } from "../log/log_recovery.ts";
import { type BackupProgress, verifyBackup } from "../snapshots/snapshot_file.ts";
import type { SnapshotMeta } from "../snapshots/snapshot_format.ts";
import type { StoredSnapshot } from "../snapshots/snapshot_store.ts";
import { copySnapshot, publishSnapshot } from "../snapshots/snapshot_writer.ts";
import { checkFormatVersion } from "../storage_errors.ts";
import { syncFile } from "../sync_file.ts";

/** What is restored, and where. */
export interface RestoreOptions {
  /** The snapshot file. */
  readonly file: string;
  /** The data directory, which must be empty or not exist, or be one whose restoring was cut. */
  readonly path: string;
  readonly nodeId: NodeId;
  readonly clusterName: string;
  /** True if no operator has declared the old cluster lost: its nodes are then never stopped. */
  readonly isAutomatic?: boolean;
  /** A revision that must not be given out again: of a cluster that was made of the same file. */
  readonly above?: Index;
  /** Finds another such revision in the state, where revisions may be higher than indexes. */
  readonly aboveOf?: (kept: KeptState) => Promise<Index>;
  /** The size of the first segment of the log. */
  readonly segmentBytes?: number;
  /** Told how far the verification, then the copy, is. */
  readonly progressed?: (step: "verify" | "copy", progress: BackupProgress) => void;
}

/** A directory that was made from a snapshot. */
export interface RestoredDirectory {
  /** The snapshot that was restored. */
  readonly from: SnapshotMeta;
  /** The newest revision of the new cluster: the index that stands for the restoring. */
  readonly revision: Index;
  /** The length of its file. */
  readonly totalBytes: number;
  readonly clusterId: ClusterId;
}

/**
 * Verifies every byte of the snapshot, then makes the directory.
 *
 * @throws {BadDataError} If the file is no whole snapshot, or has state that only a newer program
 * reads, or the directory is in use.
 * @throws {RefusedError} If the directory holds anything.
 * @throws {FileError} If there is no such file.
 */
export async function restoreDirectory(
  runtime: Runtime,
  options: RestoreOptions,
): Promise<RestoredDirectory> {
  const { file, path, nodeId, progressed = () => {} } = options;
  assert(Number.isSafeInteger(nodeId) && nodeId >= 1, () => `the node id is ${nodeId}`);
  const { files } = runtime;
  // Verification may download gigabytes, so an unusable directory is reported before it.
  // A path that cannot be listed is created or reported below.
  if (await files.readDirectory(path).then(() => true, () => false)) await checkEmpty(files, path);
  const verified = await verifyBackup(runtime, file, (progress) => progressed("verify", progress));
  refuseBase(file, verified.meta);
  checkFormatVersion(file, verified.meta.configuration.format, FORMAT_MAX);
  const given = await options.aboveOf?.({ snapshotFile: file, log: null }) ?? 0;
  const revision = leapFrom(verified.meta.lastIncludedIndex, Math.max(options.above ?? 0, given));
  await files.makeDirectory(path);
  // Looked at before the lock leaves its traces in somebody else's directory, and again under it.
  await checkEmpty(files, path);
  const lock = await takeLock(files, path);
  try {
    await checkEmpty(files, path);
    await syncAncestors(files, path);
    return await make(runtime, options, { ...verified, revision });
  } finally {
    await lock.release();
  }
}

async function make(
  runtime: Runtime,
  options: RestoreOptions,
  { meta: from, totalBytes, revision }: StoredSnapshot & { readonly revision: Index },
): Promise<RestoredDirectory> {
  const { path, nodeId, clusterName, progressed = () => {} } = options;
  const { segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  const { files, random } = runtime;
  await setMark(files, path, RESTORING_MARK);
  if (options.isAutomatic !== true) await markAsManual(files, path);
  if ((await files.readDirectory(path)).includes(CREATING_MARK)) {
    await removeMark(files, path, CREATING_MARK);
  }
  await makeSubdirectories(files, path);
  const clusterId = randomHexId(random);
  const instanceId = randomHexId(random);
  const members = [{ id: nodeId, address: "", instanceId }];
  // Nobody has voted in the new cluster; but no term of its is older than what it begins with.
  await makeHardState(runtime, path, { currentTerm: from.lastIncludedTerm, votedFor: 0 });
  await createLog(runtime, { path, segmentBytes, firstIndex: revision });
  const { format } = from.configuration;
  const version = machineVersionOf(from.configuration);
  const meta = {
    ...from,
    snapshotId: randomHexId(random),
    clusterId,
    lastIncludedIndex: revision - 1,
    configurationIndex: revision - 1,
    configuration: withMachineVersion(configurationOf(members, format), version),
  };
  await copySnapshot(runtime, {
    from: options.file,
    path,
    meta,
    progressed: (progress) => progressed("copy", progress),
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
    // Members of the old cluster that reach this node in the place of one of theirs are told so.
    formerClusterIds: [from.clusterId],
    ...(options.isAutomatic === true && { automaticOriginId: from.clusterId }),
  });
  await removeMark(files, path, RESTORING_MARK);
  return { from, revision, totalBytes, clusterId };
}

async function markAsManual(files: FileSystem, path: string): Promise<void> {
  const mark = await files.open(`${path}/${RESTORING_MARK}`, "write");
  try {
    mark.write([new TextEncoder().encode("manual\n")], 0);
    await syncFile(mark);
  } finally {
    await mark.close();
  }
}

/** True if the directory has the mark of an automatic restore, which a node may start again. */
export async function hasAutomaticRestoreMark(files: FileSystem, path: string): Promise<boolean> {
  return await files.size(`${path}/${RESTORING_MARK}`) === 0;
}

/** Refuses a directory that holds anything but the remains of an unfinished restore or creation. */
async function checkEmpty(files: FileSystem, path: string): Promise<void> {
  const names = await files.readDirectory(path);
  const isUnfinished = names.includes(RESTORING_MARK) || names.includes(CREATING_MARK);
  if (isUnfinished && !names.includes("identity")) return;
  const [other] = strangeNames(names);
  if (other === undefined) return;
  throw new RefusedError(
    `Cannot restore into "${path}": it is not empty`,
    [`it contains "${other}"`],
    { fix: ["a restore needs an empty directory: specify one that does not exist yet"] },
  );
}
