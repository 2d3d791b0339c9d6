/**
 * Opens or creates the data directory of a node.
 *
 * ```
 * DATA/
 *   identity       node id, cluster id and format version (identity_file.ts)
 *   hard_state     two copies of the term and vote (hard_state_file.ts)
 *   log/           log segments only (segmented_log.ts)
 *   spare/         preallocated segments and a witness's probe file; emptied at startup
 *   snapshots/     snapshots (snapshot_directory.ts)
 *   black_box      the flight recorder; not needed to run (black_box/pages.ts)
 *   tls_settings   only if the node last ran with TLS (tls_settings_file.ts)
 *   tls_revoked    a copy of the revocation list (tls_settings_file.ts)
 *   write_hash     only for a typed state machine; not needed to run (write_hash_file.ts)
 *   development    marks the directory of a development server (development_mode.ts)
 *   ran_with_open_log  only if the node last ran with a custom log (lost_log.ts)
 *   lock.*         identifies the process that is using the directory
 *   newcomer       only until the cluster has assigned a node id (bootstrap_file.ts)
 *   creating       only while the directory is being created
 *   restoring      only while it is being restored from a snapshot (restore_directory.ts)
 * ```
 *
 * # Creation
 *
 * All steps run under the directory lock:
 *
 * 1. Create and sync the `creating` marker.
 * 2. Create the subdirectories, the hard state and the first log segment.
 * 3. Write the identity file. This is the commit point.
 * 4. Remove `creating`.
 *
 * After a crash, startup handles these cases:
 *
 * - `creating` without `identity`: creation did not finish, and no other node has seen the instance
 *   id. Any log and hard state are removed, and creation starts again.
 * - Both files: the directory is complete, and `creating` is removed.
 * - Neither file, but a log or a hard state: the identity was lost, and the directory is rejected.
 * - Neither file, but unrelated files: the directory is used for something else, and is rejected.
 *
 * After creation, the log and the hard state must exist. They are never recreated if missing,
 * because they held acknowledged data.
 *
 * @module
 */
import {
  DAMAGED_IDENTITY_FIX,
  ONE_FILE_SYSTEM_FIX,
  otherClusterFix,
  otherNodeFix,
  recoveryInterrupted,
  rejoinInterrupted,
  restoreInterrupted,
} from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { BadDataError, DeniedError } from "../../../base/errors.ts";
import { SEGMENT_BYTES_DEFAULT } from "../../../base/limits.ts";
import {
  type File,
  type FileLock,
  type FileSystem,
  randomHexId,
  type Runtime,
} from "../../../base/runtime/runtime.ts";
import { FORMAT_MIN, type NodeId, WITNESS_FORMAT } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import { createLog } from "../log/log_recovery.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import { SnapshotDirectory } from "../snapshots/snapshot_directory.ts";
import type { SnapshotStore } from "../snapshots/snapshot_store.ts";
import {
  createMarkerFile,
  CREATING_MARK,
  findUnfinishedMark,
  NEW_IDENTITY,
  REJOINING_MARK,
  removeMarkerFile,
  resetSubdirectories,
  RESTORING_MARK,
  SUBDIRECTORIES,
  syncAncestors,
  takeLock,
  unexpectedEntries,
  unexpectedNames,
} from "./directory_steps.ts";
import { checkFileAccess } from "./foreign_files.ts";
import { refuseEtcdDirectory } from "./etcd_directory.ts";
import { HardStateFile } from "./hard_state_file.ts";
import { readIdentity, writeIdentity } from "./identity_file.ts";
import { BOOTSTRAP_FILE } from "./bootstrap_file.ts";
import { MACHINE_DIRECTORY, removeTree } from "./machine_directory.ts";
import { OwnDirectory } from "./own_directory.ts";
import { CUSTOM_LOG_MARK } from "./own_files.ts";
import { type ProbeDepth, probeWrites } from "./write_probe.ts";

