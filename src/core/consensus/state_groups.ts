/**
 * The field groups of {@linkcode ConsensusState}: one for each role, and one for each extension of
 * Raft. role.ts resets individual fields when the role changes.
 *
 * @module
 */
import type { Configuration, Index, Member, NodeId } from "../../base/types.ts";
import type { Progress } from "./progress.ts";

export class FollowerState {
  /** True for one election timeout after a message from the leader (§6). */
  leaderContact = false;
  /** The log is known to match the current leader's log up to this index. */
  verifiedIndex: Index = 0;
  /** The highest confirmation round received from the leader. */
  leaderReadSequence = 0;
  leaderSession = 0;
  /** True if an acknowledgement must be sent after the next log sync. */
  acknowledgementDue = false;
  /** The index of the snapshot that the state machine is restoring, or 0. */
  restoringIndex: Index = 0;
  /** The id of the current term's leader if its process has exited, otherwise 0. */
  failedLeaderId: NodeId = 0;
  /** The status of this node's single early pre-vote (see `stepLeaderSilent`). */
  turn: "none" | "awaited" | "taken" = "none";
  /** True from startup until the node sees a leader or casts a vote. */
  awaitsFirstLeader = true;
  /** The connected peers. Tracked only while `awaitsFirstLeader` is true. */
  readonly connectedPeers = new Set<NodeId>();
}

export class CandidateState {
  /** The responses so far, including the node's own vote. */
  votes = new Map<NodeId, boolean>();
}

export class LeaderState {
  /** One entry for every other member. Empty unless this node is the leader. */
  progress = new Map<NodeId, Progress>();
  /** Removed members that stay in `progress` until they learn of their removal. */
  removedMembers = new Map<NodeId, Member>();
  termStartIndex: Index = 0;
  /** The last index at the previous quorum check. A follower with this entry is caught up. */
  catchUpIndex: Index = 0;
  /** The sizes of the uncommitted proposals, oldest first. */
  uncommitted: { readonly lastIndex: Index; readonly bytes: number }[] = [];
  uncommittedBytes = 0;
  /** Counts heartbeats, to rotate which followers must respond. */
  heartbeatCount = 0;
  /** These flags apply to the next `Effects` record. */
  heartbeatDue = false;
  commitNoticeDue = false;
  commitNoticeArmed = false;
  /** True if the state machine has lagged continuously since this node won its election. */
  isBehindSinceElection = false;
  /** On a witness that is leader: `heartbeatCount` when it last sent TimeoutNow, or -1. */
  lastHandoverHeartbeat = -1;
}

/** See confirmation.ts. */
export class LeaseState {
  /** Each response to a leader promises not to vote for this long. 0 disables lease reads. */
  promiseMs = 0;
  /** While this is true, the node neither votes nor campaigns, except in a leadership transfer. */
  promised = false;
  /** True if the leader has sent TimeoutNow in this term (see `sendTimeoutNow`). */
  isRevoked = false;
  /** The highest confirmation round for which a quorum has promised not to vote. */
  promisedRound = 0;
  /** The configuration to which the lease applies, and its first confirmation round. */
  configurationIndex: Index = -1;
  firstRound = 0;
}

/** See confirmation.ts. */
export class AgeProofState {
  /** The latest age token from this node's clock, or 0 if there is none. */
  latestToken = 0;
  /** On the leader: the confirmation round that will prove the pending tokens, or 0. */
  round = 0;
  /** The leader's own token that `round` will prove, and its latest proven token. */
  pendingToken = 0;
  provenToken = 0;
}

/** The leader's current membership change. See membership_change.ts. */
export class MembershipChangeState {
  /** A requested change that is in the log. It completes when `index` is committed. */
  pending: { readonly source: unknown; readonly index: Index } | null = null;
  /** A change that blocks commits for at most `waitHeartbeatsLeft` while servers catch up. */
  waiting: WaitingChange | null = null;
  waitHeartbeatsLeft = 0;
  /** The length of the next wait, in heartbeats. Doubles after each wait that times out. */
  waitHeartbeats = 1;
  /** False if a wait has timed out since the last quorum check. */
  mayAutomaticChangeWait = true;
}

/** Local faults that affect leadership. See unfit_to_lead.ts and apply_lag.ts. */
export class LocalFaultState {
  /** True if a log sync is stalled or has failed. The node must not be leader. */
  storageStalled = false;
  /** True if the log cannot grow beyond its preallocated space. */
  storageFull = false;
  /** True if the state has diverged from the majority. The node must never be leader again. */
  stateDiverged = false;
  isApplyBehind = false;
}

export interface WaitingChange {
  readonly target: Configuration;
  /** Null if the leader started the change automatically. */
  readonly requester: { readonly source: unknown } | null;
}

/** A transfer stays pending after this node steps down, until the next leader is known. */
export interface PendingLeadershipTransfer {
  readonly target: NodeId;
  /** Opaque to the core. Returned in the outcome. */
  readonly source: unknown;
  /** True after TimeoutNow was sent. The target may then start an election at any time. */
  timeoutNowSent: boolean;
}

export interface LeaderRead {
  /** The follower that requested the read index, or 0 for a local read. */
  readonly from: NodeId;
  readonly readId: number;
}

/** A batch of reads that share one confirmation round. */
interface ReadRound {
  /** The commit index at the start of the round. */
  readonly readIndex: Index;
  /** Only acknowledgements with this `readSequence` or a higher one confirm the round. */
  readonly readSequence: number;
  readonly reads: readonly LeaderRead[];
}

/**
 * On the leader, a linearizable read waits for a confirmation round that started after the read
 * arrived (dissertation §6.4). On a follower, it waits for the leader's response.
 */
export class ReadQueue {
  /** On the leader: the reads that wait for the next round. */
  waiting: LeaderRead[] = [];
  /** On the leader: the round in progress. Only one runs at a time, so new reads are batched. */
  round: ReadRound | null = null;
  /** On the leader: the number of the latest confirmation round. It increases within a term. */
  readSequence = 0;
  /** On a follower: the ids of the reads that wait for a ReadIndex response. */
  readonly asked = new Set<number>();

  dropReadsFrom(peer: NodeId): void {
    this.waiting = this.waiting.filter((read) => read.from !== peer);
    const round = this.round;
    if (round === null) return;
    this.round = { ...round, reads: round.reads.filter((read) => read.from !== peer) };
  }

  drain(): LeaderRead[] {
    const reads = [...(this.round?.reads ?? []), ...this.waiting];
    this.round = null;
    this.waiting = [];
    this.readSequence = 0;
    return reads;
  }
}
