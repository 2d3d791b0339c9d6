/**
 * Elections (§5.2; pre-vote and check-quorum: dissertation §9.6 and §6.2).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/types.ts";
import { transferIfBehind } from "./apply_lag.ts";
import { dropRemovedMembers } from "./followers.ts";
import { maybePromote, maybeUpgrade } from "./membership_change.ts";
import type { RequestVoteRequest, TimeoutNow } from "./messages.ts";
import { hasQuorum, voteResult } from "./quorum.ts";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  reportSoftState,
} from "./role.ts";
import type { ConsensusState } from "./state.ts";
import { transferIfDiskFull } from "./unfit_to_lead.ts";
import { checkWitnessIdle } from "./witness_replication.ts";

type VoteKind = Pick<RequestVoteRequest, "preVote" | "leadershipTransfer">;

/** Handles the election timeout: starts a pre-vote, unless this node must not campaign now. */
export function stepElectionTimer(state: ConsensusState): void {
  if (state.role === "leader") return;
  if (state.lease.promised || state.health.storageStalled || !state.mayCampaign) {
    // A self-vote would break the lease promise, and a node with stalled storage cannot lead.
    state.follower.leaderContact = false;
    state.outbox.arm("election");
    return;
  }
  state.follower.turn = "none";
  startPreVote(state);
}

/**
 * Starts an early pre-vote after the leader has been unreachable for one election timeout. Each
 * voter gets one turn, in id order. The randomized election timer keeps running as a fallback.
 */
export function stepLeaderSilent(state: ConsensusState): void {
  if (state.follower.turn !== "awaited" || state.role !== "follower") return;
  if (state.leaderId === null || state.follower.leaderContact || state.lease.promised) return;
  // Skip the turn if this node would only have to transfer leadership again.
  if (
    !state.hasStateMachine || state.health.storageFull || state.health.storageStalled ||
    !state.mayCampaign
  ) return;
  state.follower.turn = "taken";
  startPreVote(state);
}

/**
 * Gives up this node's early pre-vote, because it has granted a pre-vote to `to`. Otherwise, if an
 * election takes longer than one turn, the next node would split the vote every time. Of two
 * concurrent pre-votes, the one with the lower node id continues.
 */
export function yieldEarlyPreVote(state: ConsensusState, to: NodeId): void {
  if (state.follower.turn === "taken" && state.role === "preCandidate") {
    if (to > state.nodeId) return;
    abandonCampaign(state);
    // Grants for the canceled pre-vote are still in flight, and would count for an immediate retry.
    state.outbox.arm("election");
  }
  state.follower.turn = "none";
}

function startPreVote(state: ConsensusState): void {
  becomePreCandidate(state);
  requestVotes(state, { preVote: true, leadershipTransfer: false });
  countVotes(state);
}

/** Abandons the campaign. The term and the vote stay unchanged. */
function abandonCampaign(state: ConsensusState): void {
  state.role = "follower";
  state.candidate.votes = new Map();
  reportSoftState(state);
}

/**
 * Handles the report that the process of `peer` has exited. If the leader's process has exited,
 * this node grants pre-votes and campaigns without waiting for the election timeout. A false report
 * at worst causes a pre-vote that the other nodes reject. A lease promise still applies.
 */
export function stepPeerGone(state: ConsensusState, peer: NodeId): void {
  if (state.role !== "follower") return;
  if (peer !== state.leaderId && peer !== state.follower.failedLeaderId) return;
  state.follower.failedLeaderId = peer;
  state.follower.leaderContact = false;
  state.outbox.arm("succession");
}

/**
 * Speeds up the first election: a node that has not seen a leader starts an early pre-vote after it
 * has connected to a quorum. If a leader exists, its followers reject that pre-vote.
 */
export function stepPeerReached(state: ConsensusState, peer: NodeId): void {
  state.leader.progress.get(peer)?.connected();
  if (!state.follower.awaitsFirstLeader) return;
  state.follower.connectedPeers.add(peer);
  if (!state.mayCampaign) return;
  const { latest: { configuration } } = state.membership;
  const isQuorumConnected = hasQuorum(
    configuration,
    (id) => id === state.nodeId || state.follower.connectedPeers.has(id),
  );
  if (isQuorumConnected) state.outbox.arm("succession");
}

