/**
 * Safety rules for a cluster that is managed by the autopilot:
 *
 * - Only one cluster is created.
 * - Each node id belongs to one data directory.
 * - A voter is replaced only while a quorum is reachable.
 * - A node does not quarantine its files while it is a voter.
 *
 * The checks do not rely on the autopilot's own state. They use the identities that nodes start
 * with, the configurations that they commit and the responses that they send.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { ClusterId, Configuration, InstanceId, NodeId } from "../../../base/types.ts";
import type { Identity } from "../../../wire/messages/storage_codec.ts";
import { PropertyViolation } from "./raft_properties.ts";
import type { ConfigurationAt } from "./raft_rules.ts";

export class FleetRules {
  /** The latest committed configuration, or null before the first commit. */
  committedConfiguration: ConfigurationAt | null = null;
  #clusterId: ClusterId | "" = "";
  /** The instances that have used each node id: the original data directory and its repairs. */
  readonly #instancesByNodeId = new Map<NodeId, Set<InstanceId>>();
  /** The time at which each node last responded to a leader. */
  readonly #lastResponseMs = new Map<NodeId, number>();

  onStart({ clusterId, nodeId, instanceId, replaces }: Identity): void {
    this.#clusterId ||= clusterId;
    if (clusterId !== "" && clusterId !== this.#clusterId) {
      throw new PropertyViolation(
        "One cluster",
        `node ${nodeId} starts in cluster ${clusterId}, but cluster ${this.#clusterId} already ` +
          "exists",
      );
    }
    const holders = this.#instancesByNodeId.get(nodeId);
    if (replaces.some((replaced) => holders?.has(replaced))) holders!.add(instanceId);
    this.#claimNodeId(nodeId, instanceId);
  }

  onCommitted(next: ConfigurationAt): void {
    if (next.index <= (this.committedConfiguration?.index ?? 0)) return;
    this.committedConfiguration = next;
    for (const { id, instanceId } of allMembers(next.configuration)) {
      if (instanceId !== "") this.#claimNodeId(id, instanceId);
    }
  }

  /**
   * Called when a data directory is assigned `id` after it was assigned `before` but did not store
   * that id.
   */
  onReassigned(before: NodeId, id: NodeId): void {
    if (before === id || !this.isMember(before)) return;
    throw new PropertyViolation(
      "Same id",
      `a data directory that requests an id again gets id ${id}, but is already a member as node ` +
        `${before}`,
    );
  }

  onResponse(id: NodeId, nowMs: number): void {
    this.#lastResponseMs.set(id, nowMs);
  }

  /**
   * Called when a leader starts to change the voters.
   *
   * @param sinceMs A node that has not responded since this time counts as unreachable. The leader
   *   has had enough time to detect that.
   */
  onJointConfiguration(
    { voters, votersOld }: Configuration,
    { leaderId, sinceMs }: { readonly leaderId: NodeId; readonly sinceMs: number },
  ): void {
    const leaving = votersOld.find(({ id }) => !voters.some((voter) => voter.id === id));
    if (leaving === undefined || voters.length !== votersOld.length) return;
    const isUp = (id: NodeId) => id === leaderId || (this.#lastResponseMs.get(id) ?? 0) >= sinceMs;
    const hasQuorum = 2 * votersOld.filter(({ id }) => isUp(id)).length > votersOld.length;
    // The new voter must be up. Other voters may be down only while the old voters have a quorum.
    const down = voters.find(({ id }) =>
      !isUp(id) && !(hasQuorum && votersOld.some((old) => old.id === id))
    );
    if (down === undefined) return;
    throw new PropertyViolation(
      "Replacement rule",
      `leader ${leaderId} replaces node ${leaving.id} while node ${down.id} is also unreachable`,
    );
  }

  onQuarantine(instanceId: InstanceId): void {
    const { voters = [], votersOld = [] } = this.committedConfiguration?.configuration ?? {};
    const voter = [...voters, ...votersOld].find((one) => one.instanceId === instanceId);
    if (voter === undefined) return;
    throw new PropertyViolation(
      "Repair rule",
      `node ${voter.id} quarantines its files, but is a voter in the configuration at index ` +
        `${this.committedConfiguration!.index}`,
    );
  }

  isMember(id: NodeId): boolean {
    return this.committedConfiguration !== null &&
      allMembers(this.committedConfiguration.configuration).some((member) => member.id === id);
  }

  #claimNodeId(id: NodeId, instanceId: InstanceId): void {
    const holders = this.#instancesByNodeId.get(id) ?? new Set([instanceId]);
    this.#instancesByNodeId.set(id, holders);
    if (holders.has(instanceId)) return;
    throw new PropertyViolation(
      "One id",
      `id ${id} is assigned to data directory ${instanceId}, but was already assigned to ` +
        `${[...holders].join(", ")}`,
    );
  }
}
