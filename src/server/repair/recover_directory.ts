/**
 * Recovers a cluster that has permanently lost its quorum. The data directory of one node is
 * converted into a new cluster with that node as its only member.
 *
 * The new cluster gets a new id. This locks out the old members, whatever data they have and
 * whenever they return. Forcing a new configuration under the old id would be unsafe, because one
 * forgotten old member could lead to two leaders.
 *
 * The directory gets a new instance id. A configuration with only this node is appended to the log,
 * in a term higher than any that the node has seen. The node was not elected in that term, which is
 * safe because the new cluster has no other member.
 *
 * Keys, sessions and the deduplication cache are kept, and so are uncommitted entries. From the
 * first start on, new writes get higher revisions than the old cluster can have assigned
 * (restore_state.ts).
 *
 * # Crash safety
 *
 * These steps run under the directory lock, after all data has been verified:
 *
 * 1. Copy the snapshot to a temporary file, with a header that names the new cluster.
 * 2. Record the new cluster in the `recovery` field of the identity. While that field is set, no
 *    node can start in the directory, as a member of either cluster.
 * 3. Rename the snapshot copy, save the hard state, and append the configuration entry.
 * 4. Write the final identity, without `recovery`.
 *
 * Each step is idempotent, so running the recovery again completes it. Work that was done before
 * step 2 has no effect.
 *
 * @module
 */
import { storeFlags } from "../../base/advice/tls_advice.ts";
import {
  confirmRecoveryFix,
  confirmRecoveryMessage,
  justStartFix,
  OTHER_SOURCE_FIX,
} from "../../core/storage/storage_advice.ts";
import { assert } from "../../base/assert.ts";
import { recoveredClusterId } from "../../base/drill_id.ts";
import { hasQuorum, memberOf } from "../../core/consensus/quorum.ts";
import { BadDataError, RefusedError } from "../../base/errors.ts";
import { FORMER_CLUSTERS_MAX, RECOVERIES_KEPT } from "../../base/limits.ts";
import { randomHexId, type Runtime } from "../../base/runtime/runtime.ts";
import {
  type ClusterId,
  type Configuration,
  configurationOf,
  EntryKind,
  type Index,
  type LogTimeMs,
  type NodeId,
  successorOf,
  type Term,
} from "../../base/types.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  type Identity,
} from "../../wire/messages/storage_codec.ts";
import type { RecoveryRecord } from "../../base/recovery_record.ts";
import {
  type DataDirectory,
  openDataDirectory,
} from "../../core/storage/directory/data_directory.ts";
import { indexAfterRestore, type KeptState } from "../../core/storage/directory/directory_steps.ts";
import type { HardStateFile } from "../../core/storage/directory/hard_state_file.ts";
import { readTlsFlags } from "../../core/storage/directory/tls_settings_file.ts";
import { refuseWitness } from "../../core/storage/directory/witness_files.ts";
import { readDirectoryIdentity } from "../inspection/directory_contents.ts";
import { syncLog } from "../../core/storage/log/log.ts";
import { encodeEntry } from "../../core/storage/log/record.ts";
import type { SegmentedLog } from "../../core/storage/log/segmented_log.ts";
import { removeOldSnapshots } from "../../core/storage/snapshots/snapshot_directory.ts";
import { readBackup, verifyBackup } from "../../core/storage/snapshots/snapshot_file.ts";
import { type SnapshotMeta, snapshotPath } from "../../core/storage/snapshots/snapshot_format.ts";
import { copySnapshot, publishSnapshot } from "../../core/storage/snapshots/snapshot_writer.ts";
import { checkNoGap, checkTerm, discardStaleLog } from "../../core/storage/stores.ts";
import { checkLogNotLost } from "../../core/storage/lost_log.ts";

interface RecoverOptions {
  readonly path: string;
  readonly nodeId: NodeId;
  /**
   * The id of the cluster to abandon. Its name is also accepted if it was never recovered before.
   */
  readonly confirm: string;
  /** New revisions must be higher than this, which an earlier recovery may have used. */
  readonly above?: Index;
  /**
   * Computes another such bound from the stored state, whose revisions can exceed the log indexes.
   */
  readonly revisionFloorOf?: (kept: KeptState) => Promise<Index>;
  readonly segmentBytes?: number;
}

