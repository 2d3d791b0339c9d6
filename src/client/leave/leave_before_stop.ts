/**
 * Removes a node from the cluster before it stops, for deployments in which its disk may be lost.
 * Other members may be stopping at the same time, so each step is planned from the leader's current
 * member list.
 *
 * 1. A voter transfers its vote to a spare that has caught up and is not stopping. The leader
 *    checks again that the spare has the data.
 * 2. While a spare is catching up, the voter waits. It keeps its vote, so the spare can continue to
 *    copy the data.
 * 3. A voter leaves without a replacement only if another voting server keeps running. Otherwise it
 *    remains a member. A removed node quarantines its data at its next start, so leaving would only
 *    reduce the number of disks from which the cluster can resume.
 *
 * @module
 */
import {
  ChangeInProgressError,
  NoQuorumError,
  NotFoundError,
  RefusedError,
  UnknownOutcomeError,
  UnreachableError,
} from "../../base/errors.ts";
import { pause } from "../../base/runtime/pause.ts";
import type { Clock } from "../../base/runtime/runtime.ts";
import type { Index, MemberChangeRequest, NodeId } from "../../base/types.ts";
import type { RaftClient } from "../raft_client.ts";
import { mostCaughtUpFirst, sparesFor } from "./leave_cluster.ts";
import type { ClusterMember, Membership } from "../administration/membership.ts";

const ROUND_PAUSE_MS = 50;

const PROBE_TIMEOUT_MS = 500;

/** The timeout of one membership change or leadership transfer. */
const STEP_TIMEOUT_MS = 2_000;

/** Stop waiting for a caught-up spare after this many refused promotions. It may be drained. */
const REJECTIONS_MAX = 3;

/** The rounds for which a stopping leader waits, so that stopping followers can leave first. */
const DEFERRALS_MAX = 10;

/** The share of the timeout that is reserved for leaving without a replacement. */
const RESERVE_FRACTION = 1 / 3;
const RESERVE_MS_MAX = 3_000;

/** After these errors the next round plans from a fresh member list. */
const RETRIED_ERRORS = [
  ChangeInProgressError,
  NoQuorumError,
  NotFoundError,
  UnknownOutcomeError,
  UnreachableError,
] as const;

type Cluster = Pick<RaftClient, "changeMembership" | "events" | "members" | "transferLeadership">;

export interface LeaveBeforeStopOptions {
  readonly id: NodeId;
  /** If true, the member gives up its vote but stays in the cluster as a spare. */
  readonly staysSpare?: boolean;
  /** Returns the server that should lead next because of its priority, or null. */
  readonly preferredSuccessor?: () => NodeId | null;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Removes a member that is about to stop. Resolves after the removal is committed.
 *
 * @throws {RefusedError} If the node must remain a member.
 * @throws {RaftError} If no leader confirmed the removal in time.
 */
export function leaveBeforeStop(cluster: Cluster, options: LeaveBeforeStopOptions): Promise<void> {
  return new LeaveBeforeStopTask(cluster, options).run();
}

type RoundResult = "left" | "again";

class LeaveBeforeStopTask {
  readonly #cluster: Cluster;
  readonly #options: LeaveBeforeStopOptions;
  readonly #deadlineMs: number;
  readonly #stoppingMembers = new Set<NodeId>();
  /** The refused promotions per spare, in the configuration with index `#rejectionsConfigIndex`. */
  readonly #promotionRejections = new Map<NodeId, number>();
  #rejectionsConfigIndex: Index = 0;
  #deferralCount = 0;
  #hasTriedTransfer = false;

  constructor(cluster: Cluster, options: LeaveBeforeStopOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#deadlineMs = options.clock.nowMs() + options.timeoutMs;
  }

