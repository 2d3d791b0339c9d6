/**
 * The leave of a member: it hands leadership over, and gives its place up. Where a spare has caught
 * up, that gets the vote in the same change, so the cluster never has a voter less.
 *
 * The leader judges who has caught up and is sound, and refuses what would lose the quorum.
 *
 * @module
 */
import { NotFoundError, RefusedError } from "../../base/errors.ts";
import { sleep } from "../../base/runtime/next_turn.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { RaftClient } from "../raft_client.ts";
import type { ClusterMember, Membership } from "../administration/membership.ts";

/** A leader that is new has to hear from the spares first: so often each is offered to it. */
const OFFERS_MAX = 3;

/** The pause between two offers, in milliseconds. */
const OFFER_PAUSE_MS = 100;

type Cluster = Pick<RaftClient, "changeMembership" | "transferLeadership">;

/** Who leaves, and by when. */
export interface LeaveOptions {
  readonly id: NodeId;
  /** The members, as the leader has said them just now. */
  readonly membership: Membership;
  readonly clock: Clock;
  /** The time for all of it, in milliseconds. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** A member has left. */
export interface LeaveOutcome {
  /** The spare that has its vote now; null where none has. */
  readonly heir: NodeId | null;
  /** The index of the configuration without it. */
  readonly configurationIndex: Index;
}

/**
 * Has a member leave.
 *
 * @throws {RefusedError} If it is the last voter, or too few others would be up.
 * @throws {RaftError} It has not left, or nobody knows: see `applied`.
 */
export async function leaveCluster(cluster: Cluster, options: LeaveOptions): Promise<LeaveOutcome> {
  const { id, membership, clock, timeoutMs, signal } = options;
  const endMs = clock.nowMs() + timeoutMs;
  const within = (part = 1) => ({
    timeoutMs: Math.max(1, part * (endMs - clock.nowMs())),
    ...(signal && { signal }),
  });
  const heirs = heirsOf(membership, id);
  if (membership.leaderId === id && hasSuccessor(membership, heirs)) {
    // A leader that is removed hands over as well, but only to one that has every entry just then.
    await cluster.transferLeadership(within(1 / 2)).catch(() => {});
  }
  const remove = { action: "remove", id } as const;
  for (let offer = 0; offer < OFFERS_MAX && heirs.length > 0; offer += 1) {
    if (offer > 0) await sleep(clock, Math.min(OFFER_PAUSE_MS, within(1 / 4).timeoutMs));
    for (const { id: heir } of heirs) {
      const changes = [{ action: "promote", id: heir }, remove] as const;
      const outcome = await cluster.changeMembership(changes, within()).catch((error) => {
        // It is behind or unfit, or has left itself.
        if (error instanceof RefusedError || error instanceof NotFoundError) return null;
        throw error;
      });
      if (outcome !== null) return { heir, configurationIndex: outcome.configurationIndex };
    }
  }
  const { configurationIndex } = await cluster.changeMembership([remove], within());
  return { heir: null, configurationIndex };
}

/** The spares that may get the vote of `id`, the furthest first. Nobody gets a witness's. */
export function heirsOf(membership: Membership, id: NodeId): ClusterMember[] {
  const { members, spares = [], witness } = membership;
  if (id === witness?.id || !members.some((one) => one.id === id && one.voter)) return [];
  return furthestFirst(
    membership,
    members.filter((one) => one.reachable && spares.includes(one.id)),
  );
}

/** Sorts members: those with a current state machine first, then those with the longer log. */
export function furthestFirst(
  { applyBehind = [] }: Membership,
  members: readonly ClusterMember[],
): ClusterMember[] {
  const rank = ({ id }: ClusterMember): number => Number(applyBehind.includes(id));
  return [...members].sort((a, b) => rank(a) - rank(b) || b.matchIndex - a.matchIndex);
}

/** Whether another voter can lead, and will have a quorum: a refusal is to change nothing. */
function hasSuccessor({ members, leaderId }: Membership, heirs: readonly ClusterMember[]): boolean {
  const others = members.filter(({ id, voter }) => voter && id !== leaderId);
  const voters = [...others, ...heirs.slice(0, 1)];
  return others.some(({ reachable }) => reachable) &&
    2 * voters.filter(({ reachable }) => reachable).length > voters.length;
}