export interface RecoverOutcome {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly formerClusterId: ClusterId;
  /** The last entry that is kept from the old cluster. */
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  /** The other members of the old cluster. */
  readonly lockedOut: readonly NodeId[];
  /**
   * The first revision of the new cluster. Null if the node has been started since the recovery.
   */
  readonly revision: Index | null;
  /** True if the directory was already recovered. */
  readonly wasDone: boolean;
}

interface OpenedStorage {
  readonly directory: DataDirectory;
  readonly log: SegmentedLog;
  readonly hardState: HardStateFile;
  readonly snapshot: SnapshotMeta | null;
}

/** The last entry and the latest configuration, from the log or else from the snapshot. */
interface StoredLogEnd {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly logTimeMs: LogTimeMs;
  readonly configuration: Configuration;
  readonly isInLog: boolean;
}

/**
 * Converts the data directory into a new single-node cluster, or completes an interrupted recovery.
 *
 * @throws {RefusedError} If `confirm` does not match the cluster, or there is nothing to recover.
 * @throws {BadDataError} If the directory is damaged, in use or missing.
 * @throws {DeniedError} If the directory belongs to another node.
 */
export async function recoverDirectory(
  runtime: Runtime,
  options: RecoverOptions,
): Promise<RecoverOutcome> {
  const { path, nodeId } = options;
  // Read the identity first, because opening would create a missing directory.
  refuseWitness(path, await readDirectoryIdentity(runtime, path));
  const directory = await openDataDirectory(runtime, { path, nodeId, isRecovering: true });
  const opened: { close(): Promise<void> }[] = [directory];
  try {
    const { identity } = directory;
    const former = identity.formerClusterIds.at(-1);
    const isDone = identity.recovery === null && former === options.confirm;
    const snapshots = await directory.openSnapshots();
    const snapshot = snapshots.latest?.meta ?? null;
    await snapshots.close();
    const hardState = await directory.openHardState();
    opened.unshift(hardState);
    const { segmentBytes } = options;
    const log = await directory.openLog(segmentBytes === undefined ? {} : { segmentBytes });
    opened.unshift(log);
    const parts: OpenedStorage = { directory, log, hardState, snapshot };
    const extent = await verifyStoredData(runtime, parts);
    if (isDone) {
      return buildRecoverOutcome(identity, extent, { former: options.confirm, wasDone: true });
    }
    checkRecoveryAllowed(identity, extent, {
      ...options,
      tlsFlags: await readTlsFlags(runtime.files, path),
    });
    const state = snapshot && readBackup(runtime, snapshotPath(path, snapshot, "snapshot"));
    const given = await options.revisionFloorOf?.({ state, log }) ?? 0;
    const renumberTo = indexAfterRestore(extent.lastIndex, Math.max(options.above ?? 0, given));
    return await applyRecovery(runtime, parts, { ...extent, renumberTo });
  } finally {
    for (const part of opened) await part.close();
  }
}

