/**
 * The autopilot supervises the node on one data directory. Before each start of the node, it does
 * the work that would otherwise need an operator:
 *
 * - It gets a node id for a directory that has none (provision.ts).
 * - It quarantines the data of a member that was replaced, and rejoins the cluster as a spare.
 * - It moves a witness to a cluster that was restored from its own (restore_follower.ts).
 * - It repairs a damaged directory (self_repair.ts).
 *
 * The leader chooses the voters (node/cluster/replacement.ts).
 *
 * A node that an operator removed does not rejoin until its data directory is emptied. If the
 * cluster has no record of the cause, a node that was following a leader exits, and rejoins at its
 * next start.
 *
 * @module
 */
import { errorWithFix } from "../backup/schedule/backup_keeper.ts";
import { BackupSchedule } from "../backup/schedule/node_backups.ts";
import { claimRevision } from "../backup/restore/restore_backup.ts";
import { isDrillId } from "../../base/drill_id.ts";
import { DeniedError, InvalidRequestError, RefusedError } from "../../base/errors.ts";
import { JOINER_PROBE_MS } from "../../base/limits.ts";
import { RemovalRecordedError, RemovedError, removedError } from "../node/cluster/removed_error.ts";
import type { ClusterFormation } from "../node/options/node_options.ts";
import type { LogFields } from "../../base/logger.ts";
import { pause } from "../../base/runtime/pause.ts";
import {
  identityPath,
  readIdentity,
  writeIdentity,
} from "../../core/storage/directory/identity_file.ts";
import { checkPlaintextAllowed } from "../../core/storage/directory/tls_settings_file.ts";
import { resetToJoiner } from "../repair/quarantine.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { originOfRestore } from "../startup/choose_origin.ts";
import { notADrillFix } from "./autopilot_advice.ts";
import { provisionByDiscovery, provisionWithFixedId } from "./provision.ts";
import type {
  AutopilotOptions,
  BackupOptions,
  DiscoverySettings,
  NodeOverrides,
} from "./autopilot_options.ts";
import { DiscoveryLoop } from "./discovery_loop.ts";
import { RestoreFollower } from "./restore_follower.ts";
import { announceRestore } from "./restore_notice.ts";
import { selfRepair } from "./self_repair.ts";
import { WaitReporter } from "./wait_reporter.ts";

/**
 * Runs the node, and restarts it after each repair or replacement, until the node is stopped.
 * Rejects if an error needs an operator.
 */
export function runAutopilot(options: AutopilotOptions): Promise<void> {
  return new Autopilot(options).run();
}

class Autopilot {
  readonly #options: AutopilotOptions;
  /** Events that occurred while no node was running. The next node to start reports them. */
  readonly #pendingEvents: NonNullable<NodeOverrides["earlierEvents"]>[number][] = [];

  constructor(options: AutopilotOptions) {
    this.#options = options;
  }

  async run(): Promise<void> {
    const { runtime, dataPath, tls, discovery, canSelfRepair, signal } = this.#options;
    // The node checks this too, but a repair or a restore would run first.
    if (tls === undefined) await checkPlaintextAllowed(runtime.files, dataPath);
    while (!signal.aborted) {
      try {
        if (discovery === null) return await this.#runWithFixedId();
        if (await this.#provisionOrRun(discovery) === "stopped") return;
      } catch (error) {
        const repair = canSelfRepair && !signal.aborted
          ? await selfRepair(this.#options, error)
          : null;
        if (repair === null) throw error;
        this.#reportEvent("self_repair", "Repaired the data directory", { ...repair });
      }
    }
  }

  async #runWithFixedId(): Promise<void> {
    const { named, backups } = this.#options;
    if (named === undefined) return await this.#runNode({}, () => {});
    const formation = backups ? await provisionWithFixedId(this.#options, named) : named.formation;
    if (formation !== null) await this.#runNode({ nodeId: named.nodeId, formation }, () => {});
  }

  /** Initializes the directory, runs its node, or quarantines the data of a removed member. */
  async #provisionOrRun(discovery: DiscoverySettings): Promise<"stopped" | "again"> {
    const { runtime, dataPath } = this.#options;
    if (await runtime.files.size(identityPath(dataPath)) === null) {
      await provisionByDiscovery(this.#options);
      return "again";
    }
    const identity = await readIdentity(runtime, dataPath);
    // Never quarantine a directory that belongs to another cluster, or to a cluster that was
    // bootstrapped by mistake. Start the node instead, which rejects such a directory.
    const isOwn = identity.clusterName === this.#options.clusterName && !identity.earlierCluster;
    if (identity.isRemovedByOperator && isOwn) throw removedError({ identity, path: dataPath });
    const ending = identity.removed && isOwn || await this.#runWithDiscovery(identity, discovery);
    if (ending === false) return "stopped";
    if (ending !== true) return await this.#resetForRestoredCluster(ending.restoredId);
    const { nodeId, clusterId, deviatesSince } = await readIdentity(runtime, dataPath);
    if (deviatesSince > 0) {
      throw new DeniedError(
        `Node ${nodeId} is no longer a member, and its state has diverged from the other nodes ` +
          `since index ${deviatesSince}: it does not rejoin automatically, because its state may ` +
          "be the correct one",
        {
          fix: [
            `compare this node's data with the cluster's; if the cluster's is correct, move ` +
            `"${dataPath}" away, and start the node again`,
          ],
        },
      );
    }
    const aside = await resetToJoiner(runtime, dataPath, { clusterId, reason: "removed" });
    const reason = `node ${nodeId} is no longer a member`;
    this.#reportEvent("came_back", "Moved the old data aside, requesting a new node id", {
      reason,
      aside,
    });
    return "again";
  }

