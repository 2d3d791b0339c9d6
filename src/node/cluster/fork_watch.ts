/**
 * The detection of a fork: another running cluster with the same name and a different id.
 *
 * A handshake or the backup destination only suggests an address. The status of the node at that
 * address decides. Each probe also introduces this cluster, so that both sides raise the alarm.
 *
 * @module
 */
import { splitAddress } from "../../address.ts";
import { HELLO_TIMEOUT_MS, MEMBERS_MAX, NAMED_NODE_PAUSE_MS } from "../../limits.ts";
import { pause } from "../../runtime/pause.ts";
import { askNode } from "../../transport/ask_node.ts";
import { helloOfClient } from "../../transport/dial.ts";
import type { Address, ClusterId } from "../../types.ts";
import type { Hello } from "../../wire/messages/hello.ts";
import { isOfWitness } from "../../wire/messages/node_status.ts";
import type { ClusterAtDestination } from "../raft_options.ts";
import type { ThisNode } from "../this_node.ts";
import { askStatus } from "./new_start.ts";

/** What the watch needs from its node. */
interface ForkWatchParts {
  readonly atDestination: () => readonly ClusterAtDestination[];
  readonly signal: AbortSignal;
}

/** The forks that one node sees. */
export class ForkWatch {
  readonly #node: ThisNode;
  readonly #parts: ForkWatchParts;
  /** The addresses for the next round of probes. */
  readonly #suspects = new Set<Address>();
  /** The evidence for each other cluster, as text. */
  #forks = new Map<ClusterId, string>();
  #isWatching = false;

  /** Starts no timer before `met` or `watch` is called. */
  constructor(node: ThisNode, parts: ForkWatchParts) {
    this.#node = node;
    this.#parts = parts;
  }

  /** The ids of the other running clusters with this name. */
  get clusterIds(): ClusterId[] {
    return [...this.#forks.keys()];
  }

  /** One status note for each fork. A note makes the cluster unhealthy, also for older clients. */
  get notes(): string[] {
    return [...this.#forks.keys()].map((id) => `ALARM: ${this.#describe(id)}`);
  }

  /** Takes the other side of a handshake, in either direction. */
  met(other: Pick<Hello, "clusterId" | "clusterName" | "address">): void {
    if (!this.#isRival(other) || splitAddress(other.address) === null) return;
    if (this.#suspects.size < MEMBERS_MAX) this.#suspects.add(other.address);
    void this.watch();
  }

  /** Probes until the node stops. */
  async watch(): Promise<void> {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { signal } = this.#parts;
    while (!signal.aborted) {
      await this.#look();
      if (!signal.aborted) await pause(NAMED_NODE_PAUSE_MS, { clock: this.#node.clock, signal });
    }
  }

  #isRival({ clusterId, clusterName }: Pick<Hello, "clusterId" | "clusterName">): boolean {
    const own = this.#node.identity;
    return clusterName !== "" && clusterName === own.clusterName && clusterId !== "" &&
      clusterId !== own.clusterId;
  }

  async #look(): Promise<void> {
    const { identity, logger, running } = this.#node;
    if (running === null || !identity.born || identity.isWitness === true) return;
    const recorded = this.#parts.atDestination();
    const addresses = new Set([...this.#suspects, ...recorded.flatMap((one) => one.addresses)]);
    addresses.delete(this.#node.address);
    this.#suspects.clear();
    const forks = new Map<ClusterId, string>();
    for (const { clusterId, isWriting } of recorded) {
      if (isWriting) forks.set(clusterId, "writes to the same backup destination");
    }
    await Promise.all([...addresses].map((address) => this.#probe(address, forks)));
    if (this.#parts.signal.aborted) return;
    const before = this.#forks;
    this.#forks = forks;
    for (const id of forks.keys()) {
      if (before.has(id)) continue;
      logger.error("The cluster has forked", { event: "fork", reason: this.#describe(id) });
    }
    for (const clusterId of before.keys()) {
      if (forks.has(clusterId)) continue;
      logger.info("The other cluster is no longer seen", { event: "fork_ended", clusterId });
    }
  }

  async #probe(address: Address, forks: Map<ClusterId, string>): Promise<void> {
    const { signal } = this.#parts;
    const node = this.#node;
    const status = await askStatus(node, { address, signal });
    if (status === null || !this.#isRival(status) || signal.aborted) return;
    if (status.configurationIndex === 0 || isOfWitness(status)) return;
    forks.set(status.clusterId, `runs at ${address} with commit index ${status.commitIndex}`);
    this.#suspects.add(address);
    // The other node refuses this handshake, and then probes the address in it.
    await askNode(node.runtime, {
      address,
      signal,
      hello: { ...helloOfClient(node.identity), address: node.address },
      ask: () => null,
      connectTimeoutMs: HELLO_TIMEOUT_MS,
      timeoutMs: HELLO_TIMEOUT_MS,
    }).catch(() => null);
  }

  #describe(otherId: ClusterId): string {
    const { identity: { clusterId, clusterName }, running } = this.#node;
    return `Cluster "${clusterName}" has forked: this side (${clusterId}) has commit index ` +
      `${running?.driver.commitIndex}, and ${otherId} ${this.#forks.get(otherId)}. ` +
      "Choose one side and stop every node of the other";
  }
}
