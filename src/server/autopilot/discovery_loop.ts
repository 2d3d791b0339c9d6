/**
 * The discovery loop runs alongside a node that uses `--find`. It repeats the discovery lookup
 * periodically, and probes every address that is not a reachable member. As a result:
 *
 * - The node finds members whose addresses have changed, even if all addresses changed at once.
 * - An uninitialized node learns of the cluster, even if its own lookup does not return any member
 *   yet.
 * - A replaced node learns that it was removed, even if it knows none of the current members.
 *
 * @module
 */
import { NO_QUORUM_FIX } from "./autopilot_advice.ts";
import type { RaftStatus } from "../../core/driver/requests/requests.ts";
import { DISCOVERY_MS } from "../../base/limits.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { Address, Index, NodeId, Removal } from "../../base/types.ts";
import type { Identity } from "../../wire/messages/storage_codec.ts";
import type { AutopilotOptions, DiscoverySettings, PilotedNode } from "./autopilot_options.ts";
import type { Discovery } from "./discovery.ts";
import { AdminClient } from "./admin_client.ts";

/** How long the cluster may be without a leader before a warning is logged. */
const WARN_AFTER_MS = 15_000;

/**
 * How long the node must follow a leader before the contact counts as stable. The leader can
 * confirm the contact earlier.
 */
const SETTLE_MS = 2_000;

/** The status polling interval until the contact is stable. */
const FAST_POLL_MS = 100;

/**
 * Polling this often per replacement timeout detects every outage that could get the node replaced.
 */
const POLLS_PER_TIMEOUT = 4;

export class DiscoveryLoop {
  /** The members that responded to the last probes, which normally skip connected members. */
  readonly respondingMembers = new Map<NodeId, Address>();
  /** True if a peer has reported a committed configuration from which this node was removed. */
  isRemoved = false;
  readonly #options: AutopilotOptions;
  readonly #resolver: Discovery;
  readonly #identity: Identity;
  readonly #admin: AdminClient;
  /** The index of a configuration that is known to include this node, or 0. */
  #knownMembershipIndex: Index;
  readonly #pollMs: number;
  #lastPollAtMs = -Infinity;
  /** Since when the node has been a member in contact with a leader, or null. */
  #leaderContactSinceMs: number | null = null;
  /** The value of `#leaderContactSinceMs` when the leader last confirmed reaching this node. */
  #confirmedContactSinceMs: number | null = null;
  #isConfirming = false;
  #warnAtMs: number | null = null;

  constructor(
    options: AutopilotOptions,
    { discovery: { resolver, replaceAfterMs }, identity, address }: {
      readonly discovery: DiscoverySettings;
      readonly identity: Identity;
      readonly address: Address;
    },
  ) {
    this.#options = options;
    this.#resolver = resolver;
    this.#identity = identity;
    // An initial member belongs to the first configuration, at index 1.
    this.#knownMembershipIndex = identity.joinIndex || (identity.isAgreed ? 1 : 0);
    this.#pollMs = Math.min(DISCOVERY_MS, (replaceAfterMs ?? Infinity) / POLLS_PER_TIMEOUT);
    this.#admin = new AdminClient(options, identity);
    this.#admin.address = address;
  }

  /**
   * True if the node was in stable contact with a leader until just now. If such a node is removed,
   * the removal was probably not an automatic replacement. This estimate is needed only if the
   * configuration does not record the cause.
   */
  get hadLeaderContact(): boolean {
    return this.#isLeaderContactStable &&
      this.#options.runtime.clock.nowMs() - this.#lastPollAtMs < this.#outageThresholdMs;
  }