async function verifyStoredData(runtime: Runtime, parts: OpenedStorage): Promise<StoredLogEnd> {
  const { directory: { path, identity }, log, hardState, snapshot } = parts;
  if (snapshot !== null) {
    const { clusterId } = snapshot;
    if (clusterId !== identity.clusterId && clusterId !== identity.recovery?.clusterId) {
      throw new BadDataError(
        `Cannot use "${path}": its snapshot belongs to cluster ${clusterId}, but the directory ` +
          `belongs to ${identity.clusterId}`,
        ["keep only this node's own snapshots in its data directory"],
      );
    }
    await verifyBackup(runtime, snapshotPath(path, snapshot, "snapshot"));
  }
  checkNoGap(log, snapshot);
  await checkLogNotLost(runtime.files, parts, { isCustom: false });
  checkTerm(hardState.state, log, snapshot);
  const isStale = snapshot !== null && await discardStaleLog(log, snapshot);
  const last = isStale ? undefined : log.recovery.termRuns.at(-1);
  const configurations = isStale ? [] : log.recovery.configurations;
  const payload = configurations.at(-1)?.payload;
  const hasEntries = log.lastIndex >= log.firstIndex && last !== undefined;
  const configuration = payload === undefined
    ? snapshot?.configuration
    : decodeConfiguration(payload);
  if (configuration === undefined) {
    throw new RefusedError(
      `Cannot recover "${path}": its log contains no membership configuration`,
      [],
      { fix: ["recover from the data directory of another node, or restore a backup"] },
    );
  }
  return {
    lastIndex: Math.max(log.lastIndex, snapshot?.lastIncludedIndex ?? 0),
    lastTerm: hasEntries ? last.term : snapshot?.lastIncludedTerm ?? 0,
    logTimeMs: hasEntries ? log.recovery.lastTimestampMs : snapshot?.logTimeMs ?? 0,
    configuration,
    isInLog: payload !== undefined,
  };
}

function checkRecoveryAllowed(
  identity: Identity,
  extent: StoredLogEnd,
  options: RecoverOptions & { readonly tlsFlags: readonly string[] },
): void {
  const { path, nodeId, confirm, tlsFlags } = options;
  const { clusterId, clusterName, recovery } = identity;
  const { lastIndex, lastTerm, configuration: { voters, votersOld } } = extent;
  const ids = [...voters, ...votersOld].map(({ id }) => id);
  // Allow this for a cluster that was bootstrapped by mistake or is the retired side of a fork, so
  // that the operator can read its data.
  const wasMistake = identity.earlierCluster !== null || identity.isRetired === true;
  if ((identity.removed && !wasMistake) || !identity.born) {
    const what = identity.removed ? "was removed from its cluster" : "never joined a cluster";
    throw new RefusedError(`Cannot recover "${path}": node ${nodeId} ${what}`, [], {
      fix: [OTHER_SOURCE_FIX],
    });
  }
  if (recovery === null && !wasMistake && hasQuorum(extent.configuration, (id) => id === nodeId)) {
    throw new RefusedError(
      `Cannot recover "${path}": node ${nodeId} forms a quorum by itself, so it needs no recovery`,
      [],
      { fix: [justStartFix(path, nodeId, [...storeFlags(identity.machineKind), ...tlsFlags])] },
    );
  }
  if (confirm === clusterId) return;
  // A recovered cluster keeps its name. If the name were accepted again, repeating the command
  // would abandon the new cluster too.
  const isFirst = identity.formerClusterIds.length === 0;
  if (isFirst && confirm === clusterName && clusterName !== "") return;
  const wanted = isFirst ? "id or its name" : "id, because it was recovered before";
  throw new RefusedError(
    confirmRecoveryMessage({ path, confirm, wanted }),
    [
      `node ${nodeId} of cluster "${clusterName}", ${clusterId}`,
      `its last entry is ${lastIndex}, in term ${lastTerm}; later entries on other nodes will ` +
      "be lost",
      `voters: ${[...new Set(ids)].join(", ")}; all except node ${nodeId} will be permanently ` +
      "excluded",
    ],
    { fix: confirmRecoveryFix(path, nodeId, clusterId) },
  );
}

