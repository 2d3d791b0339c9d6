/**
 * The recovery of a cluster that has lost its quorum for good: the data directory of one node
 * becomes the start of a new cluster, with this node as the only member.
 *
 * The new cluster has an id of its own: that is what locks the old members out, whatever they hold
 * and whenever they come back. The directory becomes another instance, and a configuration of this
 * node alone is appended to its log, in a term that is higher than any that it knows. The node was
 * never elected in that term, and need not be: nobody else can be in the new cluster. Keys,
 * sessions and answers stay, and so do entries that were never committed. What is written next gets
 * higher numbers than the old cluster can have given out, from the first start on
 * (restore_state.ts). A forced configuration under the old id would not do: one old member that
 * was forgotten could make two leaders.
 *
 * # What a crash leaves
 *
 * Under the lock, after everything was verified: the snapshot is copied beside, under a header of
 * the new cluster. Then the identity is replaced by one that names the new cluster as `recovery`:
 * no node starts under that mark, neither as a member of the old cluster nor of the new. Then the
 * copy gets its name, the hard state is saved, and the entry is appended. The identity without the
 * mark is the last step. Each step finds out whether it was done, so running it again completes it;
 * what was begun before the mark counts for nothing.
 *
 * @module
 */
import {
  confirmRecovery,
  confirmRecoveryFix,
  OTHER_SOURCE_FIX,
  startAsItIsFix,
} from "../storage_advice.ts";
import { assert } from "../../../base/assert.ts";
import { hasQuorum, memberOf } from "../../consensus/quorum.ts";
import { BadDataError, RefusedError } from "../../../base/errors.ts";
import { FORMER_CLUSTERS_MAX } from "../../../base/limits.ts";
import { randomHexId, type Runtime } from "../../../base/runtime/runtime.ts";
import {
  type ClusterId,
  type Configuration,
  configurationOf,
  EntryKind,
  type Index,
  type LogTimeMs,
  machineVersionOf,
  type NodeId,
  type Term,
  withMachineVersion,
} from "../../../base/types.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
  type Identity,
} from "../../wire/messages/storage_codec.ts";
import { type DataDirectory, openDataDirectory } from "../directory/data_directory.ts";
import { type KeptState, leapFrom } from "../directory/directory_steps.ts";
import type { HardStateFile } from "../directory/hard_state_file.ts";
import { refuseWitness } from "../directory/witness_files.ts";
import { readOwner } from "../inspection/directory_contents.ts";
import { syncLog } from "../log/log.ts";
import { encodeEntry } from "../log/record.ts";
import type { SegmentedLog } from "../log/segmented_log.ts";
import { removeOldSnapshots } from "../snapshots/snapshot_directory.ts";
import { verifyBackup } from "../snapshots/snapshot_file.ts";
import { type SnapshotMeta, snapshotPath } from "../snapshots/snapshot_format.ts";
import { copySnapshot, publishSnapshot } from "../snapshots/snapshot_writer.ts";
import { checkNoGap, checkTerm, discardStaleLog } from "../stores.ts";

/** What is recovered. */
interface RecoverOptions {
  readonly path: string;
  readonly nodeId: NodeId;
  /**
   * The id of the cluster that is given up, or its name where it was never recovered before: by it
   * the operator says that this cluster is meant.
   */
  readonly confirm: string;
  /** A revision that must not be given out again: of another cluster made of the old one. */
  readonly above?: Index;
  /** Finds another such revision in the state, where revisions may be higher than indexes. */
  readonly aboveOf?: (kept: KeptState) => Promise<Index>;
  /** The size of further segments of the log. */
  readonly segmentBytes?: number;
}

/** What was made of the directory. */
export interface RecoverOutcome {
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly formerClusterId: ClusterId;
  /** The last entry of the old cluster that is kept. */
  readonly lastIndex: Index;
  /** Its term. */
  readonly lastTerm: Term;
  /** The members of the old cluster that were locked out. */
  readonly lockedOut: readonly NodeId[];
  /** The newest revision once the node has started; null where it was started before. */
  readonly revision: Index | null;
  /** Whether there was nothing to do, for it was done before. */
  readonly wasDone: boolean;
}

/** The stores of a directory that is being recovered, open and verified. */
interface Parts {
  readonly directory: DataDirectory;
  readonly log: SegmentedLog;
  readonly hardState: HardStateFile;
  readonly snapshot: SnapshotMeta | null;
}

/** How far the log and the snapshot reach. */
interface Extent {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
  readonly logTimeMs: LogTimeMs;
  readonly configuration: Configuration;
  /** Whether it is an entry of the log, and not only of the snapshot. */
  readonly isInLog: boolean;
}

/**
 * Carries it out, or completes what was cut short.
 *
 * @throws {RefusedError} If `confirm` does not name its cluster, or there is nothing to recover.
 * @throws {BadDataError} If the directory is damaged or in use, or there is none.
 * @throws {DeniedError} If it belongs to another node.
 */
