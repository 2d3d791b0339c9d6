/**
 * Checks the peer and join addresses in the start options of a node that already belongs to a
 * cluster. These addresses affect neither the membership nor startup. But if one of them belongs to
 * another cluster, the operator probably expects one cluster and has two. The log and the status
 * report this.
 *
 * For members, this module only observes the transport's handshakes. It probes every other address
 * until a node of this cluster responds there. A probe is a client handshake without a cluster id,
 * and has no effect on the other cluster.
 *
 * The node stops instead of warning if it is the only member of a cluster that has never stored a
 * key, unless that cluster was restored or recovered. Nothing is recorded on disk, so the node
 * starts again after its options are corrected.
 *
 * @module
 */
import { cliText, libraryText, type Words } from "../../../base/advice.ts";
import { suggestNodeId } from "../../../base/advice/join_advice.ts";
import {
  FORMER_CLUSTER_FIX,
  type JoinAdvice,
  OWN_CLUSTER_FIX,
  strayMemberFix,
  switchClusterFix,
  twoClusters,
  untrustedPeerMessage,
} from "../advice/membership_advice.ts";
import { DeniedError } from "../../../base/errors.ts";
import { SEED_CACHE_MS, SEED_PROBE_MS } from "../../../base/limits.ts";
import { NetworkError } from "../../../base/runtime/runtime.ts";
import type { Address, ClusterId, NodeId } from "../../../base/types.ts";
import type { HelloReply } from "../../../wire/messages/hello.ts";
import type { Note } from "../../../base/note_codes.ts";
import { prefixedNote } from "../../../wire/messages/status_notes.ts";
import type { NodeOptions } from "../options/node_options.ts";
import type { Members } from "./members.ts";
import { conflictingMemberOf, emptyStartSettings } from "./new_start.ts";
import type { Dependencies } from "../dependencies.ts";
import { anyCluster, probeNode, tryStatus } from "./probe_node.ts";
import type { PeerAddresses } from "./peer_addresses.ts";

/** A response from another cluster at a configured address. */
interface ProbeResult {
  readonly address: Address;
  readonly clusterId: ClusterId;
  readonly clusterName: string;
  readonly atMs: number;
  /** How to join the other cluster. Null if the address belongs to a member of this cluster. */
  readonly advice: JoinAdvice | null;
}

export function configuredPeers(
  { formation, commandLine }: NodeOptions,
): NonNullable<NodeOptions["otherAddresses"]> {
  if (commandLine !== undefined) return commandLine.named;
  if (formation.kind === "peers") return formation.peers;
  return formation.kind === "join" ? formation.endpoints.map((address) => ({ address })) : [];
}

type Deps =
  & Dependencies<"runtime" | "clock" | "logger" | "options" | "directory">
  & Dependencies<"port" | "timers" | "signal" | "afterApplied" | "driver" | "ownAddress" | "fail">
  & {
    readonly members: Members;
    readonly peerAddresses: PeerAddresses;
    /** Returns true if the applied state has never contained a key. */
    readonly hasNeverHadData: () => boolean;
  };

export class ConfiguredPeers {
  readonly #deps: Deps;
  /** Empty on an uninitialized node, which uses these addresses to bootstrap or join. */
  readonly #addresses: readonly Address[];
  /**
   * This node's own address in the peer list. Another cluster there never stops the node, because
   * the node may have moved.
   */
  readonly #ownListedAddress: Address | null;
  readonly #probeResults = new Map<Address, ProbeResult>();
  /**
   * The addresses with a TLS error. Such an error suggests another cluster, because two clusters
   * rarely share a certificate authority.
   */
  readonly #tlsFailures = new Map<Address, { readonly reason: string; readonly atMs: number }>();
  /** True if the cluster had no other member when this node started. */
  #wasAloneAtStart = true;

  constructor(deps: Deps) {
    this.#deps = deps;
    const { born, replaces } = deps.directory.identity;
    const named = born || replaces.length > 0 ? configuredPeers(deps.options) : [];
    this.#addresses = [...new Set(named.map(({ address }) => address))];
    this.#ownListedAddress = named.find(({ id }) => id === deps.options.nodeId)?.address ?? null;
  }

