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

/** Handles an election timeout: no leader has contacted this node, or an election had no winner. */
export function stepElectionTimer(state: ConsensusState): void {
  if (state.role === "leader") return;
  if (state.lease.promised || state.health.storageStalled) {
    // Do not campaign. A self-vote would break the lease promise, and a node with stalled storage
    // cannot work as leader.
    state.follower.leaderContact = false;
    state.outbox.arm("election");
    return;
  }
  if (!state.mayCampaign) {
    // This node may not campaign, for example because it is a learner. Keep waiting for a leader.
    state.follower.leaderContact = false;
    state.outbox.arm("election");
    return;
  }
  state.follower.turn = "none";
  startPreVote(state);
}

/**
 * Starts an early pre-vote after the leader has been unreachable for one election timeout.
 *
 * The voters take turns in id order, and the driver sends this input when it is this node's turn.
 * Each node gets one turn. The randomized election timer keeps running as a fallback.
 */
export function stepLeaderSilent(state: ConsensusState): void {
  if (state.follower.turn !== "awaited" || state.role !== "follower") return;
  if (state.leaderId === null || state.follower.leaderContact || state.lease.promised) return;
  // Skip the turn if this node cannot serve as leader. It would only have to transfer leadership.
  if (
    !state.hasStateMachine || state.health.storageFull || state.health.storageStalled ||
    !state.mayCampaign
  ) return;
  state.follower.turn = "taken";
  startPreVote(state);
}

/**
 * Gives up this node's turn for an early pre-vote, because it has granted a pre-vote to `to`.
 *
 * With a slow network or slow disks, an election takes longer than one turn, so the next node in
 * turn would split the vote every time. If two nodes have started their pre-votes concurrently, the
 * node with the lower id continues.
 */
export function yieldTurn(state: ConsensusState, to: NodeId): void {
  if (state.follower.turn === "taken" && state.role === "preCandidate") {
    if (to > state.nodeId) return;
    withdraw(state);
    // Reset the timer. Grants for the canceled pre-vote are still in flight, and would count for a
    // new pre-vote that started immediately.
    state.outbox.arm("election");
  }
  state.follower.turn = "none";
}

function startPreVote(state: ConsensusState): void {
  becomePreCandidate(state);
  requestVotes(state, { preVote: true, leadershipTransfer: false });
  countVotes(state);
}

/** Abandons the campaign and waits for the next timeout. The term and the vote stay unchanged. */
function withdraw(state: ConsensusState): void {
  state.role = "follower";
  state.candidate.votes = new Map();
  reportSoftState(state);
}

/**
 * Handles a report that a peer's process has exited. If the peer is the leader, there is no need to
 * wait for the election timeout. This node starts granting pre-votes, and campaigns when its
 * `succession` timer expires.
 *
 * A false report is harmless: at worst it causes a pre-vote that the other nodes reject. A lease
 * promise to the leader still applies.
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
 * Handles a new connection to a peer, which can speed up the first election after startup.
 *
 * If this node has not seen a leader yet and is connected to a quorum, it arms the `succession`
 * timer to start a pre-vote before the election timeout. If a leader exists, its followers reject
 * the pre-vote and nothing changes. A lease promise of this node still applies.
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
 * Starts an early pre-vote, to replace a leader whose process has exited or to elect the first
 * leader after startup.
 *
 * The attempt can fail because of a split vote or because peers are not ready. The node therefore
 * retries with backoff until there is a leader, or until it has voted for another candidate, which
 * retries in the same way. A candidate that has received no rejection keeps waiting, because its
 * votes may just be slow.
 */
export function stepSuccessionTimer(state: ConsensusState): void {
  const { role, leaderId, votedFor, nodeId } = state;
  const { failedLeaderId } = state.follower;
  if (role === "leader" || (leaderId !== null && leaderId !== failedLeaderId)) return;
  // A witness does not campaign early. It would only have to transfer leadership to a server.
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
 * Starts an election immediately at the leader's request (dissertation §3.10).
 *
 * The node skips the pre-vote, which the other nodes would reject because they still have a leader.
 * The request also releases this node from its lease promise to that leader.
 */
export function receiveTimeoutNow(state: ConsensusState, from: NodeId, message: TimeoutNow): void {
  // Ignore a TimeoutNow from another term. Either it is stale, or this node does not know the
  // leader of that term yet.
  if (message.term !== state.currentTerm) return;
  if (state.role === "leader" || (state.leaderId !== null && state.leaderId !== from)) return;
  if (!state.mayCampaign || state.health.storageStalled) return;
  campaign(state, { leadershipTransfer: true });
}

/** Starts an election in the next term. */
function campaign(
  state: ConsensusState,
  options: { readonly leadershipTransfer: boolean },
): void {
  becomeCandidate(state);
  requestVotes(state, { preVote: false, ...options });
  countVotes(state);
}

/** Ends the lease promise not to vote. The promise may date from before a restart. */
export function stepPromiseTimer(state: ConsensusState): void {
  state.lease.promised = false;
}

/** Called one election timeout after the last message from the leader. */
export function stepLeaderContactTimer(state: ConsensusState): void {
  state.follower.leaderContact = false;
  state.follower.turn = "awaited";
}

/**
 * Runs on the leader once per election timeout. Steps down if no quorum has responded in that time
 * (check-quorum, dissertation §6.2). Otherwise runs the leader's periodic tasks.
 */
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

/** Counts the votes received so far, and changes role if the election or pre-vote is decided. */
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
 * Sends a vote request to every other voter. For a real election, the requests are in the same
 * `Effects` record as the hard state, so the self-vote is durable before they are sent.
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
