/**
 * The data directory of a node.
 *
 * ```
 * DATA/
 *   identity       who this node is, and the version of the format (identity_file.ts)
 *   hard_state     term and vote, twice (hard_state_file.ts)
 *   log/           segments, and nothing else (segmented_log.ts)
 *   spare/         segments in preparation, and the probe file of a witness; emptied at each start
 *   snapshots/     snapshots (snapshot_directory.ts)
 *   black_box      what the core was told of late; nothing needs it (black_box/pages.ts)
 *   lock.*         who uses the directory right now
 *   newcomer       only while it has no id, where the cluster gives that (newcomer_file.ts)
 *   creating       only while the directory is being made
 *   restoring      only while it is being made from a snapshot (restore_directory.ts)
 * ```
 *
 * # Creation
 *
 * Under the lock: `creating` is made and synced, then directories, hard state and the first segment
 * of the log, then the identity, and last `creating` is removed. The identity is the commit point.
 *
 * Crash cases: with `creating` and without identity the directory is unfinished; nobody has learned
 * its instance id. What there is of log and hard state is removed, and creation starts again. With
 * both the directory is complete, and `creating` is removed. A directory that has a log or a hard
 * state and neither `identity` nor `creating` has lost its identity, and is refused, as is one that
 * holds other things: it belongs to somebody else.
 *
 * From then on log and hard state must be there: one that is missing is not made again, for it has
 * held what was acknowledged.
 *
 * @module
 */