  /** Runs until the loop is closed. Stops the node if it was removed from the cluster. */
  async watch(node: PilotedNode): Promise<void> {
    await Promise.all([this.#checkLiveness(node), this.#discover(node)]);
  }

  /** Requests the cause of this node's removal from the other nodes. */
  async fetchRemovalCause(): Promise<Removal | undefined> {
    const { nodeId, members } = this.#identity;
    const found = await this.#resolver.addresses().catch((): Address[] => []);
    const known = [...this.respondingMembers.values(), ...members.map(({ address }) => address)];
    return await this.#admin.removalOf(nodeId, [...found, ...known]);
  }

  close(): void {
    this.#admin.close();
  }

  async #discover(node: PilotedNode): Promise<void> {
    const { signal } = this.#admin;
    const { clock } = this.#options.runtime;
    while (!signal.aborted) {
      // Measure the interval from the start of the round. Nodes that are about to bootstrap rely on
      // being probed this often, even if other addresses time out.
      const nextMs = clock.nowMs() + DISCOVERY_MS;
      await this.#probe(node.status());
      if (this.isRemoved && !signal.aborted) return await node.stop({ handOver: false });
      await pause(Math.max(0, nextMs - clock.nowMs()), { clock, signal });
    }
  }

  async #probe(status: RaftStatus): Promise<void> {
    const { nodeId, clusterId } = this.#identity;
    const reached = status.members.filter(({ reachable }) => reachable);
    // Without a leader, probe the reachable members too. They may have been removed together with
    // this node.
    const skipped = status.leaderId !== 0 ? reached.map(({ address }) => address) : [];
    const found = await this.#resolver.addresses().catch((): Address[] => []);
    const asked = found.filter((one) => one !== this.#admin.address && !skipped.includes(one));
    const outcomes = await this.#admin.probe(asked);
    this.respondingMembers.clear();
    for (const outcome of outcomes) {
      if (outcome.reply === null) continue;
      const { address, reply, status: remote } = outcome;
      if (reply.clusterId !== clusterId || reply.nodeId === nodeId) continue;
      this.respondingMembers.set(reply.nodeId, address);
      if (remote === null || remote.configurationIndex > remote.commitIndex) continue;
      const isNewer = this.#knownMembershipIndex > 0 &&
        remote.configurationIndex > this.#knownMembershipIndex;
      if (isNewer && !remote.members.some(({ id }) => id === nodeId)) this.isRemoved = true;
    }
  }

  /**
   * Tracks the contact with the leader. This is a separate loop because probes may take seconds.
   */
  async #checkLiveness(node: PilotedNode): Promise<void> {
    const { signal } = this.#admin;
    const { clock } = this.#options.runtime;
    while (!signal.aborted) {
      const status = node.status();
      this.#trackLeaderContact(status);
      if (this.#leaderContactSinceMs !== null && !this.#isLeaderContactStable) {
        void this.#confirmLeaderContact(status);
      }
      const pollMs = Math.min(this.#pollMs, this.#isLeaderContactStable ? Infinity : FAST_POLL_MS);
      await pause(pollMs, { clock, signal });
    }
  }

  /**
   * Confirms the contact early. If the leader can reach this node and has no membership change in
   * progress, it is not replacing this node.
   */
  async #confirmLeaderContact({ nodeId, leaderAddress }: RaftStatus): Promise<void> {
    if (this.#isConfirming) return;
    const sinceMs = this.#leaderContactSinceMs;
    this.#isConfirming = true;
    const [outcome] = await this.#admin.probe([leaderAddress]);
    this.#isConfirming = false;
    const remote = outcome?.reply && outcome.status;
    if (
      remote?.role !== "leader" || remote.joint || remote.configurationIndex > remote.commitIndex
    ) return;
    const own = remote.members.find(({ id }) => id === nodeId);
    if (own?.reachable && own.matchIndex >= remote.configurationIndex) {
      this.#confirmedContactSinceMs = sinceMs;
    }
  }

  get #isLeaderContactStable(): boolean {
    const sinceMs = this.#leaderContactSinceMs;
    if (sinceMs === null) return false;
    return sinceMs === this.#confirmedContactSinceMs ||
      this.#options.runtime.clock.nowMs() - sinceMs >= SETTLE_MS;
  }

  #trackLeaderContact(status: RaftStatus): void {
    const { nodeId, leaderId, leaderContactAgeMs, members, configurationIndex, joint } = status;
    const { logger, runtime } = this.#options;
    const isMember = members.some(({ id }) => id === nodeId);
    if (isMember && this.#knownMembershipIndex === 0) {
      this.#knownMembershipIndex = configurationIndex;
    }
    const nowMs = runtime.clock.nowMs();
    // A learner keeps its `leaderId` even without messages, so check the contact's age too.
    const isLed = leaderId !== 0 && leaderContactAgeMs < this.#outageThresholdMs;
    const isReachable = members.some(({ id, reachable }) => id === leaderId && reachable);
    // A long gap between polls means that the process was paused, which counts as lost contact.
    if (!isLed || !isReachable || nowMs - this.#lastPollAtMs >= this.#outageThresholdMs) {
      this.#leaderContactSinceMs = null;
    } else if (isMember && !joint) this.#leaderContactSinceMs ??= nowMs;
    this.#lastPollAtMs = nowMs;
    if (isLed) this.#warnAtMs = null;
    else if (nowMs >= (this.#warnAtMs ??= nowMs + WARN_AFTER_MS)) {
      this.#warnAtMs = Infinity;
      const missing = members.filter(({ voter, reachable }) => voter && !reachable);
      logger.warn("The cluster has no leader, so failed nodes cannot be replaced automatically", {
        event: "replacement_blocked",
        missing: missing.map(({ id }) => id),
        fix: NO_QUORUM_FIX,
      });
    }
  }

  /**
   * The shortest loss of contact that could be the start of an outage that gets the node replaced.
   */
  get #outageThresholdMs(): number {
    return 2 * this.#pollMs;
  }
}
