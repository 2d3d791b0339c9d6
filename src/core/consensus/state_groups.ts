/**
 * The field groups of {@linkcode ConsensusState}: one for each role, and one for each extension of
 * Raft. A core allocates each group once. role.ts resets individual fields when the role changes.
 *
 * @module
 */
import type { Configuration, Index, Member, NodeId } from "../../base/types.ts";
import type { Progress } from "./progress.ts";

/** The node's view of its leader. */
export class FollowerState {
  /**
   * True for one election timeout after a message from the leader. The node rejects vote requests
   * during that time (§6).
   */
  leaderContact = false;
  /** The log is known to match the current leader's log up to this index. */
  verifiedIndex: Index = 0;
  /** The highest confirmation round received from the leader. */
  leaderReadSequence = 0;
  /** The replication session of the leader's requests. */
  leaderSession = 0;
  /** True if an acknowledgement must be sent after the next log sync. */
  acknowledgementDue = false;
  /** The index of the snapshot that the state machine is restoring, or 0. */
  restoringIndex: Index = 0;
  /** The id of the current term's leader if its process has exited, otherwise 0. */
  failedLeaderId: NodeId = 0;
  /**
   * The status of this node's single early pre-vote after the leader became unreachable. See
   * `stepLeaderSilent` in election.ts.
   */
  turn: "none" | "awaited" | "taken" = "none";
  /** True from startup until the node sees a leader or casts a vote. */
  awaitsFirstLeader = true;
  /** The connected peers. Tracked only while `awaitsFirstLeader` is true. */
  readonly connectedPeers = new Set<NodeId>();
}

/** The state of the current election or pre-vote. */
export class CandidateState {
  /** The responses so far, including the node's own vote. */
  votes = new Map<NodeId, boolean>();
}

/** The leader's view of its followers and of its own term. */
export class LeaderState {
  /** One entry for every other member. Empty unless this node is the leader. */
  progress = new Map<NodeId, Progress>();
  /** Removed members that stay in `progress` until they learn of their removal. */
  removedMembers = new Map<NodeId, Member>();
  /** The index of the first entry of this term. */
  termStartIndex: Index = 0;
  /**
   * The leader's last index at the previous quorum check. A follower that has this entry counts as
   * caught up.
   */
  catchUpIndex: Index = 0;
  /** The sizes of the uncommitted proposals, oldest first. */
  uncommitted: { readonly lastIndex: Index; readonly bytes: number }[] = [];
  uncommittedBytes = 0;
  /** Counts heartbeats, to rotate which followers must respond. */
  heartbeatCount = 0;
  /** True if the next `Effects` record must send a heartbeat to the followers. */
  heartbeatDue = false;
  /** True if the next `Effects` record must send the commit index to the followers that lack it. */
  commitNoticeDue = false;
  commitNoticeArmed = false;
  /** True if the state machine has lagged continuously since this node won its election. */
  isBehindSinceElection = false;
  /** On a witness that is leader: `heartbeatCount` when it last sent TimeoutNow, or -1. */
  lastHandoverHeartbeat = -1;
}

/** The state for lease reads. See confirmation.ts. */
export class LeaseState {
  /**
   * With each response to a leader, this node promises not to vote for this many milliseconds. 0
   * disables lease reads.
   */
  promiseMs = 0;
  /**
   * True while a lease promise applies. The node then neither votes nor campaigns, except in a
   * leadership transfer.
   */
  promised = false;
  /**
   * True if the leader has sent TimeoutNow in this term, which revokes its lease. See
   * leadership_transfer.ts.
   */
  isRevoked = false;
  /** The highest confirmation round for which a quorum has promised not to vote. */
  promisedRound = 0;
  /**
   * The index of the configuration to which the lease applies, and the first confirmation round
   * under that configuration.
   */
  configurationIndex: Index = -1;
  firstRound = 0;
}

/** The state for age proofs, which bound how stale a node's data is. See confirmation.ts. */
export class AgeProofState {
  /** The latest age token from this node's clock, or 0 if there is none. */
  latestToken = 0;
  /**
   * On the leader: the confirmation round that will prove the pending tokens, or 0 if there is
   * none.
   */
  round = 0;
  /** The leader's own token that `round` will prove, and its latest proven token. */
  pendingToken = 0;
  provenToken = 0;
}

/** The leader's current membership change. See membership_change.ts. */
export class ChangeState {
  /** A requested change that is in the log. It completes when `index` is committed. */
  pending: { readonly source: unknown; readonly index: Index } | null = null;
  /**
   * A change that waits for servers to catch up before it starts. It blocks commits for at most
   * `waitHeartbeatsLeft` more heartbeats.
   */
  waiting: WaitingChange | null = null;
  waitHeartbeatsLeft = 0;
  /** The length of the next wait, in heartbeats. Doubles after each wait that times out. */
  waitHeartbeats = 1;
  /**
   * False if a wait has timed out since the last quorum check. Automatic changes must then not
   * block commits.
   */
  mayAutomaticChangeWait = true;
}

/** Local faults that affect leadership. See unfit_to_lead.ts and apply_lag.ts. */
export class HealthState {
  /** True if a log sync is stalled or has failed. The node must not be leader. */
  storageStalled = false;
  /** True if the log cannot grow beyond its preallocated space. */
  storageFull = false;
  /**
   * True if the state machine has diverged from the majority. The node must never be leader again.
   */
  stateDiverged = false;
  isApplyBehind = false;
}

/** A membership change that starts after enough servers have all committed entries. */
export interface WaitingChange {
  readonly target: Configuration;
  /**
   * The request that receives the outcome, or null if the leader started the change automatically.
   */
  readonly requester: { readonly source: unknown } | null;
}

/**
 * A leadership transfer that this node started (dissertation §3.10). It stays pending after this
 * node steps down, until the next leader is known.
 */
export interface Transfer {
  readonly target: NodeId;
  /** Opaque to the core. Returned in the outcome. */
  readonly source: unknown;
  /** True after TimeoutNow was sent. The target may then start an election at any time. */
  timeoutNowSent: boolean;
}

/** A linearizable read that waits on the leader. */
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
 * Pending linearizable reads (dissertation §6.4). On the leader, a read waits for a confirmation
 * round that started after the read arrived. On a follower, it waits for the leader's response.
 */
export class ReadQueue {
  /** On the leader: the reads that wait for the next round. */
  waiting: LeaderRead[] = [];
  /**
   * On the leader: the round in progress, or null. Only one round runs at a time, so new reads are
   * batched for the next round.
   */
  round: ReadRound | null = null;
  /** On the leader: the number of the latest confirmation round. It increases within a term. */
  readSequence = 0;
  /** On a follower: the ids of the reads that wait for a ReadIndex response. */
  readonly asked = new Set<number>();

  /** Drops the reads that `peer` requested, because its connection was lost. */
  forget(peer: NodeId): void {
    this.waiting = this.waiting.filter((read) => read.from !== peer);
    const round = this.round;
    if (round === null) return;
    this.round = { ...round, reads: round.reads.filter((read) => read.from !== peer) };
  }

  /** Removes and returns all reads that wait on the leader, and resets the round number. */
  drain(): LeaderRead[] {
    const reads = [...(this.round?.reads ?? []), ...this.waiting];
    this.round = null;
    this.waiting = [];
    this.readSequence = 0;
    return reads;
  }
}
