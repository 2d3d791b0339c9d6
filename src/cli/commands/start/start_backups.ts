/**
 * The backups of `raft start --backup`: what a new cluster begins with, and the keeper beside each
 * node. Loaded only where that flag is given.
 *
 * @module
 */
import { Envoy } from "../../../autopilot/envoy.ts";
import { reasonOf } from "../../../backup/backup_keeper.ts";
import { BackupOrigin } from "../../../backup/backup_origin.ts";
import type { BackupPlace } from "../../../backup/backup_place.ts";
import { BackupSchedule } from "../../../backup/node_backups.ts";
import { CLUSTER_DEFAULT } from "../../../config/start_settings.ts";
import { AbortedError, DeniedError, RefusedError } from "../../../errors.ts";
import { deriveClusterId } from "../../../node/cluster/cluster_id.ts";
import type { BackedUpNode, NodeBackups, NodeOptions } from "../../../node/raft_options.ts";
import type { Logger } from "../../../observability/logger.ts";
import { pause } from "../../../runtime/pause.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { identityPath, readIdentity } from "../../../storage/directory/identity_file.ts";
import type { ClusterId } from "../../../types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import type { CommandContext } from "../../command.ts";
import { tlsFilesOf } from "../../tls_flags.ts";
import { openPlace } from "../backup/named_place.ts";
import { dataPathOf, type Formation, type NodePlan, type StartValues } from "./node_plan.ts";

/** The pause between two looks of a founder at the other nodes of its list, in milliseconds. */
const LOOK_PAUSE_MS = 1_000;

interface Parts {
  readonly values: StartValues;
  readonly runtime: Runtime;
  readonly logger: Logger;
}

export class StartBackups {
  readonly #parts: Parts;
  readonly #place: BackupPlace;
  readonly #tls: NodeOptions["tls"];
  readonly #schedule: BackupSchedule;