  async run(): Promise<void> {
    const { id } = this.#options;
    for (;;) {
      const membership = await this.#cluster.members(this.#requestOptions(Infinity));
      const { isJoint, configurationIndex, commitIndex, members } = membership;
      if (!isJoint && configurationIndex <= commitIndex) {
        const own = members.find((member) => member.id === id);
        if (own === undefined || (this.#options.staysSpare && !own.voter)) return;
        const result = own.voter
          ? await this.#tryLeaveAsVoter(membership)
          : await this.#removeAndPromoteSpare(membership);
        if (result === "left") return;
      }
      await pause(ROUND_PAUSE_MS, this.#options);
      if (this.#remainingMs > ROUND_PAUSE_MS) continue;
      throw new RefusedError(`Node ${id} could not leave the cluster before the stop timeout`, []);
    }
  }

  async #tryLeaveAsVoter(membership: Membership): Promise<RoundResult> {
    const { id, timeoutMs } = this.#options;
    const { members, commitIndex, leaderId, witness } = membership;
    const candidates = this.#promotableLearners(membership);
    // Do not require the commit index, because under load a spare is usually one batch behind.
    const standbys = sparesFor(membership, id).filter((spare) =>
      candidates.includes(spare) && spare.matchIndex >= membership.configurationIndex
    );
    const reserveMs = Math.min(RESERVE_MS_MAX, RESERVE_FRACTION * timeoutMs);
    const mayWait = candidates.length > 0 && this.#remainingMs > reserveMs;
    if (mayWait && standbys.length === 0 && id !== witness?.id) return "again";
    const servers = members.filter((member) =>
      member.voter && member.reachable && member.id !== id && member.id !== witness?.id
    );
    await Promise.all([...servers, ...standbys].map((member) => this.#probeForShutdown(member)));
    const staying = servers.filter((server) => !this.#stoppingMembers.has(server.id));
    if (leaderId === id && servers.length > 0) {
      const preferredId = this.#options.preferredSuccessor?.();
      const target = staying.find((server) => server.id === preferredId) ??
        mostCaughtUpFirst(membership, staying)[0];
      if (target !== undefined && !this.#hasTriedTransfer) {
        return await this.#transferLeadership(target.id);
      }
      // All other servers are stopping too, so let a follower leave first. Its replacement can then
      // receive the leadership without an election timeout.
      const defers = staying.length === 0 && standbys.length > 0 && mayWait;
      if (defers && (this.#deferralCount += 1) <= DEFERRALS_MAX) return "again";
    }
    for (const standby of standbys.filter((spare) => !this.#stoppingMembers.has(spare.id))) {
      const result = await this.#removeAndPromoteSpare(membership, standby.id).catch((error) => {
        if (error instanceof RefusedError) return null;
        throw error;
      });
      if (result !== null) return result;
      if (standby.matchIndex < commitIndex) continue;
      this.#promotionRejections.set(
        standby.id,
        (this.#promotionRejections.get(standby.id) ?? 0) + 1,
      );
    }
    if (staying.length > 0 && (!mayWait || id === witness?.id)) {
      return await this.#removeAndPromoteSpare(membership);
    }
    if (candidates.length > 0) return "again";
    throw new RefusedError(
      `Node ${id} remains a member because no other voting server or spare would be left running`,
      [],
    );
  }

  /** Returns the learners that can become voters after they catch up. */
  #promotableLearners({ members, spares = [], configurationIndex }: Membership): ClusterMember[] {
    if (configurationIndex !== this.#rejectionsConfigIndex) this.#promotionRejections.clear();
    this.#rejectionsConfigIndex = configurationIndex;
    return members.filter(({ id, reachable, isPromoted }) =>
      reachable && (isPromoted || spares.includes(id)) && !this.#stoppingMembers.has(id) &&
      (this.#promotionRejections.get(id) ?? 0) < REJECTIONS_MAX
    );
  }

  /** A member that does not respond is assumed to keep running. */
  async #probeForShutdown({ id, address }: ClusterMember): Promise<void> {
    if (this.#stoppingMembers.has(id)) return;
    const within = this.#requestOptions(Math.min(PROBE_TIMEOUT_MS, this.#remainingMs / 2));
    const answer = await this.#cluster.events({ ...within, endpoint: address }).catch(() => null);
    if (answer?.nodeId !== id) return;
    if (answer.events.some(({ name }) => name === "stopping")) this.#stoppingMembers.add(id);
  }

  /** A removed leader also transfers leadership, but only if a follower has every entry. */
  async #transferLeadership(target: NodeId): Promise<RoundResult> {
    this.#hasTriedTransfer = true;
    const within = this.#requestOptions(Math.min(STEP_TIMEOUT_MS, this.#remainingMs / 2));
    await this.#cluster.transferLeadership({ ...within, target }).catch(() => {});
    return "again";
  }

  /** Removes the member and promotes the spare `standby` in one membership change. */
  async #removeAndPromoteSpare({ members }: Membership, standby?: NodeId): Promise<RoundResult> {
    const { id } = this.#options;
    // A `setAddress` with a voter's current address changes nothing, but fails if that voter has
    // left. Without this precondition, voters that stop together would all
    // promote the same spare and shrink the cluster to that one node.
    const preconditions = members.filter((member) => member.voter && member.id !== id)
      .map(({ id, address }): MemberChangeRequest => ({ action: "setAddress", id, address }));
    const leaves: MemberChangeRequest[] = this.#options.staysSpare
      ? [{ action: "demote", id }, { action: "addSpare", id }]
      : [{ action: "remove", id }];
    const changes: MemberChangeRequest[] = [
      ...preconditions,
      ...(standby === undefined ? [] : [{ action: "promote", id: standby } as const]),
      ...leaves,
    ];
    try {
      // The node must be able to rejoin at its next start.
      const options = { ...this.#requestOptions(STEP_TIMEOUT_MS), isAutomatic: true };
      await this.#cluster.changeMembership(changes, options);
      return "left";
    } catch (error) {
      if (RETRIED_ERRORS.some((kind) => error instanceof kind)) return "again";
      throw error;
    }
  }

  get #remainingMs(): number {
    return this.#deadlineMs - this.#options.clock.nowMs();
  }

  #requestOptions(
    timeoutMsMax: number,
  ): { readonly timeoutMs: number; readonly signal: AbortSignal } {
    const timeoutMs = Math.max(1, Math.min(timeoutMsMax, this.#remainingMs));
    return { timeoutMs, signal: this.#options.signal };
  }
}