import {
  DAMAGED_IDENTITY_FIX,
  otherClusterFix,
  otherNodeFix,
  recoveryCutShort,
  rejoinCutShort,
  restoreCutShort,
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
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { createLog } from "../log/log_recovery.ts";
import { SegmentedLog } from "../log/segmented_log.ts";
import { SnapshotDirectory } from "../snapshots/snapshot_directory.ts";
import {
  CREATING_MARK,
  makeSubdirectories,
  NEW_IDENTITY,
  REJOINING_MARK,
  removeMark,
  RESTORING_MARK,
  setMark,
  strangeNames,
  syncAncestors,
  takeLock,
} from "./directory_steps.ts";
import { checkUsable } from "./foreign_files.ts";
import { refuseEtcdDirectory } from "./etcd_directory.ts";
import { HardStateFile } from "./hard_state_file.ts";
import { readIdentity, writeIdentity } from "./identity_file.ts";
import { NEWCOMER_FILE } from "./newcomer_file.ts";
import { OwnDirectory } from "./own_directory.ts";
import { type ProbeDepth, probeWrites } from "./write_probe.ts";

/** The options of {@linkcode openDataDirectory}. */
interface OpenDataDirectoryOptions {
  /** The directory; it and those above it are created where they do not exist. */
  readonly path: string;
  /** The id that the node has or gets; another one in the directory is refused. */
  readonly nodeId: NodeId;
  /** The name of the cluster; another one in the directory is refused. */
  readonly clusterName?: string;
  /** The size that the segments of a new log grow to. */
  readonly segmentBytes?: number;
  /** Whether to open one that is being made the start of a new cluster, to go on with that. */
  readonly isRecovering?: boolean;
  /** Whether a new one is that of a witness; that of a server unless given. */
  readonly isWitness?: boolean;
  /** What a new one knows from the start, as it was a newcomer. */
  readonly first?: Partial<Identity>;
}

/** The name of the file that a node's black box is kept in. */
export const BLACK_BOX_FILE = "black_box";

/** Names that show that a directory was ours. */
const OWN_NAMES: ReadonlySet<string> = new Set(["hard_state", "log", "spare", "snapshots", "cut"]);

/**
 * Opens a data directory under its lock, or creates it.
 *
 * @throws {BadDataError} If it is damaged, not ours, of a newer version, or in use.
 * @throws {DeniedError} If it belongs to another node or cluster than the options say.
 * @throws {FileError} If something in it is another user's.
 */
export async function openDataDirectory(
  runtime: Runtime,
  options: OpenDataDirectoryOptions,
): Promise<DataDirectory> {
  const { path, nodeId } = options;
  assert(Number.isSafeInteger(nodeId) && nodeId >= 1, () => `the node id is ${nodeId}`);
  assert(path !== "", "the path is empty");
  await checkUsable(runtime.files, path);
  await runtime.files.makeDirectory(path);
  // Looked at before the lock leaves its traces in somebody else's directory, and again under it.
  await inspectDirectory(runtime.files, path);
  const lock = await takeLock(runtime.files, path);
  try {
    const { hasIdentity, mark, wasNewcomer } = await inspectDirectory(runtime.files, path);
    // What a killed process left may be seen and yet not be durable.
    if (!hasIdentity || mark !== null) await syncAncestors(runtime.files, path);
    await runtime.files.syncDirectory(path);
    if (!hasIdentity) await create(runtime, options);
    else if (mark !== null) await removeMark(runtime.files, path, mark);
    const identity = await readIdentity(runtime, path);
    if (wasNewcomer) await removeMark(runtime.files, path, NEWCOMER_FILE);
    checkOwner(identity, options);
    if (identity.recovery !== null && options.isRecovering !== true) {
      throw new BadDataError(...recoveryCutShort(path, identity.nodeId, identity.clusterId));
    }
    const own = new OwnDirectory(runtime, path, identity.instanceId);
    return new DataDirectory(own, { path, lock, identity, isNew: !hasIdentity });
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/** An open data directory. */
export class DataDirectory {
  /** Where it is. */
  readonly path: string;
  /** Whether it was created just now. */
  readonly isNew: boolean;
  readonly #own: OwnDirectory;
  /** Writes nothing into another directory that has taken the place of this one. */
  readonly #runtime: Runtime;
  readonly #lock: FileLock;
  #identity: Identity;
  /** Whether its log was created just now, and not opened since. */
  #isLogNew: boolean;
  #isClosed = false;

  /** Takes over a held lock; {@linkcode openDataDirectory} does it. */
  constructor(
    own: OwnDirectory,
    parts: { path: string; lock: FileLock; identity: Identity; isNew: boolean },
  ) {
    this.#own = own;
    this.#runtime = own.runtime;
    this.path = parts.path;
    this.isNew = parts.isNew;
    this.#isLogNew = parts.isNew;
    this.#lock = parts.lock;
    this.#identity = parts.identity;
  }

  /**
   * Who this node is, as it was last saved.
   *
   * @ignore
   */
  get identity(): Identity {
    return this.#identity;
  }

  /**
   * Has somebody told what became of the directory where it is gone from its path, and null when it
   * is back. That is noticed when something is to be written there, and by `look`.
   *
   * @ignore
   */
  watchPlace(changed: (loss: string | null) => void): { look(): Promise<unknown> } {
    this.#own.hold(null);
    this.#own.changed = changed;
    return this.#own;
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
   * Makes `identity` durable, in one step; node and instance never change.
   *
   * @ignore
   */
  async saveIdentity(identity: Identity): Promise<void> {
    const { instanceId } = this.#identity;
    assert(identity.instanceId === instanceId, () => `instance ${identity.instanceId}`);
    assert(!this.#identity.born || identity.born, "a node that was born stays so");
    await this.replaceIdentity(identity);
  }

  /**
   * Makes this directory that of another cluster, or notes that it is becoming that. Whoever calls
   * it answers for what the log and the snapshots then say.
   *
   * @ignore
   */
  async replaceIdentity(identity: Identity): Promise<void> {
    const { nodeId } = this.#identity;
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    assert(identity.nodeId === nodeId, () => `node id ${identity.nodeId}, want ${nodeId}`);
    await writeIdentity(this.#runtime, this.path, identity);
    this.#identity = identity;
  }

  /** Opens the log, which must be there. */
  openLog(options: { readonly segmentBytes?: number } = {}): Promise<SegmentedLog> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    const isNew = this.#isLogNew;
    this.#isLogNew = false;
    const kind = { create: false, isNew, isOftenEmptied: this.#identity.isWitness === true };
    return SegmentedLog.open(this.#runtime, { ...options, ...kind, path: this.path });
  }

  /**
   * Opens the hard state, which must be there.
   *
   * @ignore
   */
  async openHardState(): Promise<HardStateFile> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    const hardState = await HardStateFile.open(this.#runtime, `${this.path}/hard_state`);
    // Some systems number files in one way for paths, and in another for open ones.
    const isKnown = await hardState.isInPlace() === true;
    this.#own.hold(isKnown ? hardState : null);
    return hardState;
  }

  /**
   * Opens the snapshots.
   *
   * @ignore
   */
  openSnapshots(): Promise<SnapshotDirectory> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    return SnapshotDirectory.open(this.#runtime, this.path);
  }

  /**
   * Opens the file of the black box, or makes it.
   *
   * @ignore
   */
  openBlackBox(): Promise<File> {
    assert(!this.#isClosed, () => `"${this.path}" is closed`);
    return this.#runtime.files.open(`${this.path}/${BLACK_BOX_FILE}`, "write");
  }

  /**
   * Gives the lock back; log, hard state and snapshots are closed before.
   *
   * @ignore
   */
  async close(): Promise<void> {
    assert(!this.#isClosed, () => `"${this.path}" is closed already`);
    this.#isClosed = true;
    await this.#lock.release();
  }
}

/** What a directory is, by the names in it; refuses one that is not ours. */
export async function inspectDirectory(
  files: FileSystem,
  path: string,
): Promise<{ hasIdentity: boolean; mark: string | null; wasNewcomer: boolean }> {
  const names = await files.readDirectory(path);
  const hasIdentity = names.includes("identity");
  const mark = names.find((name) => name === CREATING_MARK || name === RESTORING_MARK) ?? null;
  if (names.includes(REJOINING_MARK)) throw new BadDataError(...rejoinCutShort(path));
  if (mark === RESTORING_MARK && !hasIdentity) throw new BadDataError(...restoreCutShort(path));
  const others = strangeNames(names);
  if (hasIdentity || mark !== null || others.length === 0) {
    return { hasIdentity, mark, wasNewcomer: names.includes(NEWCOMER_FILE) };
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

/** Makes everything, with the identity as the commit point. */
async function create(runtime: Runtime, options: OpenDataDirectoryOptions): Promise<void> {
  const { path, nodeId, clusterName = "", segmentBytes = SEGMENT_BYTES_DEFAULT } = options;
  const { files } = runtime;
  await setMark(files, path, CREATING_MARK);
  await makeSubdirectories(files, path);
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
  await removeMark(files, path, CREATING_MARK);
}

/** Refuses the directory of another node or cluster. */
function checkOwner(identity: Identity, options: OpenDataDirectoryOptions): void {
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
