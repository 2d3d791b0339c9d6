/**
 * Combines the statuses of several nodes into one view of the cluster.
 *
 * The view distinguishes the nodes that the observer (the client that checks health) can reach from
 * those that the members can reach. A client may reach only one node of a healthy cluster.
 *
 * @module
 */
import type { Address, NodeId } from "../../base/types.ts";
import type { NodeStatus, StatusMember } from "../../wire/messages/node_status.ts";
import type { MemberStatus } from "../administration/probe_members.ts";
import { liveLeader } from "../connections/live_leader.ts";
import { isEmptyNode, type ProbeFailure } from "../pending/probe_failure.ts";

export type MemberProbeResult = Pick<MemberStatus, "address" | "id" | "status" | "failure">;

/**
 * The evidence of whether a member is running.
 *
 * - `responding`: it responded to the observer.
 * - `connected`: it did not respond or was not probed, but a responding node is connected to it.
 * - `down`: no responding node is connected to it, and its host shows that it is not running.
 *   This includes a member at whose address a node runs without data.
 * - `unreachable`: nothing reaches it. It may be running on the other side of a partition.
 */
export type MemberPresence = "responding" | "connected" | "down" | "unreachable";

export interface MemberState extends StatusMember {
  readonly presence: MemberPresence;
  /** The status that the member itself reported. Null if it did not respond. */
  readonly own: NodeStatus | null;
  /** Null if the member responded or was not probed. */
  readonly failure: ProbeFailure | null;
  /** False for a member that runs without a configuration, for example after losing its disk. */
  readonly isAdmitted: boolean;
}

export interface ClusterState {
  readonly probes: readonly MemberProbeResult[];
  readonly statuses: readonly NodeStatus[];
  /** The most up-to-date status. The member list is taken from it. */
  readonly newestStatus: NodeStatus;
  /** Equal to `newestStatus` if the leader responded; otherwise null. */
  readonly leader: NodeStatus | null;
  /** The id of the leader, even if only its followers responded. Null if there is no leader. */
  readonly leaderId: NodeId | null;
  readonly members: readonly MemberState[];
}

export interface AssessedState extends ClusterState {
  /** False if no log entry can commit. Advice that needs a quorum must then be left out. */
  readonly canCommit: boolean;
}

/** A leader is not considered active if its last contact with a node is older than this. */
export const CONTACT_AGE_MS_MAX = 10_000;

/** These failures prove that a member is not running, because they come from its host. */
const PROOFS_OF_DOWN: readonly ProbeFailure["code"][] = ["connection_refused", "address_reused"];

/**
 * Combines the probe results of all members into one view of the cluster. Returns null if no node
 * responded.
 */
export function clusterStateOf(probes: readonly MemberProbeResult[]): ClusterState | null {
  const statuses = probes.flatMap(({ status }) => status ?? []);
  if (statuses.length === 0) return null;
  const leader = activeLeader(statuses);
  const newestStatus = leader ?? statuses.toSorted(compareNewestFirst)[0]!;
  const members = newestStatus.members.map((member): MemberState => {
    const own = statuses.find(({ nodeId }) => nodeId === member.id) ?? null;
    const failure = own === null ? findProbeFailure(member, probes) : null;
    return {
      ...member,
      presence: own === null ? classifyReachability(member, failure, statuses) : "responding",
      own,
      failure,
      isAdmitted: own === null || own.configurationIndex > 0 ||
        newestStatus.configurationIndex === 0,
    };
  });
  const leaderId = leader?.nodeId ?? leaderSeenByFollowers(statuses, newestStatus);
  return { probes, statuses, newestStatus, leader, leaderId, members };
}

/** True if `from` reports that it has no connection to the member `to`. */
export function lacksConnection(from: NodeStatus, to: NodeId): boolean {
  return from.members.some(({ id, reachable }) => id === to && !reachable);
}

/** True if `from` reports a connection to the member `to`, or is that member. */
export function hasConnection(from: NodeStatus, to: NodeId): boolean {
  return from.members.some(({ id, reachable }) => id === to && reachable);
}

/** The commit index is compared last, because it is low after a restart. */
function compareNewestFirst(a: NodeStatus, b: NodeStatus): number {
  return b.term - a.term || b.configurationIndex - a.configurationIndex ||
    b.commitIndex - a.commitIndex;
}

/** A leader is ignored if one of its members has a higher term. A removed node does not count. */
function activeLeader(statuses: readonly NodeStatus[]): NodeStatus | null {
  const [leader] = statuses.filter(({ role }) => role === "leader").sort(compareNewestFirst);
  if (leader === undefined) return null;
  const isDeposed = statuses.some(({ nodeId, term }) =>
    term > leader.term && leader.members.some(({ id }) => id === nodeId)
  );
  return isDeposed ? null : leader;
}

/** Returns a leader that did not respond itself but is in contact with a node that did. */
function leaderSeenByFollowers(
  statuses: readonly NodeStatus[],
  reference: NodeStatus,
): NodeId | null {
  const follower = statuses.find((status) => {
    const id = liveLeader(status);
    // A learner never clears its leader id, and does not list a removed leader as a member.
    const isLost = status.role === "learner"
      ? !hasConnection(status, id)
      : lacksConnection(status, id);
    return id !== 0 && status.term === reference.term && !isLost &&
      status.leaderContactAgeMs <= CONTACT_AGE_MS_MAX &&
      statuses.every(({ nodeId }) => nodeId !== id);
  });
  return follower === undefined ? null : liveLeader(follower);
}

function findProbeFailure(
  { id, address }: { readonly id: NodeId; readonly address: Address },
  probes: readonly MemberProbeResult[],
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

function classifyReachability(
  { id }: StatusMember,
  failure: ProbeFailure | null,
  statuses: readonly NodeStatus[],
): MemberPresence {
  if (statuses.some((status) => hasConnection(status, id))) return "connected";
  if (isEmptyNode(failure)) return "down";
  return failure !== null && PROOFS_OF_DOWN.includes(failure.code) ? "down" : "unreachable";
}
