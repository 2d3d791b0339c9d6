/**
 * Combines the statuses of several nodes into one state of the cluster.
 *
 * Two sources of evidence are kept apart: what the observer can reach, and what the members can
 * reach. A client behind a forwarded port reaches one node of a cluster that is healthy.
 *
 * @module
 */
import type { Address, NodeId } from "../../base/types.ts";
import type { NodeStatus, StatusMember } from "../../core/wire/messages/node_status.ts";
import type { MemberStatus } from "../administration/ask_every_member.ts";
import { heardLeader } from "../connections/heard_leader.ts";
import type { ProbeFailure } from "../pending/probe_failure.ts";

/** The result of requesting the status at one address. */
export type Probe = Pick<MemberStatus, "address" | "id" | "status" | "failure">;

/**
 * The evidence that a member is running.
 *
 * - `responding`: it responded to the observer.
 * - `connected`: it did not respond or was not probed, but a responding node is connected to it.
 * - `down`: no responding node is connected to it, and its host shows that it is not running.
 * - `unreachable`: nothing reaches it. It may be running on the other side of a partition.
 */
export type Presence = "responding" | "connected" | "down" | "unreachable";

/** A member of the configuration, with everything that is known about it. */
export interface MemberState extends StatusMember {
  readonly presence: Presence;
  /** The member's own status; null unless it responded. */
  readonly own: NodeStatus | null;
  /** Null if the member responded or was not probed. */
  readonly failure: ProbeFailure | null;
  /** False for a voter that runs without any configuration, as after the loss of its disk. */
  readonly isAdmitted: boolean;
}

/** The cluster, as far as the responding nodes know it. */
export interface ClusterState {
  readonly probes: readonly Probe[];
  readonly statuses: readonly NodeStatus[];
  /** The most current status. It supplies the configuration. */
  readonly reference: NodeStatus;
  /** Equal to `reference` if the leader responded; otherwise null. */
  readonly leader: NodeStatus | null;
  /** The leader, also if only its followers responded; null if there is none. */
  readonly leaderId: NodeId | null;
  readonly members: readonly MemberState[];
}

/** A leader that has had no contact with a node for this long is not believed to be active. */
export const CONTACT_AGE_MS_MAX = 10_000;

/** These failures come from the member's host, so they prove that the member is not running. */
const PROOFS_OF_DOWN: readonly ProbeFailure["code"][] = [
  "connection_refused",
  "address_reused",
  "uninitialized",
];

/** Returns null if no node responded. */
export function readSurvey(probes: readonly Probe[]): ClusterState | null {
  const statuses = probes.flatMap(({ status }) => status ?? []);
  if (statuses.length === 0) return null;
  const leader = activeLeader(statuses);
  const reference = leader ?? statuses.toSorted(byRecency)[0]!;
  const members = reference.members.map((member): MemberState => {
    const own = statuses.find(({ nodeId }) => nodeId === member.id) ?? null;
    const failure = own === null ? failureOf(member, probes) : null;
    return {
      ...member,
      presence: own === null ? presenceOf(member, failure, statuses) : "responding",
      own,
      failure,
      isAdmitted: own === null || own.configurationIndex > 0 || reference.configurationIndex === 0,
    };
  });
  const leaderId = leader?.nodeId ?? followedLeader(statuses, reference);
  return { probes, statuses, reference, leader, leaderId, members };
}

/** True if `from` reports that it has no connection to the member `to`. */
export function lacksConnection(from: NodeStatus, to: NodeId): boolean {
  return from.members.some(({ id, reachable }) => id === to && !reachable);
}

/** True if `from` reports a connection to the member `to`, or is that member. */
export function hasConnection(from: NodeStatus, to: NodeId): boolean {
  return from.members.some(({ id, reachable }) => id === to && reachable);
}

/** The commit index comes last, because it is low after a restart. */
function byRecency(a: NodeStatus, b: NodeStatus): number {
  return b.term - a.term || b.configurationIndex - a.configurationIndex ||
    b.commitIndex - a.commitIndex;
}

/** A higher term at a member deposes a leader. A higher term at a removed node does not. */
function activeLeader(statuses: readonly NodeStatus[]): NodeStatus | null {
  const [leader] = statuses.filter(({ role }) => role === "leader").sort(byRecency);
  if (leader === undefined) return null;
  const isDeposed = statuses.some(({ nodeId, term }) =>
    term > leader.term && leader.members.some(({ id }) => id === nodeId)
  );
  return isDeposed ? null : leader;
}

/** The leader that did not respond itself, but is in contact with a node that did. */
function followedLeader(statuses: readonly NodeStatus[], reference: NodeStatus): NodeId | null {
  const follower = statuses.find((status) => {
    const id = heardLeader(status);
    // A learner never forgets its leader, and lists no connection to one that was removed.
    const isLost = status.role === "learner"
      ? !hasConnection(status, id)
      : lacksConnection(status, id);
    return id !== 0 && status.term === reference.term && !isLost &&
      status.leaderContactAgeMs <= CONTACT_AGE_MS_MAX &&
      statuses.every(({ nodeId }) => nodeId !== id);
  });
  return follower === undefined ? null : heardLeader(follower);
}

function failureOf(
  { id, address }: { readonly id: NodeId; readonly address: Address },
  probes: readonly Probe[],
): ProbeFailure | null {
  const failed = probes.filter(({ failure }) => failure !== null);
  const probe = failed.find((one) => one.id === id) ??
    failed.find((one) => one.address === address);
  if (probe !== undefined) return probe.failure;
  const successor = probes.find((one) => one.address === address)?.status;
  return successor
    ? { code: "address_reused", detail: `node ${successor.nodeId} now uses its address` }
    : null;
}

function presenceOf(
  { id }: StatusMember,
  failure: ProbeFailure | null,
  statuses: readonly NodeStatus[],
): Presence {
  if (statuses.some((status) => hasConnection(status, id))) return "connected";
  return failure !== null && PROOFS_OF_DOWN.includes(failure.code) ? "down" : "unreachable";
}
