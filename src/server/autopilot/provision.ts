/**
 * Prepares a data directory that has never been part of a cluster. Runs the startup loop, which
 * decides whether to bootstrap, join or restore a cluster, and then writes the required files.
 *
 * @module
 */
import { InvalidRequestError } from "../../base/errors.ts";
import { describeKind, otherKindFix } from "../../base/advice/state_machine_advice.ts";
import { readBackupContents, restoreBackup } from "../backup/restore/restore_backup.ts";
import type { ClusterFormation } from "../node/options/node_options.ts";
import { deriveClusterId, discoveredClusterId } from "../startup/cluster_id.ts";
import {
  inspectDirectory,
  openDataDirectory,
} from "../../core/storage/directory/data_directory.ts";
import {
  createMarkerFile,
  CREATING_MARK,
  removeMarkerFile,
  RESTORING_MARK,
  takeLock,
} from "../../core/storage/directory/directory_steps.ts";
import { identityPath, readIdentity } from "../../core/storage/directory/identity_file.ts";
import { BOOTSTRAP_FILE } from "../../core/storage/directory/bootstrap_file.ts";
import { resetToJoiner } from "../repair/quarantine.ts";
import { hasAutomaticRestoreMark } from "../repair/restore_directory.ts";
import { FORMAT_MIN, MachineKind, type NodeId } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { isOtherKind } from "../startup/decide_kind.ts";
import type { AutopilotOptions, ConfiguredIdStart } from "./autopilot_options.ts";
import { StartupLoop, type StartupOutcome } from "./startup_loop.ts";

/**
 * Initializes the directory of a node that uses discovery. Writes no identity if the process is
 * stopped first.
 */
export async function provisionByDiscovery(options: AutopilotOptions): Promise<void> {
  const { clusterName, logger } = options;
  await withStartupOutcome(options, null, async (outcome) => {
    if (outcome.action === "enroll") return await initializeDataDirectory(options, outcome);
    if (outcome.action === "join") {
      throw new Error('Unexpected startup action "join" for a node that uses discovery');
    }
    const { founders: members, instanceId, restores, firstFormat } = outcome.own;
    const { id: nodeId } = members.find((member) => member.instanceId === instanceId)!;
    const founders = members.map(({ address }) => address).join(", ");
    logger.info("Bootstrapping a new cluster", {
      event: "bootstrapping",
      nodeId,
      founders,
      restores,
    });
    if (outcome.action === "restore") return await restore(options, { ...outcome, nodeId });
    const clusterId = discoveredClusterId(clusterName, members);
    const formatVersion = firstFormat ?? FORMAT_MIN;
    const first = { instanceId, clusterId, members, isAgreed: true, formatVersion } as const;
    await initializeDataDirectory(options, { nodeId, first });
  });
}

/**
 * Prepares the data directory of a node that has a configured id and a backup destination.
 *
 * @returns How the node must form or join its cluster, or null if the process is stopped first.
 */
export async function provisionWithFixedId(
  options: AutopilotOptions,
  { nodeId, formation }: ConfiguredIdStart,
): Promise<ClusterFormation | null> {
  const { runtime, dataPath, clusterName, logger } = options;
  // The other formations never create a cluster, so they need no startup loop.
  if (formation.kind !== "bootstrap" && formation.kind !== "peers") return formation;
  const hasIdentity = await runtime.files.size(identityPath(dataPath)) !== null;
  // `begun` is the identity that an earlier start wrote. If it is in use, the node starts normally.
  const begun = hasIdentity ? await readIdentity(runtime, dataPath) : null;
  if (begun !== null && !isUnusedIdentity(begun, { nodeId, clusterName })) return formation;
  const peers = formation.kind === "peers" ? formation.peers : [];
  // The cluster id is derived from the peers, so an equal id shows that the earlier start began to
  // bootstrap this same cluster. A `joinIndex` above 0 would show that it began to join instead.
  const wasForming = begun?.clusterId === deriveClusterId(clusterName, peers) &&
    begun.joinIndex === 0;
  return await withStartupOutcome(options, wasForming ? begun : null, async (outcome) => {
    if (outcome.action === "enroll") {
      throw new Error('Unexpected startup action "enroll" for a node that already has an id');
    }
    // The earlier identity is kept only if it fits the outcome. To join, it must name that cluster
    // or none yet. To bootstrap, it must not have begun to join. A restore writes its own identity.
    const keepsIdentity = outcome.action === "join"
      ? ["", outcome.clusterId].includes(begun?.clusterId ?? "")
      : outcome.action === "bootstrap" && begun?.joinIndex === 0;
    if (begun !== null && !keepsIdentity) {
      const aside = await resetToJoiner(runtime, dataPath, { clusterId: "", reason: "removed" });
      logger.info("Moved aside the files of an earlier start that never joined a cluster", {
        event: "files_quarantined",
        aside,
      });
    }
    if (outcome.action === "restore") {
      await restore(options, { ...outcome, nodeId });
      return { kind: "existing" };
    }
    if (outcome.action === "bootstrap") {
      return outcome.members === "listed" ? formation : { kind: "bootstrap" };
    }
    const { clusterId, endpoints } = outcome;
    logger.info("The cluster is running, so this node joins it", { event: "joining", clusterId });
    await abandonRestore(options);
    return { kind: "join", endpoints, learner: false };
  });
}