  /** Call this after the node listens and knows its address. */
  start(): void {
    const { directory: { identity }, ownAddress } = this.#deps;
    const known = [...identity.members, ...this.#deps.members.all];
    this.#wasAloneAtStart = known.every(({ id }) => id === identity.nodeId);
    const dialed = known.filter(({ id }) => id !== identity.nodeId).map(({ address }) => address);
    for (const address of this.#addresses) {
      if (address !== ownAddress() && !dialed.includes(address)) void this.#probe(address);
    }
  }

  memberReplied(peer: NodeId, reply: HelloReply): void {
    const address = this.#deps.members.addressOf(peer);
    if (!this.#addresses.includes(address) || !this.#deps.peerAddresses.isAtKnownAddress(peer)) {
      return;
    }
    this.#recordProbeResult(address, { reply, advice: null });
  }

  get notes(): Note[] {
    const sinceMs = this.#deps.clock.nowMs() - SEED_CACHE_MS;
    const untrusted = [...this.#tlsFailures.values()].filter(({ atMs }) => atMs > sinceMs);
    return [
      ...this.#otherClusters.flatMap((results) => [
        prefixedNote("other_cluster", this.#format(this.#conflictMessage(results))),
        ...this.#fixSteps(results, true).map((step) =>
          prefixedNote("other_cluster_fix", this.#format(step))
        ),
      ]),
      ...untrusted.map(({ reason }) => prefixedNote("other_cluster_suspected", reason)),
    ];
  }

  /** The probe results that have not expired, grouped by cluster. */
  get #otherClusters(): ProbeResult[][] {
    const sinceMs = this.#deps.clock.nowMs() - SEED_CACHE_MS;
    const fresh = [...this.#probeResults.values()].filter(({ atMs }) => atMs > sinceMs);
    const ids = new Set(fresh.map(({ clusterId }) => clusterId));
    return [...ids].map((id) => fresh.filter(({ clusterId }) => clusterId === id));
  }

  async #probe(address: Address): Promise<void> {
    const { directory: { identity }, timers } = this.#deps;
    const reply = await this.#handshake(address);
    const advice = reply !== null && this.#isOtherCluster(reply)
      ? await this.#joinAdvice(address, reply)
      : null;
    if (this.#deps.signal.aborted) return;
    if (reply !== null) this.#recordProbeResult(address, { reply, advice });
    if (reply?.clusterId === identity.clusterId) return;
    timers.setTimer(() => void this.#probe(address), SEED_PROBE_MS);
  }

  /** Returns the hello reply, even if it is a rejection, or null if the connection fails. */
  async #handshake(address: Address): Promise<HelloReply | null> {
    const { clock, directory: { identity }, logger, runtime, signal } = this.#deps;
    try {
      const { reply } = await probeNode(runtime, anyCluster(identity, { address, signal }));
      this.#tlsFailures.delete(address);
      return reply;
    } catch (error) {
      if (!(error instanceof NetworkError) || !error.code.startsWith("ETLS")) return null;
      const reason = this.#format(
        untrustedPeerMessage(identity, error.message),
      );
      if (!this.#tlsFailures.has(address)) {
        logger.warn("There may be two clusters: cannot check the cluster of a configured peer", {
          event: "peer_cluster_unknown",
          reason,
        });
      }
      this.#tlsFailures.set(address, { reason, atMs: clock.nowMs() });
      return null;
    }
  }

