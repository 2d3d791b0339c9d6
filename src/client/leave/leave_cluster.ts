/**
 * Removes a member gracefully. If the member is the leader, it first transfers leadership. If a
 * spare has caught up, the spare is promoted in the same membership change, so the number of voters
 * never drops.
 *
 * The leader decides whether a spare is caught up and healthy, and rejects a change that would lose
 * the quorum.
 *
 * @module
 */
import { NotFoundError, RefusedError } from "../../base/errors.ts";
import { majorityOf } from "../../base/majority.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, MemberChangeRequest, NodeId } from "../../base/types.ts";
import type { RaftClient } from "../raft_client.ts";
import type { ClusterMember, Membership } from "../administration/membership.ts";

/** A new leader refuses to promote a spare until the spare has responded to it. */
const ATTEMPTS_MAX = 3;

const RETRY_PAUSE_MS = 100;

type Cluster = Pick<RaftClient, "changeMembership" | "transferLeadership">;

export interface LeaveOptions {
  readonly id: NodeId;
  /** The current member list, freshly read from the leader. */
  readonly membership: Membership;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
  /** True if the node removes itself, so that it may rejoin at its next start. */
  readonly isAutomatic?: boolean;
}

export interface LeaveOutcome {
  /** The spare that was promoted to replace the member, or null. */
  readonly spareId: NodeId | null;
  /** The log index of the configuration that no longer contains the member. */
  readonly configurationIndex: Index;
}

/**
 * Removes a member from the cluster, and promotes a spare in its place if possible. A leader first
 * tries to transfer its leadership.
 *
 * @throws {RefusedError} If the member is the last voter, or too few other voters are reachable.
 * @throws {RaftError} If the removal failed or its outcome is unknown. See `applied`.
 */
export async function leaveCluster(cluster: Cluster, options: LeaveOptions): Promise<LeaveOutcome> {
  const { id, membership, clock, timeoutMs, signal, isAutomatic = false } = options;
  const endMs = clock.nowMs() + timeoutMs;
  const within = (part = 1) => ({
    timeoutMs: Math.max(1, part * (endMs - clock.nowMs())),
    ...(signal && { signal }),
  });
  const standbys = sparesFor(membership, id);
  if (membership.leaderId === id && hasSuccessor(membership, standbys)) {
    // A removed leader also transfers leadership, but only if a follower has every entry.
    await cluster.transferLeadership(within(1 / 2)).catch(() => {});
  }
  const remove = { action: "remove", id } as const;
  const change = (changes: readonly MemberChangeRequest[]) =>
    cluster.changeMembership(changes, { ...within(), ...(isAutomatic && { isAutomatic }) });
  for (let attempt = 0; attempt < ATTEMPTS_MAX && standbys.length > 0; attempt += 1) {
    if (attempt > 0) await sleep(clock, Math.min(RETRY_PAUSE_MS, within(1 / 4).timeoutMs));
    for (const { id: spareId } of standbys) {
      const changes = [{ action: "promote", id: spareId }, remove] as const;
      const outcome = await change(changes).catch((error) => {
        // The spare is behind, is unhealthy, or has left the cluster.
        if (error instanceof RefusedError || error instanceof NotFoundError) return null;
        throw error;
      });
      if (outcome !== null) return { spareId, configurationIndex: outcome.configurationIndex };
    }
  }
  const { configurationIndex } = await change([remove]);
  return { spareId: null, configurationIndex };
}

/** Returns the spares that could replace voter `id`, the most up-to-date first. */
export function sparesFor(membership: Membership, id: NodeId): ClusterMember[] {
  const { members, spares = [], witness } = membership;
  if (id === witness?.id || !members.some((one) => one.id === id && one.voter)) return [];
  return mostCaughtUpFirst(
    membership,
    members.filter((one) => one.reachable && spares.includes(one.id)),
  );
}

/** Puts members that lag in applying or were rolled back last. Ties go to the longer log. */
export function mostCaughtUpFirst(
  { applyBehind = [], rolledBack = [] }: Membership,
  members: readonly ClusterMember[],
): ClusterMember[] {
  const rank = ({ id }: ClusterMember): number =>
    rolledBack.includes(id) ? 2 : Number(applyBehind.includes(id));
  return [...members].sort((a, b) => rank(a) - rank(b) || b.matchIndex - a.matchIndex);
}

/**
 * True if another voter can become leader and will have a quorum after the removal. Otherwise the
 * removal will be refused, and a refused removal should not change the leader.
 */
function hasSuccessor(
  { members, leaderId, withoutSpace = [] }: Membership,
  standbys: readonly ClusterMember[],
): boolean {
  const others = members.filter(({ id, voter }) => voter && id !== leaderId);
  const voters = [...others, ...standbys.slice(0, 1)];
  const isWorking = ({ id, reachable }: ClusterMember) => reachable && !withoutSpace.includes(id);
  return others.some(isWorking) && voters.filter(isWorking).length >= majorityOf(voters.length);
}
