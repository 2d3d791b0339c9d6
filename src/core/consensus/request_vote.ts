/**
 * Handles RequestVote requests and responses (Figure 2 of the Raft paper), including pre-votes.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/types.ts";
import { countVotes, yieldEarlyPreVote } from "./election.ts";
import type { RequestVoteRequest, RequestVoteResponse } from "./messages.ts";
import { becomeFollower, endStartupElection } from "./role.ts";
import type { ConsensusState } from "./state.ts";
import { campaignIfWitness } from "./witness.ts";

export function receiveRequestVoteRequest(
  state: ConsensusState,
  from: NodeId,
  request: RequestVoteRequest,
): void {
  // "If a server receives a RequestVote within the minimum election timeout of hearing from a
  // current leader, it does not update its term or grant its vote (§6)."
  if ((hasLeaderContact(state) || state.lease.promised) && !request.leadershipTransfer) {
    return respond(state, from, { granted: false, request });
  }
  // A node that has not joined yet must not vote. Learners and removed nodes do vote, because the
  // candidate may have a newer configuration in which they are voters.
  if (!state.hasJoined) {
    return respond(state, from, { granted: false, request });
  }
  if (request.preVote) {
    // A pre-vote must not change the term, the vote or the election timer. Stalled storage could
    // not persist the real vote, but a full disk can, because that space is preallocated.
    const granted = request.term > state.currentTerm && isUpToDate(state, request) &&
      (!state.health.storageStalled || state.health.storageFull);
    respond(state, from, { granted, request });
    if (granted) yieldEarlyPreVote(state, from);
  } else {
    // "If RPC request or response contains term T > currentTerm: set currentTerm = T, convert to
    // follower (§5.1)."
    if (request.term > state.currentTerm) becomeFollower(state, request.term, null);
    respond(state, from, { granted: maybeGrantVote(state, from, request), request });
  }
  if (!hasLeaderContact(state) && !isUpToDate(state, request)) campaignIfWitness(state);
}

export function receiveRequestVoteResponse(
  state: ConsensusState,
  from: NodeId,
  response: RequestVoteResponse,
): void {
  const electionTerm = response.preVote ? state.currentTerm + 1 : state.currentTerm;
  const expectedRole = response.preVote ? "preCandidate" : "candidate";
  if (!response.voteGranted && response.term > state.currentTerm) {
    return becomeFollower(state, response.term, null);
  }
  if (state.role !== expectedRole) return;
  // Ignore a grant from an earlier election.
  if (response.voteGranted && response.term !== electionTerm) return;
  // A rejection never overwrites a grant, because it may be from an earlier election.
  if (response.voteGranted || !state.candidate.votes.has(from)) {
    state.candidate.votes.set(from, response.voteGranted);
  }
  countVotes(state);
}

function maybeGrantVote(state: ConsensusState, from: NodeId, request: RequestVoteRequest): boolean {
  // 1. Reply false if term < currentTerm (§5.1).
  if (request.term < state.currentTerm) return false;
  assert(
    request.term === state.currentTerm,
    "the term of the vote request is not the current term",
  );
  // 2. If votedFor is null or candidateId, and candidate's log is at least as up-to-date as
  //    receiver's log, grant vote (§5.2, §5.4).
  if (state.votedFor !== 0 && state.votedFor !== from) return false;
  if (!isUpToDate(state, request)) return false;
  endStartupElection(state);
  if (state.votedFor === 0) {
    state.votedFor = from;
    state.outbox.effects.hardState = { currentTerm: state.currentTerm, votedFor: from };
  }
  state.outbox.arm("election");
  return true;
}

/** The election restriction (§5.4.1). */
function isUpToDate(state: ConsensusState, request: RequestVoteRequest): boolean {
  const { lastTerm, lastIndex } = state.log;
  if (request.lastLogTerm !== lastTerm) return request.lastLogTerm > lastTerm;
  return request.lastLogIndex >= lastIndex;
}

function hasLeaderContact(state: ConsensusState): boolean {
  // Check-quorum makes a leader step down if it loses its quorum.
  return state.role === "leader" || (state.leaderId !== null && state.follower.leaderContact);
}

function respond(
  state: ConsensusState,
  to: NodeId,
  options: { readonly granted: boolean; readonly request: RequestVoteRequest },
): void {
  const { granted, request } = options;
  state.outbox.send(to, {
    type: "requestVoteResponse",
    term: granted && request.preVote ? request.term : state.currentTerm,
    voteGranted: granted,
    preVote: request.preVote,
  });
}
