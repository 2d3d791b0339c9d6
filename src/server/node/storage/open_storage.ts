/**
 * Opens a node's storage on disk, and checks that the identity, log, hard state and snapshots are
 * consistent with each other.
 *
 * @module
 */
import { DAMAGED_DIRECTORY_FIX } from "../../../core/storage/storage_advice.ts";
import { FORMATION_FIX, noFormation } from "../advice/membership_advice.ts";
import { checkMethods, checkObject } from "../../../base/checks.ts";
import { BadDataError, InvalidRequestError } from "../../../base/errors.ts";
import { type FileSystem, randomHexId, type Runtime } from "../../../base/runtime/runtime.ts";
import type { Consensus } from "../../../core/consensus/consensus.ts";
import { checkVersions } from "../../../core/state_machine/active_version.ts";
import { declaredVersions } from "../../../core/state_machine/versioned_state_machine.ts";
import {
  type DataDirectory,
  openDataDirectory,
} from "../../../core/storage/directory/data_directory.ts";
import type { HardStateStore } from "../../../core/storage/directory/hard_state_store.ts";
import { foreignInstance } from "../../../core/storage/directory/log_owner.ts";
import {
  checkPlaintextAllowed,
  saveTlsFlags,
} from "../../../core/storage/directory/tls_settings_file.ts";
import type { Log } from "../../../core/storage/log/log.ts";
import { checkLogNotLost } from "../../../core/storage/lost_log.ts";
import { neededVersions } from "../../../core/storage/needed_versions.ts";
import { openSnapshotObjects } from "../../../core/storage/snapshots/object_files.ts";
import type { SnapshotMeta } from "../../../core/storage/snapshots/snapshot_format.ts";
import type { SnapshotStore } from "../../../core/storage/snapshots/snapshot_store.ts";
import { saveStopRecord } from "../../../core/storage/stop_record.ts";
import { checkFormatVersion, NoSpaceError } from "../../../core/storage/storage_errors.ts";
import { checkNoGap, checkTerm, type RaftStorage } from "../../../core/storage/stores.ts";
import {
  type Configuration,
  FORMAT_MIN,
  MACHINE_VERSION_MIN,
  ONE_MACHINE_VERSION,
} from "../../../base/types.ts";
import { decodeConfiguration } from "../../../wire/messages/storage_codec.ts";
import { deriveClusterId } from "../../startup/cluster_id.ts";
import { removedError } from "../cluster/removed_error.ts";
import { startupAction } from "../cluster/startup_action.ts";
import { checkWitnessOptions, optionsFor } from "../cluster/witness_node.ts";
import {
  markDevelopmentDirectory,
  refuseDevelopmentDirectory,
} from "../options/development_mode.ts";
import { checkNotClone } from "../peers/clone_mark.ts";
import { formatMaxOf, timingOf, tlsFlagsOf } from "../options/derived_options.ts";
import type { NodeOptions } from "../options/node_options.ts";
import { savePromiseDuration } from "./remembered_promises.ts";
import { checkDataKind, checkRecordedKind } from "./kind_guard.ts";

