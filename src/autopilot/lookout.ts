/**
 * The lookout beside a node that has found its cluster by a name. It looks that name up again and
 * again, and greets whoever is there and no member that the node reaches. So
 *
 * - the node finds members that have moved, even if all have;
 * - a newcomer hears of the cluster, even if the name does not lead it there yet;
 * - a node that was replaced learns that, even if it knows none of the members any more.
 *
 * @module
 */
import { NO_QUORUM_FIX } from "../advice.ts";
import type { RaftStatus } from "../driver/requests/requests.ts";
import { LOOK_AROUND_MS } from "../limits.ts";
import { pause } from "../runtime/pause.ts";
import type { Address, Index, NodeId } from "../types.ts";
import type { Identity } from "../wire/messages/storage_codec.ts";
import type { AutopilotOptions, PilotedNode } from "./autopilot_options.ts";
import type { Discovery } from "./discovery.ts";
import { Envoy } from "./envoy.ts";

/** After so many looks without a leader, a person should look. */
const LOOKS_IN_PEACE = 8;

/** How many looks a node must have been led to count as one that its cluster hears. */
const LOOKS_TO_SETTLE = 2;

export class Lookout {
  /** Where members were met that the node has no connection to. */
  readonly members = new Map<NodeId, Address>();
  /** Whether a committed configuration is known that the node has left. */
  isRemoved = false;
  readonly #options: AutopilotOptions;
  readonly #discovery: Discovery;
  readonly #identity: Identity;
  readonly #envoy: Envoy;
  /** The newest configuration that is known to have this node. */
  #memberIndex: Index;
  /** For how many looks in a row the node was a member with a leader; negative for without one. */
  #ledLooks = 0;
  #lookedMs = 0;

  /** Looks at nothing before {@linkcode Lookout.watch}. */
  constructor(
    options: AutopilotOptions,
    { discovery, identity, address }: {
      readonly discovery: Discovery;
      readonly identity: Identity;
      readonly address: Address;
    },
  ) {
    this.#options = options;
    this.#discovery = discovery;
    this.#identity = identity;
    this.#memberIndex = identity.joinIndex;
    this.#envoy = new Envoy(options, identity);
    this.#envoy.address = address;
  }

  /** Whether the node has followed a leader until just now: then it was not replaced as silent. */
  get wasHeard(): boolean {
    const ageMs = this.#options.runtime.clock.nowMs() - this.#lookedMs;
    return this.#ledLooks >= LOOKS_TO_SETTLE && ageMs < 2 * LOOK_AROUND_MS;
  }

  /** Looks until it is closed; stops the node where that was removed. */
  async watch(node: PilotedNode): Promise<void> {
    const { signal } = this.#envoy;
    while (!signal.aborted) {
      const status = node.status();
      this.#count(status);
      await this.look(status);
      if (this.isRemoved && !signal.aborted) return await node.stop({ handOver: false });
      await pause(LOOK_AROUND_MS, { clock: this.#options.runtime.clock, signal });
    }
  }

  /** Looks once; `status` is that of the node, null where none runs. */
  async look(status: RaftStatus | null): Promise<void> {
    const { nodeId, clusterId } = this.#identity;
    const reached = status?.members.filter(({ reachable }) => reachable) ?? [];
    // Without a leader, those that it reaches may have been left behind as well.
    const skipped = status?.leaderId ? reached.map(({ address }) => address) : [];
    const found = await this.#discovery.addresses().catch((): Address[] => []);
    const asked = found.filter((one) => one !== this.#envoy.address && !skipped.includes(one));
    const sightings = await this.#envoy.look(asked);
    this.members.clear();
    for (const sighting of sightings) {
      if (sighting.reply === null) continue;
      const { address, reply, status: told } = sighting;
      if (reply.clusterId !== clusterId || reply.nodeId === nodeId) continue;
      this.members.set(reply.nodeId, address);
      if (told === null || told.configurationIndex > told.commitIndex) continue;
      const isNewer = this.#memberIndex > 0 && told.configurationIndex > this.#memberIndex;
      if (isNewer && !told.members.some(({ id }) => id === nodeId)) this.isRemoved = true;
    }
  }

  /** Looks no more. */
  close(): void {
    this.#envoy.close();
  }

  #count(status: RaftStatus): void {
    const { nodeId, leaderId, members, configurationIndex, joint } = status;
    const { logger, runtime } = this.#options;
    const isMember = members.some(({ id }) => id === nodeId);
    // A founder is a member from the first configuration on.
    if (isMember && this.#memberIndex === 0) this.#memberIndex = configurationIndex;
    const nowMs = runtime.clock.nowMs();
    // A process that was paused has been silent.
    if (nowMs - this.#lookedMs > 3 * LOOK_AROUND_MS) this.#ledLooks = Math.min(0, this.#ledLooks);
    this.#lookedMs = nowMs;
    if (leaderId === 0) this.#ledLooks = Math.min(0, this.#ledLooks) - 1;
    else if (isMember && !joint) this.#ledLooks = Math.max(0, this.#ledLooks) + 1;
    if (this.#ledLooks !== -LOOKS_IN_PEACE) return;
    const missing = members.filter(({ voter, reachable }) => voter && !reachable);
    logger.warn("The cluster has no leader, and nothing is replaced without one", {
      missing: missing.map(({ id }) => id),
      fix: NO_QUORUM_FIX,
    });
  }
}