export async function recoverDirectory(
  runtime: Runtime,
  options: RecoverOptions,
): Promise<RecoverOutcome> {
  const { path, nodeId } = options;
  // Opening would make a directory that does not exist.
  refuseWitness(path, await readOwner(runtime, path));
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
    const parts: Parts = { directory, log, hardState, snapshot };
    const extent = await verify(runtime, parts);
    if (isDone) return outcomeOf(identity, extent, { former: options.confirm, wasDone: true });
    checkWanted(identity, extent, options);
    const snapshotFile = snapshot === null ? null : snapshotPath(path, snapshot, "snapshot");
    const given = await options.aboveOf?.({ snapshotFile, log }) ?? 0;
    const renumberTo = leapFrom(extent.lastIndex, Math.max(options.above ?? 0, given));
    return await apply(runtime, parts, { ...extent, renumberTo });
  } finally {
    for (const part of opened) await part.close();
  }
}

/** Reads everything, as a node does at its start, and finds out how far it reaches. */
async function verify(runtime: Runtime, parts: Parts): Promise<Extent> {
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

/** Refuses what was not confirmed, and what needs no recovery. */
function checkWanted(identity: Identity, extent: Extent, options: RecoverOptions): void {
  const { path, nodeId, confirm } = options;
  const { clusterId, clusterName, recovery } = identity;
  const { lastIndex, lastTerm, configuration: { voters, votersOld } } = extent;
  const ids = [...voters, ...votersOld].map(({ id }) => id);
  // What was written to a cluster that was founded by mistake can be looked at in a new one.
  // The same holds for a retired side of a fork.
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
      { fix: [startAsItIsFix(path, nodeId)] },
    );
  }
  if (confirm === clusterId) return;
  // The name outlives a recovery. Said once more it would end the new cluster as well.
  const isFirst = identity.formerClusterIds.length === 0;
  if (isFirst && confirm === clusterName && clusterName !== "") return;
  const wanted = isFirst ? "id or its name" : "id, because it was recovered before";
  throw new RefusedError(
    confirmRecovery({ path, confirm, wanted }),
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

/** Does every step that was not done. */
async function apply(
  runtime: Runtime,
  parts: Parts,
  extent: Extent & { readonly renumberTo: Index },
): Promise<RecoverOutcome> {
  const { files, random } = runtime;
  const { directory, snapshot } = parts;
  const { identity, path } = directory;
  const target = identity.recovery ??
    { clusterId: randomHexId(random), instanceId: randomHexId(random) };
  assert(target.clusterId !== identity.clusterId, () => `both clusters are ${target.clusterId}`);
  const { nodeId } = identity;
  const known = memberOf(extent.configuration, nodeId) ??
    identity.members.find(({ id }) => id === nodeId);
  const self = { id: nodeId, address: known?.address ?? "", instanceId: target.instanceId };
  const aloneAt = (before: Configuration): Configuration =>
    withMachineVersion(
      configurationOf([self], extent.configuration.format),
      machineVersionOf(before),
    );
  let kept = snapshot;
  if (snapshot !== null && snapshot.clusterId !== target.clusterId) {
    const { clusterId } = target;
    // It keeps the version of the state machine that it was written by.
    const configuration = aloneAt(snapshot.configuration);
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
  await appendConfiguration(parts, extent, aloneAt(extent.configuration));
  const former = [...identity.formerClusterIds, identity.clusterId];
  const { isRetired: _, ...unchanged } = identity;
  const recovered: Identity = {
    ...unchanged,
    ...target,
    members: [self],
    recovery: null,
    // There is nobody left whose state this one could differ from.
    deviatesSince: 0,
    removed: false,
    earlierCluster: null,
    renumberTo: extent.renumberTo,
    formerClusterIds: former.slice(-FORMER_CLUSTERS_MAX),
  };
  await directory.replaceIdentity(recovered);
  return outcomeOf(recovered, extent, { former: identity.clusterId, wasDone: false });
}

/** Appends the configuration of this node alone, in a new term, unless it is the last one there. */
async function appendConfiguration(
  { log, hardState, directory }: Parts,
  { lastIndex, lastTerm, logTimeMs, configuration, isInLog }: Extent,
  alone: Configuration,
): Promise<void> {
  const { id, instanceId } = alone.voters[0]!;
  if (isInLog && memberOf(configuration, id)?.instanceId === instanceId) return;
  assert(log.lastIndex === lastIndex, () => `the log ends at ${log.lastIndex}, not ${lastIndex}`);
  assert(directory.identity.recovery !== null, "an entry is appended under the mark only");
  const term = Math.max(hardState.state.currentTerm, lastTerm) + 1;
  await hardState.save({ currentTerm: term, votedFor: id });
  log.append(encodeEntry(EntryKind.configuration, encodeConfiguration(alone), {
    firstIndex: lastIndex + 1,
    term,
    timestampMs: logTimeMs,
  }));
  await syncLog(log);
}

function outcomeOf(
  { clusterId, clusterName, nodeId, renumberTo }: Identity,
  { lastIndex, lastTerm, configuration }: Extent,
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