export async function openStorage(runtime: Runtime, options: NodeOptions): Promise<RaftStorage> {
  const { segmentBytes } = options;
  if (options.witness === true) checkWitnessOptions(options);
  const segments = segmentBytes === undefined ? {} : { segmentBytes };
  const tlsFlags = tlsFlagsOf(options);
  // This precedes the lock, so that the refusal changes no file.
  if (tlsFlags.length === 0) await checkPlaintextAllowed(runtime.files, options.dataPath);
  if (options.dev === true) await markDevelopmentDirectory(runtime.files, options);
  const directory = await openDataDirectory(runtime, {
    path: options.dataPath,
    nodeId: options.nodeId,
    isWitness: options.witness === true,
    ...segments,
    ...(options.clusterName === undefined ? {} : { clusterName: options.clusterName }),
  });
  const opened: { close(): Promise<void> }[] = [directory];
  try {
    // With a lowered `formatMax`, this rejects the directory as an older release would.
    checkFormatVersion(directory.path, directory.identity.formatVersion, formatMaxOf(options));
    if (options.dev !== true) await refuseDevelopmentDirectory(runtime.files, directory.path);
    await checkNotClone(runtime.files, directory);
    const { witness = false } = optionsFor(directory, options);
    const isKindChecked = witness || checkRecordedKind(directory, options);
    await prepareBootstrap(runtime, directory, options);
    const hardState = await openHardState(directory, options);
    opened.unshift(hardState);
    const log = options.openLog === undefined
      ? await directory.openLog(segments)
      : await options.openLog(directory);
    checkObject("the result of openLog", log, "a log");
    opened.unshift(log);
    // An interrupted bootstrap may have left a first entry with a different list of peers, so clear
    // the log. A joining node keeps its log, because it has acknowledged those entries.
    const isForming = startupAction(directory.identity, options).action === "bootstrap";
    if (isForming) await log.truncateSuffix(log.firstIndex - 1);
    const { tornTailBytes } = log.recovery;
    if (tornTailBytes > 0) {
      options.logger?.warn(
        "Truncated an incomplete write at the end of the log; it was never durable",
        { event: "torn_write_truncated", bytes: tornTailBytes, lastIndex: log.lastIndex },
      );
    }
    const snapshots = await openSnapshots(runtime, directory, options);
    opened.unshift(snapshots);
    const meta = snapshots.latest?.meta ?? null;
    checkSnapshot(directory, meta);
    checkNoGap(log, meta);
    const isCustom = options.openLog !== undefined;
    const stored = { directory, hardState, log, snapshot: meta };
    await checkLogNotLost(runtime.files, stored, { isCustom });
    const inLog = log.recovery.configurations.map(({ payload }) => decodeConfiguration(payload));
    const configurations = meta === null ? inLog : [meta.configuration, ...inLog];
    checkLogOwnership(directory, configurations);
    checkTerm(hardState.state, log, meta);
    if (!isKindChecked) await checkDataKind({ directory, log, hardState, snapshots }, options);
    if (!witness) await checkMachineVersions(options, { log, meta });
    await savePromiseDuration(directory, timingOf(options), options.logger);
    await downgradeIdentityFormat(directory, configurations);
    await saveTlsFlags(runtime.files, directory.path, tlsFlags);
    return { directory, log, hardState, snapshots };
  } catch (error) {
    for (const part of opened) await part.close();
    throw error;
  }
}

async function openHardState(
  directory: DataDirectory,
  { openHardState, logger }: NodeOptions,
): Promise<HardStateStore> {
  if (openHardState !== undefined) {
    const store = await openHardState(directory);
    checkObject("the result of openHardState", store, "a store");
    return store;
  }
  const file = await directory.openHardState();
  if (file.note !== null) logger?.warn(file.note, { event: "hard_state_damaged" });
  return file;
}

async function openSnapshots(
  { clock }: Runtime,
  directory: DataDirectory,
  { openSnapshots }: NodeOptions,
): Promise<SnapshotStore> {
  if (openSnapshots === undefined) return await directory.openSnapshots();
  const store = await openSnapshots(directory);
  checkMethods("the result of openSnapshots", store, ["put", "get", "remove", "list", "close"]);
  return await openSnapshotObjects(clock, store);
}

interface CloseOptions {
  readonly files: FileSystem;
  readonly port: { close(): Promise<void> };
  /** The core's view of a custom log. Null for the default log, and after a failure. */
  readonly customLog: Pick<Consensus, "durableIndex" | "termAt"> | null;
}

/**
 * Closes the port, the stores and the directory, even if a step fails. Returns the first error, or
 * null.
 */
export async function closeStorage(
  { log, hardState, snapshots, directory }: RaftStorage,
  { files, port, customLog }: CloseOptions,
): Promise<Error | null> {
  const steps = [port, log, hardState, snapshots].map((part) => part.close());
  const ends = await Promise.allSettled(steps);
  if (customLog !== null) {
    const saved = saveStopRecord(files, directory.path, {
      lastIndex: customLog.durableIndex,
      lastTerm: customLog.termAt(customLog.durableIndex) ?? 0,
      currentTerm: hardState.state.currentTerm,
    });
    ends.push(...await Promise.allSettled([saved]));
  }
  // Release the directory last, so that the next node cannot overlap with this node's writes.
  ends.push(...await Promise.allSettled([directory.close()]));
  const failed = ends.find((step) => step.status === "rejected");
  return (failed?.reason as Error | undefined) ?? null;
}

