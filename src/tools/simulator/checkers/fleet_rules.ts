/**
 * The rules of a cluster that looks after itself: there is one, an id belongs to one data
 * directory, a voter is replaced only while a quorum answers, and no files are put aside that have
 * a vote.
 *
 * Model: it goes by the identities that nodes start with, by the configurations that they commit
 * and by the answers that they send, not by what the autopilot believes.
 *
 * @module
 */
import { allMembers } from "../../../core/consensus/quorum.ts";
import type { ClusterId, Configuration, InstanceId, NodeId } from "../../../base/types.ts";
import type { Identity } from "../../../core/wire/messages/storage_codec.ts";
import { PropertyViolation } from "./raft_properties.ts";
import type { ConfigurationAt } from "./raft_rules.ts";

/** Watches one fleet. */
export class FleetRules {
  /** The latest configuration that is committed; null before the first. */
  committed: ConfigurationAt | null = null;
  #clusterId: ClusterId | "" = "";
  /** Who has had an id: one data directory, and what its repairs have made of it. */
  readonly #holders = new Map<NodeId, Set<InstanceId>>();
  /** When each node has last answered a leader. */
  readonly #answeredMs = new Map<NodeId, number>();

  /** A node starts with this identity. */
  onStart({ clusterId, nodeId, instanceId, replaces }: Identity): void {
    this.#clusterId ||= clusterId;
    if (clusterId !== "" && clusterId !== this.#clusterId) {
      throw new PropertyViolation(
        "One cluster",
        `node ${nodeId} starts in cluster ${clusterId}, but cluster ${this.#clusterId} already ` +
          "exists",
      );
    }
    const holders = this.#holders.get(nodeId);
    if (replaces.some((replaced) => holders?.has(replaced))) holders!.add(instanceId);
    this.#hold(nodeId, instanceId);
  }

  /** A node knows that this configuration is committed. */
  onCommitted(next: ConfigurationAt): void {
    if (next.index <= (this.committed?.index ?? 0)) return;
    this.committed = next;
    for (const { id, instanceId } of allMembers(next.configuration)) {
      if (instanceId !== "") this.#hold(id, instanceId);
    }
  }

  /** A data directory that was given `before`, and has not stored it, is given `id`. */
  onGivenAgain(before: NodeId, id: NodeId): void {
    if (before === id || !this.isMember(before)) return;
    throw new PropertyViolation(
      "Same id",
      `a data directory that requests an id again gets id ${id}, but is already a member as node ` +
        `${before}`,
    );
  }

  /** A node answers a leader. */
  onAnswer(id: NodeId, nowMs: number): void {
    this.#answeredMs.set(id, nowMs);
  }

  /**
   * A leader begins a change of the voters.
   *
   * @param sinceMs Who has not answered since then is silent, and the leader can know it.
   */
  onJoint(
    { voters, votersOld }: Configuration,
    { leaderId, sinceMs }: { readonly leaderId: NodeId; readonly sinceMs: number },
  ): void {
    const leaving = votersOld.find(({ id }) => !voters.some((voter) => voter.id === id));
    if (leaving === undefined || voters.length !== votersOld.length) return;
    const isUp = (id: NodeId) => id === leaderId || (this.#answeredMs.get(id) ?? 0) >= sinceMs;
    const hasQuorum = 2 * votersOld.filter(({ id }) => isUp(id)).length > votersOld.length;
    // The new voter must be up. Other voters may be down only while the old voters have a quorum.
    const silent = voters.find(({ id }) =>
      !isUp(id) && !(hasQuorum && votersOld.some((old) => old.id === id))
    );
    if (silent === undefined) return;
    throw new PropertyViolation(
      "Replacement rule",
      `leader ${leaderId} replaces node ${leaving.id} while node ${silent.id} is also unreachable`,
    );
  }

  /** A data directory begins to put its files aside. */
  onAside(instanceId: InstanceId): void {
    const { voters = [], votersOld = [] } = this.committed?.configuration ?? {};
    const voter = [...voters, ...votersOld].find((one) => one.instanceId === instanceId);
    if (voter === undefined) return;
    throw new PropertyViolation(
      "Repair rule",
      `node ${voter.id} quarantines its files, but is a voter in the configuration at index ` +
        `${this.committed!.index}`,
    );
  }

  /** Whether the committed configuration has this id. */
  isMember(id: NodeId): boolean {
    return this.committed !== null &&
      allMembers(this.committed.configuration).some((member) => member.id === id);
  }

  #hold(id: NodeId, instanceId: InstanceId): void {
    const holders = this.#holders.get(id) ?? new Set([instanceId]);
    this.#holders.set(id, holders);
    if (holders.has(instanceId)) return;
    throw new PropertyViolation(
      "One id",
      `id ${id} is assigned to data directory ${instanceId}, but was already assigned to ` +
        `${[...holders].join(", ")}`,
    );
  }
}