  /** The witness's files may hold the last acknowledged writes of the lost cluster. */
  async #resetForRestoredCluster(clusterId: ClusterId): Promise<"again"> {
    const { runtime, dataPath } = this.#options;
    const aside = await resetToJoiner(runtime, dataPath, { clusterId, reason: "removed" });
    this.#reportEvent("came_back", "Moved the old data aside, joining the restored cluster", {
      reason: `cluster ${clusterId} was restored from this witness's cluster`,
      aside,
    });
    return "again";
  }

  /**
   * Runs the node until it stops. Returns true if the cluster has replaced the node, and the id of
   * the restored cluster if a witness must join that.
   */
  async #runWithDiscovery(
    identity: Identity,
    discovery: DiscoverySettings,
  ): Promise<boolean | { readonly restoredId: ClusterId }> {
    const { voters, replaceAfterMs } = discovery;
    const { nodeId, members } = identity;
    const stored = members.find(({ id }) => id === nodeId)?.address || null;
    const address = await this.#awaitAddress(discovery, stored);
    if (address === null) return false;
    const loop = new DiscoveryLoop(this.#options, { discovery, identity, address });
    const follower = identity.isWitness &&
      new RestoreFollower(this.#options, { discovery, identity });
    try {
      await this.#runNode({
        nodeId,
        advertise: address,
        formation: this.#formationOf(identity),
        ...(stored !== null && stored !== address && { knownAs: stored }),
        found: { voters, replaceAfterMs, members: () => loop.respondingMembers },
      }, (node) => {
        void loop.watch(node).catch(() => {});
        void follower?.watch(node).catch(() => {});
      });
      if (follower?.clusterToJoin) return follower.clusterToJoin;
      if (!loop.isRemoved) return false;
      throw removedError({ identity, path: this.#options.dataPath });
    } catch (error) {
      if (!(error instanceof RemovedError)) throw error;
      await this.#checkRejoin(error, loop);
      return !this.#options.signal.aborted;
    } finally {
      loop.close();
      follower?.close();
    }
  }

  /** Throws if the removed node must stay out of the cluster. */
  async #checkRejoin(error: RemovedError, loop: DiscoveryLoop): Promise<void> {
    const { runtime, dataPath: path, signal } = this.#options;
    if (signal.aborted) return;
    const { hadLeaderContact } = loop;
    const known = error instanceof RemovalRecordedError ? error.removalCause : undefined;
    const removal = known ?? await loop.fetchRemovalCause();
    if (removal === "automatic" || (removal === undefined && !hadLeaderContact)) return;
    if (removal === known) throw error;
    const stored = await readIdentity(runtime, path);
    const identity: Identity = { ...stored, removed: true, isRemovedByOperator: true };
    await writeIdentity(runtime, path, identity);
    throw removedError({ identity, path });
  }

  /** Returns null if the autopilot stops first. */
  async #awaitAddress(
    { resolver }: DiscoverySettings,
    stored: Address | null,
  ): Promise<Address | null> {
    const { runtime: { clock }, signal } = this.#options;
    let waiting: WaitReporter | null = null;
    for (; !signal.aborted; await pause(JOINER_PROBE_MS, { clock, signal })) {
      const address = await resolver.ownAddress(stored);
      if (address !== null) return address;
      waiting ??= new WaitReporter(
        this.#options,
        "Waiting for discovery to return this node's address",
      );
      waiting.report(`${resolver.source} does not resolve to this machine yet`);
    }
    return null;
  }

  #formationOf(identity: Identity): ClusterFormation {
    const { born, replaces, joinIndex, isAgreed, isWitness, members } = identity;
    if (born || replaces.length > 0) return { kind: "existing" };
    // The cluster has already added this node.
    const endpoints = members.map(({ address }) => address);
    if (joinIndex > 0) return { kind: "join", endpoints, learner: !isWitness };
    if (isAgreed) {
      return { kind: "peers", peers: members.map(({ id, address }) => ({ id, address })) };
    }
    throw new InvalidRequestError(
      `Cannot find a cluster for "${this.#options.dataPath}": the directory was initialized ` +
        `as node ${identity.nodeId}, but that node never became a member`,
      {
        fix: [
          "start the node with its original settings, or empty the directory: it holds no data",
        ],
      },
    );
  }

  async #runNode(
    overrides: NodeOverrides,
    started: Parameters<AutopilotOptions["runNode"]>[1],
  ): Promise<void> {
    const { runtime, dataPath, backups } = this.#options;
    // The node reports a missing or damaged identity file when it starts.
    const identity = backups && await readIdentity(runtime, dataPath).catch(() => null);
    const beforeListen = identity?.renumberTo && await announceRestore(this.#options, identity);
    try {
      if (identity) await this.#prepareBackups(identity, backups);
      await this.#runWithSchedule({ ...overrides, ...(beforeListen && { beforeListen }) }, started);
    } finally {
      if (beforeListen) await beforeListen();
    }
  }

  async #runWithSchedule(
    overrides: NodeOverrides,
    started: Parameters<AutopilotOptions["runNode"]>[1],
  ): Promise<void> {
    const { runtime, backups, onWaiting, runNode, signal } = this.#options;
    if (signal.aborted) return;
    const schedule = backups && backups.restoreFrom === undefined &&
      new BackupSchedule({
        ...backups,
        runtime,
        refusesRestore: (latest) => typeof originOfRestore(latest, backups) !== "string",
      });
    onWaiting?.(null);
    try {
      await runNode({
        ...overrides,
        earlierEvents: this.#pendingEvents.splice(0),
        ...(schedule && { backups: (node) => schedule.start(node) }),
      }, started);
    } finally {
      if (schedule) await schedule.awaitCleanup();
    }
  }

  async #prepareBackups(identity: Identity, backups: BackupOptions): Promise<void> {
    const { dataPath, namesOptions } = this.#options;
    const isDrill = isDrillId(identity.clusterId);
    // Otherwise the setting would silently stop the backups of a real cluster.
    if (backups.restoreFrom !== undefined && identity.born && !isDrill) {
      throw new RefusedError(
        `Cannot start a drill in "${dataPath}"`,
        [`it has the data of cluster ${identity.clusterId}, which is not a drill`],
        { fix: [notADrillFix(namesOptions === true)] },
      );
    }
    if (identity.renumberTo === 0) return;
    if (!isDrill) await this.#claimRevision(identity, backups);
    if (backups.restoreLatest) this.#reportRestore(identity, backups);
  }

  /** Records the first revision of a restored or recovered cluster at the backup destination. */
  async #claimRevision(identity: Identity, { destination }: BackupOptions): Promise<void> {
    const { logger, signal } = this.#options;
    const { renumberTo: revision, clusterName } = identity;
    // A read-only destination must not prevent the cluster from starting.
    await claimRevision(destination.open(signal), { clusterName, revision }).catch((error) =>
      logger.warn(
        "Cannot record this cluster's first revision at the backup destination: another restore " +
          "may reuse the same revisions until this cluster has written a backup there",
        { event: "first_revision_not_recorded", revision, reason: errorWithFix(error) },
      )
    );
  }

  #reportRestore(identity: Identity, { destination, restoreFrom }: BackupOptions): void {
    const { logger } = this.#options;
    const { renumberTo: revision, clusterId, formerClusterIds } = identity;
    const message = "Cluster restored";
    const reason = restoreFrom !== undefined
      ? `this cluster is a drill with the data of cluster "${restoreFrom}"`
      : identity.automaticOriginId === undefined
      ? "an operator restored or recovered this data directory"
      : "this node had no data, and no member of the cluster responded";
    const fields = { clusterId, revision, formerClusterIds, place: destination.name, reason };
    logger.info(message, { event: "restored", ...fields });
    this.#pendingEvents.push({ name: "restored", message, fields });
  }

  #reportEvent(name: string, message: string, fields: LogFields): void {
    this.#options.logger.warn(message, { event: name, ...fields });
    this.#pendingEvents.push({ name, message, fields });
  }
}
