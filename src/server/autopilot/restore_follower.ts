/**
 * Decides when a witness with discovery leaves its lost cluster for a restored one. The witness
 * moves only if both conditions hold:
 *
 * - A cluster at the discovered addresses has the same name, and reports that it was restored or
 *   recovered from the witness's cluster. A restore drill never counts.
 * - No server of the witness's cluster has responded for `--restore-after`. A server that is only
 *   restarting may need the witness's vote and its stored writes.
 *
 * @module
 */
import { isDrillId } from "../../base/drill_id.ts";
import { DISCOVERY_MS, RESTORE_AFTER_MS_DEFAULT } from "../../base/limits.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import type { StatusResponse } from "../../wire/messages/client_messages.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import { AdminClient } from "./admin_client.ts";
import { witnessDelayText } from "./autopilot_advice.ts";
import type { AutopilotOptions, DiscoverySettings, PilotedNode } from "./autopilot_options.ts";

/** A longer round means that the process was paused, and could not have noticed a response. */
const ROUND_MS_MAX = 5 * DISCOVERY_MS;

export class RestoreFollower {
  /** The restored cluster that the witness must join, or null. */
  clusterToJoin: { readonly restoredId: ClusterId } | null = null;
  readonly #options: AutopilotOptions;
  readonly #discovery: DiscoverySettings;
  readonly #identity: Identity;
  readonly #admin: AdminClient;
  /** For how long no server has responded. */
  #unreachableMs = 0;
  #wasUnreachable = false;
  #lastLoggedReason = "";

  constructor(
    options: AutopilotOptions,
    { discovery, identity }: { readonly discovery: DiscoverySettings; readonly identity: Identity },
  ) {
    this.#options = options;
    this.#discovery = discovery;
    this.#identity = identity;
    this.#admin = new AdminClient(options, { nodeId: identity.nodeId, clusterId: "" });
  }

  close(): void {
    this.#admin.close();
  }

  /** Runs until the follower is closed, or until it has set `clusterToJoin` and stopped the node. */
  async watch(node: PilotedNode): Promise<void> {
    const { signal } = this.#admin;
    const { clock } = this.#options.runtime;
    for (let lastMs = clock.nowMs(); this.clusterToJoin === null;) {
      await pause(DISCOVERY_MS, { clock, signal });
      const others = signal.aborted ? null : await this.#probeOtherClusters(node);
      if (signal.aborted) return;
      const roundMs = Math.min(clock.nowMs() - lastMs, ROUND_MS_MAX);
      lastMs = clock.nowMs();
      const contactAgeMs = node.status().leaderContactAgeMs;
      // Start counting only with the first round in which no server responded.
      const isCounting = others !== null && this.#wasUnreachable;
      this.#unreachableMs = isCounting ? Math.min(this.#unreachableMs + roundMs, contactAgeMs) : 0;
      this.#wasUnreachable = others !== null;
      const restoredId = this.#chooseClusterToJoin(others ?? []);
      if (restoredId !== null) this.clusterToJoin = { restoredId };
    }
    await node.stop({ handOver: false });
  }

  /** Returns the status of other clusters' nodes, or null if a server of this cluster responds. */
  async #probeOtherClusters(node: PilotedNode): Promise<StatusResponse[] | null> {
    const { nodeId, clusterId } = this.#identity;
    if (reachesAnyPeer(node)) return null;
    const found = await this.#discovery.resolver.addresses().catch((): Address[] => []);
    const members = node.status().members.map(({ address }) => address);
    const outcomes = (await this.#admin.probe([...found, ...members].filter(Boolean)))
      .filter((outcome) => outcome.reply !== null);
    const responds = outcomes.some(({ reply }) =>
      reply.clusterId === clusterId && reply.nodeId !== nodeId
    );
    if (responds || reachesAnyPeer(node)) return null;
    // The admin client requests a status only from nodes with this node's cluster name.
    return outcomes.filter(({ address, reply }) =>
      found.includes(address) && reply.clusterId !== clusterId && !isDrillId(reply.clusterId)
    ).flatMap(({ status }) => status ?? []);
  }

  #chooseClusterToJoin(others: readonly StatusResponse[]): ClusterId | null {
    const [first] = others;
    const reason = first === undefined ? "" : this.#reasonToStay(others);
    if (reason === null) return first!.clusterId;
    if (reason !== "" && reason !== this.#lastLoggedReason) {
      this.#options.logger.warn(
        "The servers of this witness are unreachable, and it will not join the other cluster " +
          "that it found",
        {
          event: "witness_stays",
          clusterId: first!.clusterId,
          reason,
        },
      );
    }
    this.#lastLoggedReason = reason;
    return null;
  }

  #reasonToStay(others: readonly StatusResponse[]): string | null {
    const { restoreAfterMs = RESTORE_AFTER_MS_DEFAULT } = this.#discovery;
    if (new Set(others.map(({ clusterId }) => clusterId)).size > 1) {
      return "discovery returns several other clusters with this name: retire all but one";
    }
    const ownId = this.#identity.clusterId;
    if (!others.some(({ formerClusterIds }) => formerClusterIds?.includes(ownId))) {
      return "that cluster is not known to be a restore of the witness's cluster; to join it " +
        "anyway, stop the witness, move its data directory away, and start it again";
    }
    const leader = others.find(({ role }) => role === "leader") ?? others[0]!;
    if (leader.members.some(({ id, reachable }) => id === leader.witness?.id && reachable)) {
      return "the restored cluster already has a witness, so this one is no longer needed";
    }
    if (this.#unreachableMs >= restoreAfterMs) return null;
    return witnessDelayText(restoreAfterMs, this.#options);
  }
}

function reachesAnyPeer(node: PilotedNode): boolean {
  const { nodeId, members } = node.status();
  return members.some(({ id, reachable }) => id !== nodeId && reachable);
}
