/**
 * Elections (§5.2; pre-vote and check-quorum: dissertation §9.6 and §6.2).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/types.ts";
import { handOverWhileBehind } from "./apply_lag.ts";
import { dropRemovedMembers } from "./followers.ts";
import { maybePromote, maybeUpgrade } from "./membership_change.ts";
import type { TimeoutNow } from "./messages.ts";
import { hasQuorum, voteResult } from "./quorum.ts";
import {
  becomeCandidate,
  becomeFollower,
  becomeLeader,
  becomePreCandidate,
  reportSoftState,
} from "./role.ts";
import type { ConsensusState } from "./state.ts";
import { handOverIfFull } from "./unfit_to_lead.ts";
import { checkWitnessIdle } from "./witness_replication.ts";

/** No leader was heard for an election timeout, or an election came to nothing. */
export function stepElectionTimer(state: ConsensusState): void {
  if (state.role === "leader") return;
  if (state.lease.promised || state.health.storageStalled) {
    // To stand is to vote for oneself, and a leader must be able to write.
    state.follower.leaderContact = false;
    state.outbox.arm("election");
    return;
  }
  if (!state.mayCampaign) {
    // A node without a vote has no use for an election; it waits to be contacted.
    state.follower.leaderContact = false;
    state.outbox.arm("election");
    return;
  }
  state.follower.turn = "none";
  startPreVote(state);
}

/**
 * It is this node's turn to succeed a leader that has been silent for an election timeout. It has
 * one, and its election timer runs on: where the turn comes to nothing, chance decides as ever.
 */
export function stepLeaderSilent(state: ConsensusState): void {
  if (state.follower.turn !== "awaited" || state.role !== "follower") return;
  if (state.leaderId === null || state.follower.leaderContact || state.lease.promised) return;
  // One that would only hand over leaves its turn to the next.
  if (
    !state.hasStateMachine || state.health.storageFull || state.health.storageStalled ||
    !state.mayCampaign
  ) return;
  state.follower.turn = "taken";
  startPreVote(state);
}

/**
 * This node has granted a pre-vote. On a long line, or with slow disks, an election takes longer
 * than a turn, and the next in turn would split the votes each time. So it leaves out its own turn;
 * and of two whose questions have crossed, the one with the smaller id goes on.
 */
export function yieldTurn(state: ConsensusState, to: NodeId): void {
  if (state.follower.turn === "taken" && state.role === "preCandidate") {
    if (to > state.nodeId) return;
    withdraw(state);
    // Grants are on their way, and would count if it asked again at once.
    state.outbox.arm("election");
  }
  state.follower.turn = "none";
}

function startPreVote(state: ConsensusState): void {
  becomePreCandidate(state);
  requestVotes(state, { preVote: true, leadershipTransfer: false });
  countVotes(state);
}

/** Stands no more, and waits for the next timeout; the term stays, so the vote stays. */
function withdraw(state: ConsensusState): void {
  state.role = "follower";
  state.candidate.votes = new Map();
  reportSoftState(state);
}

/**
 * The process of a peer is gone. If it is the leader's, there is nothing to wait for: this node
 * forgets it, so that it grants pre-votes, and stands itself where nobody before it in succession
 * did. Elections may start at any time, so the worst that a wrong word does is a pre-vote that the
 * others refuse; and a promise to the leader is kept all the same.
 */
export function stepPeerGone(state: ConsensusState, peer: NodeId): void {
  if (
    state.role !== "follower" || ![state.leaderId, state.follower.failedLeaderId].includes(peer)
  ) {
    return;
  }
  state.follower.failedLeaderId = peer;
  state.follower.leaderContact = false;
  state.outbox.arm("succession");
}

/**
 * A peer can be asked. Where this node has heard of no leader since its start, there may be none:
 * once a quorum can be asked it stands by pre-vote, in its turn, instead of waiting for an election
 * timeout. If somebody leads, those who hear it refuse, and nothing has happened; a promise of this
 * node is kept as ever.
 */
export function stepPeerReached(state: ConsensusState, peer: NodeId): void {
  state.leader.progress.get(peer)?.connected();
  if (!state.follower.awaitsFirstLeader) return;
  state.follower.connectedPeers.add(peer);
  if (!state.mayCampaign) return;
  const { latest: { configuration } } = state.membership;
  const canAsk = hasQuorum(
    configuration,
    (id) => id === state.nodeId || state.follower.connectedPeers.has(id),
  );
  if (canAsk) state.outbox.arm("succession");
}