  #isOtherCluster({ clusterId }: HelloReply): boolean {
    return clusterId !== "" && clusterId !== this.#deps.directory.identity.clusterId;
  }

  async #joinAdvice(address: Address, { clusterName, refusal }: HelloReply): Promise<JoinAdvice> {
    const deps = this.#deps;
    const { nodeId } = deps.directory.identity;
    const probe = anyCluster(deps.directory.identity, { address, signal: deps.signal });
    const status = refusal === "none" ? await tryStatus(deps.runtime, probe) : null;
    const members = status?.members ?? [];
    const ids = members.map(({ id }) => id);
    const here = members.find((member) => member.address === deps.ownAddress());
    if (status?.configurationIndex === 0 && here !== undefined) {
      const list = members.map(({ id, address }) => `${id}=${address}`).join(",");
      const start = await emptyStartSettings(deps, { id: here.id, clusterName });
      return { start, joinFlag: ["peers", list], holder: null };
    }
    // The status shows a reserved member slot as a learner that has acknowledged no entry.
    const isReserved = here !== undefined && !here.voter && here.matchIndex === 0;
    const free = ids.includes(nodeId) ? suggestNodeId(ids) : nodeId;
    const id = status === null ? "NEW" : isReserved ? here.id : free;
    const holder = here === undefined || isReserved ? null : await conflictingMemberOf(deps, here);
    const start = await emptyStartSettings(deps, { id, clusterName });
    return { start, joinFlag: ["join", address], holder };
  }

  #recordProbeResult(
    address: Address,
    { reply, advice }: { readonly reply: HelloReply; readonly advice: JoinAdvice | null },
  ): void {
    if (!this.#isOtherCluster(reply)) return void this.#probeResults.delete(address);
    const { clusterId, clusterName } = reply;
    const isNew = !this.#otherClusters.flat().some((one) =>
      one.clusterId === clusterId &&
      (one.address === address || one.address !== this.#ownListedAddress)
    );
    const atMs = this.#deps.clock.nowMs();
    this.#probeResults.set(address, { address, clusterId, clusterName, atMs, advice });
    if (isNew) this.#reportOtherClusters();
  }

  readonly #reportOtherClusters = (): void => {
    const { afterApplied, directory: { identity }, logger, fail } = this.#deps;
    const driver = this.#deps.driver();
    if (this.#deps.signal.aborted) return;
    const isEmpty = this.#wasAloneAtStart && this.#deps.members.all.length === 1 &&
      identity.formerClusterIds.length === 0 && this.#deps.hasNeverHadData();
    // Wait until the whole log is applied, because an unapplied entry may write the first key.
    if (isEmpty && driver!.appliedIndex < driver!.consensus.status().lastIndex) {
      return void afterApplied.add(this.#reportOtherClusters);
    }
    afterApplied.delete(this.#reportOtherClusters);
    for (const results of this.#otherClusters) {
      const message = this.#format(this.#conflictMessage(results));
      const ends = isEmpty && results.some(({ address }) => address !== this.#ownListedAddress);
      const fix = this.#fixSteps(results, !ends);
      if (ends) return fail(new DeniedError(message, { fix }));
      logger.warn(
        "Found two clusters: a configured peer is in another cluster, and this node " +
          "stays in its own",
        {
          event: "two_clusters",
          reason: message,
          fix: fix.map((step) => this.#format(step)).join("; "),
        },
      );
    }
  };

  #conflictMessage(results: readonly ProbeResult[]): Words {
    const { identity, path } = this.#deps.directory;
    const addresses = results.map(({ address }) => address);
    return twoClusters({ ...identity, path }, { ...results[0]!, addresses });
  }

  /** Returns the steps that fix the problem, with the harmless option first. */
  #fixSteps(results: readonly ProbeResult[], keepsRunning: boolean): Words[] {
    const { clusterId, formerClusterIds } = this.#deps.directory.identity;
    const { clusterId: otherId, advice } = results.find(({ advice }) => advice !== null) ??
      results[0]!;
    if (formerClusterIds.includes(otherId)) return [OWN_CLUSTER_FIX, FORMER_CLUSTER_FIX];
    const members = this.#deps.members.all;
    const strays = members
      .filter((member) => results.some(({ address }) => address === member.address))
      .map(({ id, address }) => strayMemberFix(id, address));
    if (advice === null) return strays;
    const served = keepsRunning ? { clusterId, isAlone: members.length === 1 } : null;
    return [...strays, OWN_CLUSTER_FIX, ...switchClusterFix(advice, served)];
  }

  /** Chooses the wording for the CLI or for the library. */
  #format(text: Words): string {
    return this.#deps.options.commandLine === undefined ? libraryText(text) : cliText(text);
  }
}