interface OpenDataDirectoryOptions {
  readonly path: string;
  readonly nodeId: NodeId;
  readonly clusterName?: string;
  readonly segmentBytes?: number;
  /** True to allow a directory with an unfinished recovery. */
  readonly isRecovering?: boolean;
  readonly isWitness?: boolean;
  /** Identity fields for a new directory, from the time when the node had no id. */
  readonly first?: Partial<Identity>;
}

export const BLACK_BOX_FILE = "black_box";

/** File names that identify a data directory even if its identity file is missing. */
const OWN_NAMES: ReadonlySet<string> = new Set(["hard_state", "log", "spare", "snapshots", "cut"]);

/**
 * Locks and opens a data directory. Creates it if necessary.
 *
 * @throws {BadDataError} If the directory is corrupt, is not a data directory, has a newer format,
 *   or is in use.
 * @throws {DeniedError} If it belongs to a different node or cluster than `options` specifies.
 * @throws {FileError} If it contains files of another user.
 */
export async function openDataDirectory(
  runtime: Runtime,
  options: OpenDataDirectoryOptions,
): Promise<DataDirectory> {
  const { path, nodeId } = options;
  assert(
    Number.isSafeInteger(nodeId) && nodeId >= 1,
    () => `node id ${nodeId} is not a positive integer`,
  );
  assert(path !== "", "the path is empty");
  await checkFileAccess(runtime.files, path);
  await runtime.files.makeDirectory(path);
  // Inspect before locking too, so that no lock file is left in an unrelated directory.
  await inspectDirectory(runtime.files, path);
  const lock = await takeLock(runtime.files, path);
  try {
    const found = await inspectDirectory(runtime.files, path);
    const { hasIdentity, mark, hasBootstrapFile, hadCustomLog } = found;
    // Files left by a killed process may be visible but not yet durable.
    if (!hasIdentity || mark !== null) await syncAncestors(runtime.files, path);
    await runtime.files.syncDirectory(path);
    if (!hasIdentity) await initializeDirectory(runtime, options);
    else if (mark !== null) await removeMarkerFile(runtime.files, path, mark);
    const identity = await readIdentity(runtime, path);
    if (hasBootstrapFile) await removeMarkerFile(runtime.files, path, BOOTSTRAP_FILE);
    checkNodeAndCluster(identity, options);
    if (identity.recovery !== null && options.isRecovering !== true) {
      throw new BadDataError(...recoveryInterrupted(path, identity.nodeId, identity.clusterId));
    }
    const own = new OwnDirectory(runtime, path, identity.instanceId);
    return new DataDirectory(own, { path, lock, identity, isNew: !hasIdentity, hadCustomLog });
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** An open data directory. */
export class DataDirectory {
  /** The path of the directory. */
  readonly path: string;
  /** True if the directory was created while opening it. */
  readonly isNew: boolean;
  /**
   * True if the node's previous run used a custom log.
   *
   * @ignore
   */
  readonly hadCustomLog: boolean;
  readonly #ownDirectory: OwnDirectory;
  readonly #runtime: Runtime;
  readonly #lock: FileLock;
  #identity: Identity;
  /** True if the log was just created and has not been opened yet. */
  #isLogNew: boolean;
  #isClosed = false;

  /** Takes ownership of a held lock. A node opens its directory by itself. */
  constructor(
    own: OwnDirectory,
    parts: {
      path: string;
      lock: FileLock;
      identity: Identity;
      isNew: boolean;
      hadCustomLog: boolean;
    },
  ) {
    this.#ownDirectory = own;
    this.#runtime = own.runtime;
    this.path = parts.path;
    this.isNew = parts.isNew;
    this.hadCustomLog = parts.hadCustomLog;
    this.#isLogNew = parts.isNew;
    this.#lock = parts.lock;
    this.#identity = parts.identity;
  }

  /**
   * The identity of this node, as last saved.
   *
   * @ignore
   */
  get identity(): Identity {
    return this.#identity;
  }

  /**
   * A file system whose calls fail if the directory is no longer at its path.
   *
   * @ignore
   */
  get files(): FileSystem {
    return this.#runtime.files;
  }

  /**
   * Calls `changed` with a description if the directory or a file that a restart needs disappears
   * from its path, and with null after it is back. The check runs before writes and on each call to
   * `look`.
   *
   * @ignore
   */
  watchPlace(
    changed: (loss: string | null) => void,
    snapshots: Pick<SnapshotStore, "latest">,
  ): { look(): Promise<unknown> } {
    this.#ownDirectory.neededFiles.snapshots = snapshots;
    this.#ownDirectory.hold(null);
    this.#ownDirectory.changed = changed;
    return this.#ownDirectory;
  }

  /**
   * Rejects if the directory does not accept writes.
   *
   * @ignore
   */
  probeWrites(depth: ProbeDepth): Promise<void> {
    return probeWrites(this.#runtime.files, { path: this.path, depth });
  }

  /**
   * Saves `identity` atomically and durably. The node id and the instance id must not change.
   *
   * @ignore
   */
  async saveIdentity(identity: Identity): Promise<void> {
    const { instanceId } = this.#identity;
    assert(
      identity.instanceId === instanceId,
      () => `the identity belongs to another instance, ${identity.instanceId}`,
    );
    assert(
      !this.#identity.born || identity.born,
      "tried to mark an initialized node as uninitialized",
    );
    await this.replaceIdentity(identity);
  }

  /**
   * Saves an identity that may belong to a different cluster. The caller must ensure that the log
   * and the snapshots match it.
   *
   * @ignore
   */
  async replaceIdentity(identity: Identity): Promise<void> {
    const { nodeId } = this.#identity;
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    assert(
      identity.nodeId === nodeId,
      () => `the identity has node id ${identity.nodeId}, expected ${nodeId}`,
    );
    await writeIdentity(this.#runtime, this.path, identity);
    this.#identity = identity;
  }

  /** Opens the log, which must exist. */
  openLog(options: { readonly segmentBytes?: number } = {}): Promise<SegmentedLog> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    const isNew = this.#isLogNew;
    this.#isLogNew = false;
    const isWitness = this.#identity.isWitness === true;
    const kind = { create: false, isNew, isOftenEmptied: isWitness, awaitsReserve: !isWitness };
    return SegmentedLog.open(this.#runtime, { ...options, ...kind, path: this.path });
  }

  /**
   * Opens the hard state file, which must exist.
   *
   * @ignore
   */
  async openHardState(): Promise<HardStateFile> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    const hardState = await HardStateFile.open(this.#runtime, `${this.path}/hard_state`);
    // Some systems report different inode numbers for a path and for the open file. The file cannot
    // reveal a replaced directory there.
    const isKnown = await hardState.isInPlace() === true;
    this.#ownDirectory.hold(isKnown ? hardState : null);
    return hardState;
  }

  /**
   * Opens the `snapshots/` subdirectory.
   *
   * @ignore
   */
  openSnapshots(): Promise<SnapshotDirectory> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    this.#ownDirectory.neededFiles.hasSnapshotFiles = true;
    return SnapshotDirectory.open(this.#runtime, this.path);
  }

  /**
   * Opens or creates the flight recorder file.
   *
   * @ignore
   */
  openBlackBox(): Promise<File> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    return this.#runtime.files.open(`${this.path}/${BLACK_BOX_FILE}`, "write");
  }

  /**
   * Creates an empty directory for the state machine's files, and returns its path.
   *
   * @ignore
   */
  async resetMachineDirectory(): Promise<string> {
    const path = `${this.path}/${MACHINE_DIRECTORY}`;
    await this.removeMachineDirectory();
    await this.#runtime.files.makeDirectory(path);
    return path;
  }

  /**
   * Deletes the state machine's files.
   *
   * @ignore
   */
  removeMachineDirectory(): Promise<void> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    return removeTree(this.#runtime.files, `${this.path}/${MACHINE_DIRECTORY}`);
  }

  /**
   * Releases the lock. Close the log, the hard state and the snapshots first.
   *
   * @ignore
   */
  async close(): Promise<void> {
    assert(!this.#isClosed, () => `"${this.path}" is already closed`);
    this.#isClosed = true;
    await this.#lock.release();
  }
}

/** Classifies a directory by its file names. Throws if it cannot be a data directory. */
export async function inspectDirectory(
  files: FileSystem,
  path: string,
): Promise<
  { hasIdentity: boolean; mark: string | null; hasBootstrapFile: boolean; hadCustomLog: boolean }
> {
  const names = await files.readDirectory(path);
  const hasIdentity = names.includes("identity");
  const mark = await findUnfinishedMark(files, path, names);
  if (names.includes(REJOINING_MARK)) throw new BadDataError(...rejoinInterrupted(path));
  if (mark === RESTORING_MARK && !hasIdentity) throw new BadDataError(...restoreInterrupted(path));
  const isDataDirectory = hasIdentity || mark !== null;
  const others = isDataDirectory ? [] : await unexpectedEntries(files, path, names);
  if (others.length === 0) {
    const hasBootstrapFile = names.includes(BOOTSTRAP_FILE);
    return { hasIdentity, mark, hasBootstrapFile, hadCustomLog: names.includes(CUSTOM_LOG_MARK) };
  }
  if (await areEmptySubdirectories(files, path, others)) {
    throw new BadDataError(
      `Cannot use "${path}" as a new data directory: it already contains "${others[0]}"`,
      [`remove "${path}/${others[0]}", which the node creates itself`, ONE_FILE_SYSTEM_FIX],
    );
  }
  if (others.some((name) => OWN_NAMES.has(name))) {
    throw new BadDataError(
      `Cannot use "${path}": its file "identity" is missing`,
      DAMAGED_IDENTITY_FIX,
    );
  }
  await refuseEtcdDirectory(files, path);
  throw new BadDataError(
    `Cannot use "${path}" as a data directory: it is not empty (it contains "${others[0]}")`,
    ["specify a directory that is empty or does not exist yet"],
  );
}

/** True if `names` are only unused folders such as `log/`, for example newly mounted disks. */
async function areEmptySubdirectories(
  files: FileSystem,
  path: string,
  names: readonly string[],
): Promise<boolean> {
  for (const name of names) {
    if (!SUBDIRECTORIES.some((one) => one === name)) return false;
    const inside = await files.readDirectory(`${path}/${name}`).catch(() => null);
    if (inside === null || unexpectedNames(inside).length > 0) return false;
  }
  return true;
}

async function initializeDirectory(
  runtime: Runtime,
  options: OpenDataDirectoryOptions,
): Promise<void> {
  const { path, nodeId, clusterName = "", segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  const { files } = runtime;
  await createMarkerFile(files, path, CREATING_MARK);
  await resetSubdirectories(files, path);
  await HardStateFile.create(runtime, `${path}/hard_state`);
  await createLog(runtime, { path, segmentBytes, firstIndex: 1 });
  await writeIdentity(runtime, path, {
    ...NEW_IDENTITY,
    formatVersion: FORMAT_MIN,
    ...(options.isWitness === true && { isWitness: true, formatVersion: WITNESS_FORMAT }),
    clusterId: "",
    clusterName,
    nodeId,
    instanceId: randomHexId(runtime.random),
    ...options.first,
  });
  await removeMarkerFile(files, path, CREATING_MARK);
}

function checkNodeAndCluster(identity: Identity, options: OpenDataDirectoryOptions): void {
  const { path, nodeId, clusterName } = options;
  if (identity.nodeId !== nodeId) {
    throw new DeniedError(
      `Cannot use "${path}" for node ${nodeId}: it belongs to node ${identity.nodeId}`,
      { fix: otherNodeFix(identity.nodeId) },
    );
  }
  if (clusterName === undefined || identity.clusterName === "") return;
  if (identity.clusterName !== clusterName) {
    throw new DeniedError(
      `Cannot use "${path}" for cluster "${clusterName}": it belongs to cluster ` +
        `"${identity.clusterName}"`,
      { fix: otherClusterFix(identity.clusterName) },
    );
  }
}
