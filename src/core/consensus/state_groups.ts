/**
 * The groups of {@linkcode ConsensusState}: one for each role, and one for each extension of Raft.
 * A core allocates each group once. role.ts resets individual fields when the role changes.
 *
 * @module
 */
import type { Configuration, Index, Member, NodeId } from "../../base/types.ts";
import type { Progress } from "./progress.ts";

/** The node's view of its leader. */
export class FollowerState {
  /** True for one election timeout after a leader's message; votes are refused meanwhile (§6). */
  leaderContact = false;
  /** The leader's requests have proved that both logs are equal up to this index. */
  verifiedIndex: Index = 0;
  /** The highest confirmation round received from the leader. */
  leaderReadSequence = 0;
  /** The replication session of the leader's requests. */
  leaderSession = 0;
  /** An acknowledgement waits for a log sync. */
  acknowledgementDue = false;
  /** The index of the snapshot that the state machine is restoring, or 0. */
  restoringIndex: Index = 0;
  /** The leader of the current term if its process has ended, or 0. */
  failedLeaderId: NodeId = 0;
  /** The node's single early attempt to replace an unreachable leader: see election.ts. */
  turn: "none" | "awaited" | "taken" = "none";
  /** True from startup until the node sees a leader or casts a vote. */
  awaitsFirstLeader = true;
  /** The connected peers. Tracked only during that time. */
  readonly connectedPeers = new Set<NodeId>();
}

/** The current election or pre-vote. */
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
  /** The last index at the previous quorum check. A follower that has it is keeping up. */
  catchUpIndex: Index = 0;
  /** The sizes of uncommitted proposals, oldest first. */
  uncommitted: { readonly lastIndex: Index; readonly bytes: number }[] = [];
  uncommittedBytes = 0;
  /** Counts heartbeats, to rotate which followers must respond. */
  heartbeatCount = 0;
  /** The next record of effects sends a message to every follower. */
  heartbeatDue = false;
  /** The next record of effects sends the commit index to the followers that lack it. */
  commitNoticeDue = false;
  commitNoticeArmed = false;
  /** The state machine was behind when the node won its election, and has not caught up. */
  isBehindSinceElection = false;
  /** The heartbeat count at a witness's last TimeoutNow, or -1. */
  lastHandoverHeartbeat = -1;
}

/** Lease reads: see confirmation.ts. */
export class LeaseState {
  /** How long each response to a leader promises not to vote. 0 disables lease reads. */
  promiseMs = 0;
  /**
   * A promise is in force, so the node neither votes nor campaigns. The exception is an election
   * that the leader itself requested.
   */
  promised = false;
  /** The leader sent TimeoutNow in this term, which ends its lease: see leadership_transfer.ts. */
  isRevoked = false;
  /** The highest round that was reported as covered by promises. */
  promisedRound = 0;
  /** The configuration that rounds count for, and the first round that started under it. */
  configurationIndex: Index = -1;
  firstRound = 0;
}

/** Proof of how old a node's state is: see confirmation.ts. */
export class AgeProofState {
  /** The latest token from this node's clock, or 0. */
  latestToken = 0;
  /** The leader's round that will prove the pending tokens, or 0. */
  round = 0;
  /** The leader's own token that this round will prove, and its latest proven token. */
  pendingToken = 0;
  provenToken = 0;
}

/** The leader's current membership change: see membership_change.ts. */
export class ChangeState {
  /** A requested change that is in the log. It completes when `index` is committed. */
  pending: { readonly source: unknown; readonly index: Index } | null = null;
  /** A change that has not started. It holds back the commit index for `waitHeartbeatsLeft`. */
  waiting: WaitingChange | null = null;
  waitHeartbeatsLeft = 0;
  /** The length of the next wait, in heartbeats. Doubles after each wait that times out. */
  waitHeartbeats = 1;
  /** Automatic changes may wait only if no wait has timed out since the last quorum check. */
  mayAutomaticChangeWait = true;
}

/** Local faults that affect leadership: see unfit_to_lead.ts and apply_lag.ts. */
export class HealthState {
  /** A log sync does not complete, so the node must not lead. */
  storageStalled = false;
  /** The log cannot grow beyond its preallocated space. */
  storageFull = false;
  /** The state machine differs from that of a majority, so the node must never lead again. */
  stateDiverged = false;
  isApplyBehind = false;
}

/** A change of the members that may begin once enough servers have what is committed. */
export interface WaitingChange {
  readonly target: Configuration;
  /** Who waits for its outcome; null where the leader makes it unasked. */
  readonly requester: { readonly source: unknown } | null;
}

/**
 * A transfer of leadership that this node began (dissertation §3.10). It outlives the leadership:
 * who leads next ends it.
 */
export interface Transfer {
  /** Who is to lead. */
  readonly target: NodeId;
  /** Handed back with the outcome; the core never looks inside. */
  readonly source: unknown;
  /** The target was asked to stand: from now on it may do so at any moment. */
  timeoutNowSent: boolean;
}

/** A read at the leader. */
export interface LeaderRead {
  /** The follower that asks, or 0 for a read of this node's own. */
  readonly from: NodeId;
  readonly readId: number;
}

/** Reads that one round of confirmation answers together. */
interface ReadRound {
  /** The commit index when the round was sent: taken first, confirmed after. */
  readonly readIndex: Index;
  /** Acknowledgements count from this readSequence on. */
  readonly readSequence: number;
  readonly reads: readonly LeaderRead[];
}

/**
 * Linearizable reads that wait (dissertation §6.4). At a leader: for a round of confirmation that
 * was sent after the read came. Elsewhere: for the leader's answer.
 */
export class ReadQueue {
  /** Leader: reads for the next round. */
  waiting: LeaderRead[] = [];
  /** Leader: the round under way; one at a time, so that reads gather for the next. */
  round: ReadRound | null = null;
  /** Leader: the number of the latest round; grows within a term. */
  readSequence = 0;
  /** Elsewhere: the reads that the leader was asked about. */
  readonly asked = new Set<number>();

  /** Forgets the reads that `peer` asked for: it restarted or gave up. */
  forget(peer: NodeId): void {
    this.waiting = this.waiting.filter((read) => read.from !== peer);
    const round = this.round;
    if (round === null) return;
    this.round = { ...round, reads: round.reads.filter((read) => read.from !== peer) };
  }

  /** Takes every read of the leader out. */
  drain(): LeaderRead[] {
    const reads = [...(this.round?.reads ?? []), ...this.waiting];
    this.round = null;
    this.waiting = [];
    this.readSequence = 0;
    return reads;
  }
}
