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
import { NO_QUORUM_FIX } from "./autopilot_advice.ts";
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import { LOOK_AROUND_MS } from "../../base/limits.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { Address, Index, NodeId } from "../../base/types.ts";
import type { Identity } from "../../core/wire/messages/storage_codec.ts";
import type { AutopilotOptions, Finding, PilotedNode } from "./autopilot_options.ts";
import type { Discovery } from "./discovery.ts";
import { Envoy } from "./envoy.ts";

/** After so many milliseconds without a leader, a person should look. */
const PEACE_MS = 15_000;

/**
 * For how many milliseconds a node must have been led to count as one that its cluster hears,
 * unless its leader says so before.
 */
const SETTLE_MS = 2_000;

/** How often the node is asked until then, in milliseconds. */
const QUICK_PULSE_MS = 100;

/** How often the node is asked in the time after which it is replaced: no silence slips by. */
const PULSES_PER_SILENCE = 4;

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
  readonly #pulseMs: number;
  #feltMs = -Infinity;
  /** Since when the node is a member that has a leader; null while it is not. */
  #ledSinceMs: number | null = null;
  /** The last such time of which the leader has said that it hears the node. */
  #confirmedMs: number | null = null;
  #isAsking = false;
  /** When it is to say that there is no leader; null while there is one. */
  #warnAtMs: number | null = null;

  /** Looks at nothing before {@linkcode Lookout.watch}. */
  constructor(
    options: AutopilotOptions,
    { finding: { discovery, replaceAfterMs }, identity, address }: {
      readonly finding: Finding;
      readonly identity: Identity;
      readonly address: Address;
    },
  ) {
    this.#options = options;
    this.#discovery = discovery;
    this.#identity = identity;
    // A founder is a member from the first configuration on.
    this.#memberIndex = identity.joinIndex || (identity.isAgreed ? 1 : 0);
    this.#pulseMs = Math.min(LOOK_AROUND_MS, (replaceAfterMs ?? Infinity) / PULSES_PER_SILENCE);
    this.#envoy = new Envoy(options, identity);
    this.#envoy.address = address;
  }

  /** Whether the node has followed a leader until just now: then it was not replaced as silent. */
  get wasHeard(): boolean {
    return this.#isSettled && this.#options.runtime.clock.nowMs() - this.#feltMs < this.#gapMs;
  }

  /** Looks until it is closed; stops the node where that was removed. */
  async watch(node: PilotedNode): Promise<void> {
    await Promise.all([this.#feelPulse(node), this.#lookAround(node)]);
  }

  /** Looks no more. */
  close(): void {
    this.#envoy.close();
  }

  async #lookAround(node: PilotedNode): Promise<void> {
    const { signal } = this.#envoy;
    const { clock } = this.#options.runtime;
    while (!signal.aborted) {
      // Founders count on a greeting so often, however long an address is silent.
      const nextMs = clock.nowMs() + LOOK_AROUND_MS;
      await this.#look(node.status());
      if (this.isRemoved && !signal.aborted) return await node.stop({ handOver: false });
      await pause(Math.max(0, nextMs - clock.nowMs()), { clock, signal });
    }
  }

  async #look(status: RaftStatus): Promise<void> {
    const { nodeId, clusterId } = this.#identity;
    const reached = status.members.filter(({ reachable }) => reachable);
    // Without a leader, those that it reaches may have been left behind as well.
    const skipped = status.leaderId !== 0 ? reached.map(({ address }) => address) : [];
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

  /** Notes again and again whether the node is led; a look at the others may take seconds. */
  async #feelPulse(node: PilotedNode): Promise<void> {
    const { signal } = this.#envoy;
    const { clock } = this.#options.runtime;
    while (!signal.aborted) {
      const status = node.status();
      this.#count(status);
      if (this.#ledSinceMs !== null && !this.#isSettled) void this.#confirm(status);
      const pulseMs = Math.min(this.#pulseMs, this.#isSettled ? Infinity : QUICK_PULSE_MS);
      await pause(pulseMs, { clock, signal });
    }
  }

  /** A leader that hears the node, and has begun no change, does not replace it for a silence. */
  async #confirm({ nodeId, leaderAddress }: RaftStatus): Promise<void> {
    if (this.#isAsking) return;
    const sinceMs = this.#ledSinceMs;
    this.#isAsking = true;
    const [sighting] = await this.#envoy.look([leaderAddress]);
    this.#isAsking = false;
    const told = sighting?.reply && sighting.status;
    if (told?.role !== "leader" || told.joint || told.configurationIndex > told.commitIndex) return;
    const own = told.members.find(({ id }) => id === nodeId);
    if (own?.reachable && own.matchIndex >= told.configurationIndex) this.#confirmedMs = sinceMs;
  }

  get #isSettled(): boolean {
    const sinceMs = this.#ledSinceMs;
    if (sinceMs === null) return false;
    return sinceMs === this.#confirmedMs ||
      this.#options.runtime.clock.nowMs() - sinceMs >= SETTLE_MS;
  }

  #count(status: RaftStatus): void {
    const { nodeId, leaderId, leaderContactAgeMs, members, configurationIndex, joint } = status;
    const { logger, runtime } = this.#options;
    const isMember = members.some(({ id }) => id === nodeId);
    if (isMember && this.#memberIndex === 0) this.#memberIndex = configurationIndex;
    const nowMs = runtime.clock.nowMs();
    // A learner keeps its leader however long it hears nothing.
    const isLed = leaderId !== 0 && leaderContactAgeMs < this.#gapMs;
    const isAnswered = members.some(({ id, reachable }) => id === leaderId && reachable);
    // A process that was paused has been silent.
    if (!isLed || !isAnswered || nowMs - this.#feltMs >= this.#gapMs) this.#ledSinceMs = null;
    else if (isMember && !joint) this.#ledSinceMs ??= nowMs;
    this.#feltMs = nowMs;
    if (isLed) this.#warnAtMs = null;
    else if (nowMs >= (this.#warnAtMs ??= nowMs + PEACE_MS)) {
      this.#warnAtMs = Infinity;
      const missing = members.filter(({ voter, reachable }) => voter && !reachable);
      logger.warn("The cluster has no leader, so failed nodes cannot be replaced automatically", {
        missing: missing.map(({ id }) => id),
        fix: NO_QUORUM_FIX,
      });
    }
  }

  /** So long without a word may be the beginning of a silence for which it is replaced. */
  get #gapMs(): number {
    return 2 * this.#pulseMs;
  }
}
