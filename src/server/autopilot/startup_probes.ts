/**
 * Probes other nodes during startup. Chooses the addresses to probe, and tracks how long each
 * address has given no conclusive result.
 *
 * @module
 */
import { hostOf, splitAddress } from "../../base/address.ts";
import { INBOUND_PEER_TTL_MS, MEMBERS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import { classifyReply, type Prober } from "../startup/probe_result.ts";
import type { Probe, ProbeResult, ProbeSource } from "../startup/startup_facts.ts";
import { type Address, ANY_ID, type ClusterId } from "../../base/types.ts";
import type { Hello } from "../../wire/messages/hello.ts";
import type { AutopilotOptions } from "./autopilot_options.ts";
import { isIpAddress } from "./discovery.ts";
import { AdminClient, type ProbeOutcome } from "./admin_client.ts";

/** How long peer connections from an existing cluster can delay a bootstrap. See `noteInboundHello`. */
const MEMBER_DIAL_MS = 15_000;

/** A restoring node reopens its port twice, and its claim must outlast these moments. */
const CLAIM_GRACE_MS = 3_000;

interface ProbeTargets {
  readonly configured: readonly Address[];
  readonly recorded: readonly Address[];
}

export interface ProbeRound {
  readonly probes: readonly Probe[];
  readonly outcomes: readonly ProbeOutcome[];
}

export class StartupProbes {
  /** This client does not announce the node's address. */
  readonly admin: AdminClient;
  /**
   * This client announces the node's address, so that the probed node probes back. It is used only
   * for configured addresses. Otherwise two nodes would probe each other forever after discovery
   * stopped listing them.
   */
  readonly #announcingClient: AdminClient;
  readonly #clock: Clock;
  readonly #inboundAtMs = new Map<Address, number>();
  #configuredAddresses: readonly Address[] = [];
  #firstMemberDialMs: number | null = null;
  #inconclusiveSinceMs = new Map<Address, number>();
  readonly #restoreClaims = new Map<Address, { result: ProbeResult; atMs: number }>();

  constructor(options: AutopilotOptions) {
    // Use the configured node id, because the certificate may be valid only for that id.
    const principal = { nodeId: options.named?.nodeId ?? ANY_ID, clusterId: "" };
    this.admin = new AdminClient(options, principal);
    this.#announcingClient = new AdminClient(options, principal);
    this.#clock = options.runtime.clock;
  }

  /**
   * Records an incoming connection from a node with the same cluster name, so that this node probes
   * the sender.
   *
   * Discovery probes are always recorded, because they show that the sender's discovery lists this
   * node. Peer connections are recorded only for `MEMBER_DIAL_MS` after the first one. A cluster
   * keeps dialing a dead member until that member is removed, and this node may merely have reused
   * the address.
   */
  noteInboundHello({ role, address, dialedAddress }: Hello): void {
    if (dialedAddress !== undefined && this.#isForAnotherHost(dialedAddress)) return;
    const nowMs = this.#clock.nowMs();
    if (role !== "client" && nowMs - (this.#firstMemberDialMs ??= nowMs) >= MEMBER_DIAL_MS) return;
    this.#noteInbound(address);
  }

  /** True if the connection was meant for another host name, whose DNS record is stale. */
  #isForAnotherHost(dialed: Address): boolean {
    const own = this.#announcingClient.address;
    if (own === "" || splitAddress(dialed) === null) return false;
    if (isIpAddress(hostOf(own)) || isIpAddress(hostOf(dialed))) return false;
    return dialed !== own && !this.#configuredAddresses.includes(dialed);
  }

  #noteInbound(address: Address): void {
    const isFull = this.#inboundAtMs.size >= MEMBERS_MAX && !this.#inboundAtMs.has(address);
    if (isFull || splitAddress(address) === null) return;
    this.#inboundAtMs.set(address, this.#clock.nowMs());
  }

  async runRound(
    prober: Prober,
    targets: ProbeTargets,
  ): Promise<ProbeRound> {
    // Let a bad local certificate throw here. Otherwise every address would appear unreachable.
    await Promise.all([this.admin.open(), this.#announcingClient.open()]);
    const isOther = (address: Address): boolean => address !== prober.address;
    const configured = targets.configured.filter(isOther);
    // Probe even this node's own address if the backup destination records it. The host name may
    // still resolve to the old host.
    const others = [...targets.recorded, ...this.#recentInboundAddresses().filter(isOther)]
      .filter((address) => !configured.includes(address));
    this.#configuredAddresses = configured;
    this.#announcingClient.address = prober.address ?? "";
    const startMs = this.#clock.nowMs();
    const outcomes =
      (await Promise.all([this.#announcingClient.probe(configured), this.admin.probe(others)]))
        .flat();
    const leaders = reportedLeaders(outcomes, { prober, configured, recorded: targets.recorded });
    const added = leaders.map(({ address }) => address)
      .filter((address) => !configured.includes(address) && !others.includes(address));
    outcomes.push(...await this.admin.probe(added));
    const sourceOf = (address: Address, result: ProbeResult): ProbeSource => {
      // A leader has the source of the members of its cluster that reported it.
      const reporters = leaders.filter((one) =>
        one.address === address && result.kind === "member" && one.clusterId === result.clusterId
      );
      const paths = [address, ...reporters.map(({ via }) => via)];
      if (paths.some((one) => configured.includes(one))) return "configured";
      if (paths.some((one) => targets.recorded.includes(one))) return "recorded";
      // Wait for a reported leader that does not respond, as for a configured address.
      if (!added.includes(address) || result.kind === "member") return "inbound";
      // An empty node at a configured address can lead this node into the cluster that it joins.
      const isViaConfigured = leaders.some((one) =>
        one.address === address && configured.includes(one.via)
      );
      return result.kind !== "empty" || isViaConfigured ? "configured" : "inbound";
    };
    const before = this.#inconclusiveSinceMs;
    this.#inconclusiveSinceMs = new Map();
    const probes = outcomes.map((outcome): Probe => {
      const { address } = outcome;
      const result = this.#keepClaim(address, classifyProbeOutcome(outcome, prober));
      const source = sourceOf(address, result);
      if (result.kind === "empty" && source === "configured") {
        for (const member of result.state.founders) this.#noteInbound(member.address);
      }
      const isInconclusive = result.kind === "unreachable" || result.kind === "other_name";
      const sinceMs = isInconclusive ? before.get(address) ?? startMs : startMs;
      if (isInconclusive) this.#inconclusiveSinceMs.set(address, sinceMs);
      return { address, source, result, inconclusiveMs: startMs - sinceMs };
    });
    return { probes, outcomes };
  }

  close(): void {
    this.admin.close();
    this.#announcingClient.close();
  }

  #keepClaim(address: Address, result: ProbeResult): ProbeResult {
    const atMs = this.#clock.nowMs();
    const claim = this.#restoreClaims.get(address);
    if (result.kind === "unreachable" && claim && atMs - claim.atMs < CLAIM_GRACE_MS) {
      return claim.result;
    }
    const isClaim = result.kind === "empty" && result.nodeId !== ANY_ID &&
      result.state.restores && result.state.isWritten;
    if (isClaim) this.#restoreClaims.set(address, { result, atMs });
    else this.#restoreClaims.delete(address);
    return result;
  }

  #recentInboundAddresses(): Address[] {
    const oldestMs = this.#clock.nowMs() - INBOUND_PEER_TTL_MS;
    for (const [address, atMs] of this.#inboundAtMs) {
      if (atMs < oldestMs) this.#inboundAtMs.delete(address);
    }
    return [...this.#inboundAtMs.keys()];
  }
}

interface ReportedLeader {
  readonly address: Address;
  /** The address and the cluster of the member that reported the leader. */
  readonly via: Address;
  readonly clusterId: ClusterId;
}

/**
 * Returns the leaders that must be probed too. A member without data may report a dead leader, so
 * only a response from the leader proves that the cluster is alive. A member at a recorded address
 * may have an outdated member list, which must not admit this node.
 */
function reportedLeaders(
  outcomes: readonly ProbeOutcome[],
  { prober, configured, recorded }: ProbeTargets & { readonly prober: Prober },
): ReportedLeader[] {
  return outcomes.flatMap((outcome) => {
    const isConfigured = configured.includes(outcome.address);
    if (outcome.reply === null || !(isConfigured || recorded.includes(outcome.address))) return [];
    const { kind } = classifyReply(outcome, prober);
    const needsLeader = kind === "stateless" || (kind === "member" && !isConfigured);
    const leader = needsLeader ? outcome.status?.leaderAddress ?? "" : "";
    if (leader === "" || leader === prober.address) return [];
    return [{ address: leader, via: outcome.address, clusterId: outcome.reply.clusterId }];
  });
}

function classifyProbeOutcome(outcome: ProbeOutcome, prober: Prober): ProbeResult {
  if (outcome.reply !== null) return classifyReply(outcome, prober);
  // A host cannot always reach itself at its advertised address, for example behind NAT.
  if (outcome.address === prober.address) return { kind: "self" };
  return { kind: outcome.isUntrusted ? "untrusted" : "unreachable", detail: outcome.reason };
}