async function checkMachineVersions(
  { dataPath, stateMachine }: NodeOptions,
  { log, meta }: { readonly log: Log; readonly meta: SnapshotMeta | null },
): Promise<void> {
  const own = declaredVersions(stateMachine) ?? ONE_MACHINE_VERSION;
  // The exact first version matters only if the state machine has dropped old versions.
  const needed = await neededVersions(log, meta, { isExact: own.oldest > MACHINE_VERSION_MIN });
  if (needed !== null) checkVersions(`use "${dataPath}"`, { needed, own });
}

/**
 * Lowers the format in the identity file to the one that the log and the snapshot use. This allows
 * a rollback if the directory was prepared for an upgrade that never happened.
 */
async function downgradeIdentityFormat(
  directory: DataDirectory,
  configurations: readonly Configuration[],
): Promise<void> {
  const { identity } = directory;
  // An older release would mistake the directory of a witness for a server's.
  if (identity.formatVersion === FORMAT_MIN || identity.isWitness === true) return;
  // Until the bootstrap is complete, only the identity has the format that the members agreed on.
  if (identity.isAgreed && !identity.born) return;
  const formatVersion = Math.max(FORMAT_MIN, ...configurations.map(({ format }) => format));
  if (formatVersion >= identity.formatVersion) return;
  try {
    await directory.saveIdentity({ ...identity, formatVersion });
  } catch (error) {
    if (!(error instanceof NoSpaceError)) throw error;
  }
}

/** Before a bootstrap, validates the options and stores the id of the new cluster. */
async function prepareBootstrap(
  runtime: Runtime,
  directory: DataDirectory,
  options: NodeOptions,
): Promise<void> {
  const { identity } = directory;
  const { formation, nodeId } = options;
  if (identity.removed) throw removedError(directory);
  const { action } = startupAction(identity, options);
  if (action === "resume" || action === "join") return;
  if (action === "refuse") {
    throw new InvalidRequestError(noFormation(nodeId, options.dataPath), { fix: FORMATION_FIX });
  }
  if (formation.kind === "peers" && !formation.peers.some((peer) => peer.id === nodeId)) {
    throw new InvalidRequestError(
      `Cannot start node ${nodeId} because it is not in the list of peers: ` +
        formation.peers.map((peer) => peer.id).join(", "),
    );
  }
  if (identity.isAgreed) return;
  // A single node uses a random id. With a derived id, a cluster on a replacement directory would
  // look the same as the cluster on the lost one.
  const clusterId = formation.kind === "peers" && formation.peers.length > 1
    ? deriveClusterId(identity.clusterName, formation.peers)
    : randomHexId(runtime.random);
  if (clusterId === identity.clusterId) return;
  // Discard the members that were recorded for the previous list of peers.
  await directory.saveIdentity({ ...identity, clusterId, members: [] });
}

function checkSnapshot(directory: DataDirectory, snapshot: SnapshotMeta | null): void {
  const { clusterId, isWitness } = directory.identity;
  if (snapshot !== null && snapshot.isBase !== isWitness) {
    const what = isWitness
      ? "from a server, but the directory belongs to a witness"
      : "from a witness, and contains no state";
    throw new BadDataError(
      `Cannot use "${directory.path}": its snapshot is ${what}`,
      ["move snapshots of other nodes out of this data directory"],
    );
  }
  if (snapshot === null || snapshot.clusterId === clusterId) return;
  throw new BadDataError(
    `Cannot use "${directory.path}": its snapshot at index ${snapshot.lastIncludedIndex} ` +
      `belongs to cluster ${snapshot.clusterId}, but the directory belongs to ` +
      `${clusterId || "none"}`,
    ["move snapshots of other nodes out of this data directory"],
  );
}

/** A log from another data directory of the same node can look like a valid prefix. */
function checkLogOwnership(
  { path, identity }: DataDirectory,
  configurations: readonly Configuration[],
): void {
  const foreign = foreignInstance(identity, configurations);
  if (foreign === null) return;
  throw new BadDataError(
    `Cannot use "${path}": its log and snapshots come from another data directory of node ` +
      `${identity.nodeId} (they have the directory id ${foreign}; this directory has ` +
      `${identity.instanceId})`,
    [
      "if files of two data directories were mixed up, put the original log and snapshots back",
      ...DAMAGED_DIRECTORY_FIX,
    ],
  );
}