/**
 * Starts an early pre-vote, after the leader's process has exited or after startup.
 *
 * The node retries with backoff until there is a leader, or until it has voted for another
 * candidate, which retries in the same way. A candidate that has received no rejection keeps
 * waiting, because its votes may just be slow.
 */
export function stepSuccessionTimer(state: ConsensusState): void {
  const { role, leaderId, votedFor, nodeId } = state;
  const { failedLeaderId } = state.follower;
  if (role === "leader" || (leaderId !== null && leaderId !== failedLeaderId)) return;
  // A witness would only have to transfer leadership to a server.
  if (!state.hasStateMachine) return;
  const votedForOther = !state.follower.awaitsFirstLeader &&
    ![0, nodeId, failedLeaderId].includes(votedFor);
  if (votedForOther || state.lease.promised || state.health.storageStalled || !state.mayCampaign) {
    return;
  }
  const isRefused = [...state.candidate.votes.values()].includes(false);
  if (role !== "candidate" || isRefused) stepElectionTimer(state);
  state.outbox.arm("succession");
}

/**
 * Starts an election at the leader's request (dissertation §3.10), which also releases the lease
 * promise. There is no pre-vote, because nodes that still have a leader would reject it.
 */
export function receiveTimeoutNow(state: ConsensusState, from: NodeId, message: TimeoutNow): void {
  // The message is stale, or this node does not know the leader of that term yet.
  if (message.term !== state.currentTerm) return;
  if (state.role === "leader" || (state.leaderId !== null && state.leaderId !== from)) return;
  if (!state.mayCampaign || state.health.storageStalled) return;
  campaign(state, { leadershipTransfer: true });
}

function campaign(state: ConsensusState, options: Omit<VoteKind, "preVote">): void {
  becomeCandidate(state);
  requestVotes(state, { preVote: false, ...options });
  countVotes(state);
}

/**
 * Ends this node's lease promise, so that it may vote again. The promise may date from before a
 * restart.
 */
export function stepPromiseTimer(state: ConsensusState): void {
  state.lease.promised = false;
}

/**
 * Records that this follower has lost contact with the leader. Called one election timeout after
 * the last message from the leader.
 */
export function stepLeaderContactTimer(state: ConsensusState): void {
  state.follower.leaderContact = false;
  state.follower.turn = "awaited";
}

/**
 * Steps down if no quorum has responded for an election timeout (check-quorum, dissertation §6.2).
 * Otherwise runs the leader's periodic tasks.
 */
export function stepQuorumTimer(state: ConsensusState): void {
  if (state.role !== "leader") return;
  const active = hasQuorum(state.membership.latest.configuration, (id) => {
    return id === state.nodeId || (state.leader.progress.get(id)?.recentlyActive ?? false);
  });
  if (!active) return becomeFollower(state, state.currentTerm, null);
  dropRemovedMembers(state);
  for (const progress of state.leader.progress.values()) progress.quorumChecked(state.commitIndex);
  checkWitnessIdle(state);
  state.change.mayAutomaticChangeWait = true;
  state.leader.catchUpIndex = state.log.lastIndex;
  maybePromote(state);
  maybeUpgrade(state);
  transferIfDiskFull(state);
  transferIfBehind(state);
  state.outbox.arm("quorum");
}

/**
 * Acts on the votes so far: a won pre-vote starts the election, a won election makes this node the
 * leader, and a loss ends the campaign.
 */
export function countVotes(state: ConsensusState): void {
  const { role } = state;
  assert(role === "candidate" || role === "preCandidate", "a {} tried to count votes", role);
  const result = voteResult(state.membership.latest.configuration, state.candidate.votes);
  if (result === "pending") return;
  if (result === "lost") return abandonCampaign(state);
  if (role === "preCandidate") campaign(state, { leadershipTransfer: false });
  else becomeLeader(state);
}

/**
 * The requests share an `Effects` record with the hard state, so the self-vote is durable first.
 */
function requestVotes(state: ConsensusState, options: VoteKind): void {
  const { voters, votersOld } = state.membership.latest.configuration;
  const recipients = new Set([...voters, ...votersOld].map((member) => member.id));
  recipients.delete(state.nodeId);
  for (const to of recipients) {
    state.outbox.send(to, {
      type: "requestVoteRequest",
      term: options.preVote ? state.currentTerm + 1 : state.currentTerm,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
      ...options,
    });
  }
}