/**
 * It is this node's turn to succeed the leader that is gone, or to be the first one. Votes may be
 * split all the same, or those that were asked not be there yet: so it gets another turn, later
 * each time, until somebody leads or has its vote, who gets other turns as well. A candidate that
 * nobody has refused goes on: its votes may only take long.
 */
export function stepSuccessionTimer(state: ConsensusState): void {
  const { role, leaderId, votedFor, nodeId } = state;
  const { failedLeaderId } = state.follower;
  if (role === "leader" || (leaderId !== null && leaderId !== failedLeaderId)) return;
  // It would only hand over to one of those who stand now.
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
 * The leader wants this node to lead (dissertation §3.10): it stands at once, without asking by
 * pre-vote first, for the others hear a leader, and it is that leader which asks. Its promise to
 * that leader binds the node no longer either.
 */
export function receiveTimeoutNow(state: ConsensusState, from: NodeId, message: TimeoutNow): void {
  // One of another term is late: who leads has changed since, or is not known here yet.
  if (message.term !== state.currentTerm) return;
  if (state.role === "leader" || (state.leaderId !== null && state.leaderId !== from)) return;
  if (!state.mayCampaign || state.health.storageStalled) return;
  campaign(state, { leadershipTransfer: true });
}

/** Stands for election in the next term. */
function campaign(
  state: ConsensusState,
  options: { readonly leadershipTransfer: boolean },
): void {
  becomeCandidate(state);
  requestVotes(state, { preVote: false, ...options });
  countVotes(state);
}

/** The promise to a leader, or one from before this node's start, has run out. */
export function stepPromiseTimer(state: ConsensusState): void {
  state.lease.promised = false;
}

/** One election timeout has passed since the leader was heard. */
export function stepLeaderContactTimer(state: ConsensusState): void {
  state.follower.leaderContact = false;
  state.follower.turn = "awaited";
}

/** Leader: steps down where no quorum answered for an election timeout (dissertation §6.2). */
export function stepQuorumTimer(state: ConsensusState): void {
  if (state.role !== "leader") return;
  const active = hasQuorum(state.membership.latest.configuration, (id) => {
    return id === state.nodeId || (state.leader.progress.get(id)?.recentlyActive ?? false);
  });
  if (!active) {
    becomeFollower(state, state.currentTerm, null);
    return;
  }
  dropRemovedMembers(state);
  for (const progress of state.leader.progress.values()) progress.quorumChecked();
  checkWitnessIdle(state);
  state.change.mayAutomaticChangeWait = true;
  state.leader.catchUpIndex = state.log.lastIndex;
  maybePromote(state);
  maybeUpgrade(state);
  handOverIfFull(state);
  handOverWhileBehind(state);
  state.outbox.arm("quorum");
}

/** Acts on the votes as they stand. */
export function countVotes(state: ConsensusState): void {
  assert(
    state.role === "candidate" || state.role === "preCandidate",
    () => `a ${state.role} counts no votes`,
  );
  const result = voteResult(state.membership.latest.configuration, state.candidate.votes);
  if (result === "pending") return;
  if (result === "lost") return withdraw(state);
  if (state.role === "preCandidate") {
    campaign(state, { leadershipTransfer: false });
  } else {
    becomeLeader(state);
  }
}

/**
 * Asks every voter. The request goes out in the record of effects that carries the own vote as hard
 * state, so that it is durable before anybody hears of it.
 */
function requestVotes(
  state: ConsensusState,
  options: { readonly preVote: boolean; readonly leadershipTransfer: boolean },
): void {
  const { voters, votersOld } = state.membership.latest.configuration;
  const asked = new Set([...voters, ...votersOld].map((member) => member.id));
  asked.delete(state.nodeId);
  for (const to of asked) {
    state.outbox.send(to, {
      type: "requestVoteRequest",
      term: options.preVote ? state.currentTerm + 1 : state.currentTerm,
      lastLogIndex: state.log.lastIndex,
      lastLogTerm: state.log.lastTerm,
      ...options,
    });
  }
}