/** True if an earlier start wrote the identity file, but the node never took part in a cluster. */
function isUnusedIdentity(
  identity: Identity,
  expected: Pick<Identity, "nodeId" | "clusterName">,
): boolean {
  const { born, removed, replaces, isWitness, nodeId, clusterName } = identity;
  return !born && !removed && replaces.length === 0 && isWitness !== true &&
    nodeId === expected.nodeId && ["", expected.clusterName].includes(clusterName);
}

/**
 * Runs the startup loop while holding the directory lock, then calls `act` with the outcome. The
 * port stays open until `act` finishes. Returns null if the process is stopped first.
 */
async function withStartupOutcome<Result>(
  options: AutopilotOptions,
  forming: Identity | null,
  act: (outcome: StartupOutcome) => Promise<Result>,
): Promise<Result | null> {
  const { runtime: { files }, dataPath: path, discovery, backups } = options;
  await files.makeDirectory(path);
  const names = await files.readDirectory(path);
  // Skip the directory check after an interrupted automatic restore, which will run again.
  const mayRedo = discovery === null ? backups?.restoreLatest : names.includes(BOOTSTRAP_FILE);
  if (!mayRedo || !await hasAutomaticRestoreMark(files, path)) await inspectDirectory(files, path);
  const lock = await takeLock(files, path);
  const loop = new StartupLoop(options, forming?.clusterId ?? null);
  try {
    const outcome = await loop.run().finally(() => lock.release());
    return outcome && await act(outcome);
  } finally {
    await loop.close();
  }
}

async function restore(
  options: AutopilotOptions,
  { backup, nodeId }: StartupOutcome & { readonly action: "restore"; readonly nodeId: NodeId },
): Promise<void> {
  const { destination, restoreFrom, archiveKeepMs } = options.backups!;
  const drill = restoreFrom !== undefined && { drillName: options.clusterName };
  const own = options.program.machineKind;
  const needed = (await readBackupContents({ ...options, destination }, backup))?.machineKind;
  // The node decides between the other kinds, because a custom one may extend the key-value store.
  if (isOtherKind(own, needed) && [own, needed].includes(MachineKind.sql)) {
    throw new InvalidRequestError(
      `Cannot restore "${backup.file}" into ${describeKind(own)}: it is a backup of ` +
        describeKind(needed),
      { fix: [otherKindFix(needed!, own)], reasonCode: "machine_kind_differs" },
    );
  }
  const isArchiveOff = archiveKeepMs === 0;
  await restoreBackup({ ...options, destination, isArchiveOff }, { backup, nodeId, ...drill });
}

async function initializeDataDirectory(
  options: AutopilotOptions,
  { nodeId, first }: { readonly nodeId: NodeId; readonly first: Partial<Identity> },
): Promise<void> {
  const { runtime, dataPath: path, clusterName, segmentBytes, discovery } = options;
  await abandonRestore(options);
  const isWitness = discovery?.joinsAs === "addWitness";
  const segments = segmentBytes === undefined ? {} : { segmentBytes };
  const made = { path, nodeId, clusterName, isWitness, first, ...segments };
  await (await openDataDirectory(runtime, made)).close();
}

/**
 * Marks an interrupted restore as an unfinished creation, so that the next open removes its files.
 */
async function abandonRestore({ runtime: { files }, dataPath }: AutopilotOptions): Promise<void> {
  if (!(await files.readDirectory(dataPath)).includes(RESTORING_MARK)) return;
  await createMarkerFile(files, dataPath, CREATING_MARK);
  await removeMarkerFile(files, dataPath, RESTORING_MARK);
}