  private constructor(parts: Parts, place: BackupPlace, tls: NodeOptions["tls"]) {
    this.#parts = parts;
    this.#place = place;
    this.#tls = tls;
    const { runtime, values } = parts;
    this.#schedule = new BackupSchedule({
      runtime,
      place,
      everyMs: values.backupEveryMs,
      keep: values.backupKeep ?? null,
      startsNewHistory: values.new && values.restore === undefined,
    });
  }

  /** Asks nothing of the place: a node that has a cluster starts without it. */
  static async open(context: CommandContext, parts: Parts): Promise<StartBackups> {
    const { values } = parts;
    const place = await openPlace(context, { named: values.backup!, values });
    return new StartBackups(parts, place, tlsFilesOf(context.globals));
  }

  /** What a new cluster of this name begins with. */
  origin(clusterName: string, signal: AbortSignal): BackupOrigin {
    const { values, runtime, logger } = this.#parts;
    return new BackupOrigin({
      ...{ runtime, logger, clusterName, signal, place: this.#place },
      ...{ dataPath: dataPathOf(values), segmentBytes: values.segmentBytes },
      ...{ wantsLatest: values.restore !== undefined, mayBeNew: values.new },
    });
  }

  /**
   * How a node that is told its id comes to a cluster, where it has none yet: as its flags say, by
   * joining, or as the one that has just restored it.
   */
  async formation(plan: NodePlan, signal: AbortSignal): Promise<Formation> {
    const { values, logger } = this.#parts;
    const { formation, nodeId, clusterName } = plan;
    if (formation.kind !== "bootstrap" && formation.kind !== "peers") return formation;
    const peers = formation.kind === "peers" ? formation.peers : [];
    const others = peers.filter(({ id }) => id !== nodeId);
    const endpoints = others.map(({ address }) => address);
    const listedId = deriveClusterId(clusterName, peers);
    const origin = this.origin(clusterName, signal);
    const begun = await this.#identity();
    if (values.restore === undefined) {
      // Who founds alone draws an id that no cluster had.
      if (begun !== null || (values.new && others.length === 0)) return formation;
      const checked = values.new ? origin.checkUnused(listedId) : origin.restores();
      // A cluster that runs is no new one: it says itself what it makes of this node.
      await checked.catch(async (error) => {
        if ((await this.#look(endpoints, signal)).clusterId === null) throw error;
      });
      return formation;
    }
    const join = { kind: "join", endpoints, learner: false } as const;
    if (begun?.clusterId === listedId) {
      if (values.new) return formation;
      throw new RefusedError(
        `Cannot restore into "${plan.dataPath}": it has begun to found an empty cluster`,
        ["it was started with these --peers before, and has no data yet"],
        { fix: ["to restore, empty the directory", "to go on with the empty cluster, add --new"] },
      );
    }
    const isFounder = others.every(({ id }) => id > nodeId);
    for (let told = "";; await pause(LOOK_PAUSE_MS, { clock: this.#parts.runtime.clock, signal })) {
      const { clusterId, silent } = await this.#look(endpoints, signal);
      if (signal.aborted) throw new AbortedError(signal, "no");
      if (clusterId === listedId && values.new) return formation;
      if (clusterId !== null) {
        logger.info("Its cluster answers: this node joins it, and restores nothing", { clusterId });
        return join;
      }
      if (told === "" && !await origin.restores()) return formation;
      // One that is silent may have newer data than the backup, and would be told to give them up.
      if (!isFounder || begun !== null || silent.length === 0) break;
      if (told !== silent.join()) {
        logger.warn("Restores once every listed node answers", { silent });
      }
      told = silent.join();
    }
    // One that has asked to join knows of a cluster, however silent that is now.
    if (!isFounder || (begun !== null && others.length > 0)) {
      logger.info("The node with the lowest id restores the latest backup, and this one joins it");
      return join;
    }
    await origin.restore(nodeId);
    return { kind: "existing" };
  }

  /**
   * Before the first start of a cluster that was restored or recovered: tells the place at which
   * revision it begins.
   *
   * @returns What the node is to tell of.
   */
  async claimRevisions(signal: AbortSignal): Promise<NonNullable<NodeOptions["earlierEvents"]>> {
    const identity = await this.#identity().catch(() => null);
    if (identity === null || identity.renumberTo === 0) return [];
    const { logger, values } = this.#parts;
    const { renumberTo: revision, clusterName, clusterId, formerClusterIds } = identity;
    // A place that only lets itself be read must not keep a cluster from coming back.
    await this.origin(clusterName, signal).claim(revision).catch((error) =>
      logger.warn(
        "Cannot note the revisions of this cluster at the place of the backups: until it has a " +
          "backup there, the next restored one may give out the same",
        { revision, reason: reasonOf(error) },
      )
    );
    if (values.restore === undefined) return [];
    const message = "The cluster is restored";
    const reason = "its founder had no data, and no node of its name answered";
    const fields = { clusterId, revision, formerClusterIds, place: this.#place.name, reason };
    logger.info(message, fields);
    return [{ name: "restored", message, fields }];
  }

  /** Keeps the schedule beside a node, until that stops. */
  keep(node: BackedUpNode): NodeBackups {
    return this.#schedule.keep(node);
  }

  /** Resolves when unfinished writes are cleaned up, or after a short timeout. */
  cleared(): Promise<void> {
    return this.#schedule.cleared();
  }

  async #identity(): Promise<Identity | null> {
    const { runtime, values } = this.#parts;
    const path = dataPathOf(values);
    const isThere = await runtime.files.size(identityPath(path)) !== null;
    return isThere ? await readIdentity(runtime, path) : null;
  }

  /** The cluster of this name that answers at one of the addresses, or else where nobody does. */
  async #look(
    addresses: readonly string[],
    signal: AbortSignal,
  ): Promise<{ readonly clusterId: ClusterId | null; readonly silent: readonly string[] }> {
    const { runtime, values: { id, tlsOptional, cluster = CLUSTER_DEFAULT } } = this.#parts;
    const options = { runtime, signal, tlsOptional, tls: this.#tls, clusterName: cluster };
    const envoy = new Envoy(options, { nodeId: id!, clusterId: "" });
    const sightings = await envoy.open().then(() => envoy.look(addresses)).finally(() =>
      envoy.close()
    );
    const member = sightings.find(({ reply }) => reply?.clusterName === cluster && reply.clusterId);
    if (member?.reply) return { clusterId: member.reply.clusterId, silent: [] };
    for (const one of sightings) {
      const isUntrusted = one.reply === null
        ? one.isUntrusted
        : one.reply.refusal === "wrongCertificate" && one.reply.clusterId === "";
      if (!isUntrusted) continue;
      const { reason } = one.reply === null ? one : one.reply;
      throw new DeniedError(`Cannot tell whether a cluster runs at ${one.address}: ${reason}`);
    }
    const silent = sightings.filter(({ reply }) => reply === null).map(({ address }) => address);
    return { clusterId: null, silent };
  }
}