/** Skips the steps that an earlier attempt completed. */
async function applyRecovery(
  runtime: Runtime,
  parts: OpenedStorage,
  extent: StoredLogEnd & { readonly renumberTo: Index },
): Promise<RecoverOutcome> {
  const { files, random } = runtime;
  const { directory, snapshot } = parts;
  const { identity, path } = directory;
  const target = identity.recovery ??
    {
      clusterId: recoveredClusterId(identity.clusterId, randomHexId(random)),
      instanceId: randomHexId(random),
    };
  assert(
    target.clusterId !== identity.clusterId,
    () => `the new cluster has the id of the old one, ${target.clusterId}`,
  );
  const { nodeId } = identity;
  const known = memberOf(extent.configuration, nodeId) ??
    identity.members.find(({ id }) => id === nodeId);
  const self = { id: nodeId, address: known?.address ?? "", instanceId: target.instanceId };
  const toSingleMember = (before: Configuration): Configuration =>
    successorOf(before, configurationOf([self], extent.configuration.format));
  let kept = snapshot;
  if (snapshot !== null && snapshot.clusterId !== target.clusterId) {
    const { clusterId } = target;
    // The snapshot must keep the state machine version that wrote it.
    const configuration = toSingleMember(snapshot.configuration);
    kept = { ...snapshot, clusterId, configuration, snapshotId: randomHexId(random) };
    const from = snapshotPath(path, snapshot, "snapshot");
    await copySnapshot(runtime, { from, path, meta: kept });
  }
  if (identity.recovery === null) {
    await directory.replaceIdentity({ ...identity, recovery: target });
  }
  if (kept !== null) {
    if (kept !== snapshot) await publishSnapshot(files, path, kept);
    const newest = { ...kept, state: "snapshot" } as const;
    await removeOldSnapshots(files, { path: `${path}/snapshots`, newest, isNewCluster: true });
  }
  const isAppended = extent.isInLog && known?.instanceId === target.instanceId;
  if (!isAppended) await appendConfiguration(parts, extent, toSingleMember(extent.configuration));
  const record: RecoveryRecord = {
    event: "recovered",
    clusterId: target.clusterId,
    formerClusterId: identity.clusterId,
    nodeId,
    index: extent.lastIndex - (isAppended ? 1 : 0),
    timeMs: Math.floor(runtime.clock.wallMs()),
    isAutomatic: false,
  };
  const former = [...identity.formerClusterIds, identity.clusterId];
  const { isRetired: _, isRemovedByOperator: _byOperator, ...unchanged } = identity;
  const recovered: Identity = {
    ...unchanged,
    ...target,
    members: [self],
    recovery: null,
    // There is no other member to diverge from.
    deviatesSince: 0,
    removed: false,
    earlierCluster: null,
    renumberTo: extent.renumberTo,
    formerClusterIds: former.slice(-FORMER_CLUSTERS_MAX),
    recoveries: [...identity.recoveries ?? [], record].slice(-RECOVERIES_KEPT),
  };
  await directory.replaceIdentity(recovered);
  return buildRecoverOutcome(recovered, extent, { former: identity.clusterId, wasDone: false });
}

/** Appends the configuration in a new term. */
async function appendConfiguration(
  { log, hardState, directory }: OpenedStorage,
  { lastIndex, lastTerm, logTimeMs }: StoredLogEnd,
  alone: Configuration,
): Promise<void> {
  const { id } = alone.voters[0]!;
  assert(log.lastIndex === lastIndex, () => `the log ends at ${log.lastIndex}, not ${lastIndex}`);
  assert(directory.identity.recovery !== null, "the identity file has no recovery marker");
  const term = Math.max(hardState.state.currentTerm, lastTerm) + 1;
  await hardState.save({ currentTerm: term, votedFor: id });
  log.append(encodeEntry(EntryKind.configuration, encodeConfiguration(alone), {
    firstIndex: lastIndex + 1,
    term,
    timestampMs: logTimeMs,
  }));
  await syncLog(log);
}

function buildRecoverOutcome(
  { clusterId, clusterName, nodeId, renumberTo }: Identity,
  { lastIndex, lastTerm, configuration }: StoredLogEnd,
  { former, wasDone }: { readonly former: ClusterId; readonly wasDone: boolean },
): RecoverOutcome {
  const { voters, votersOld, learners } = configuration;
  const ids = new Set([...voters, ...votersOld, ...learners].map(({ id }) => id));
  ids.delete(nodeId);
  return {
    clusterId,
    clusterName,
    formerClusterId: former,
    lastIndex,
    lastTerm,
    lockedOut: [...ids].sort((a, b) => a - b),
    revision: renumberTo === 0 ? null : renumberTo,
    wasDone,
  };
}
