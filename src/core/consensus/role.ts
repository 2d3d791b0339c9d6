/**
 * Role transitions (Figure 4 of the Raft paper). Every change of term goes through these functions,
 * which also add the new hard state to the effects.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { EntryKind, type Index, type NodeId, type Term } from "../../base/types.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";
import { failReads, resetAgeProof } from "./confirmation.ts";
import { syncProgressMap } from "./followers.ts";
import { completeTransfer, failTransfer } from "./leadership_transfer.ts";
import { appendAsLeader } from "./own_entries.ts";
import type { ConsensusState } from "./state.ts";
import { appendUpgrade } from "./version_upgrade.ts";

export const NOT_LEADER: ChangeRefusal = refuse("not_leader", { code: "not_leader" });

/** The vote is cleared only if the term increases. */
export function becomeFollower(
  state: ConsensusState,
  term: Term,
  leaderId: NodeId | null,
): void {
  assert(
    term >= state.currentTerm,
    () => `the term would decrease from ${state.currentTerm} to ${term}`,
  );
  assert(leaderId !== state.nodeId, "a follower tried to follow itself");
  if (term > state.currentTerm) {
    state.currentTerm = term;
    state.votedFor = 0;
    state.outbox.effects.hardState = { currentTerm: term, votedFor: 0 };
    forgetLeader(state);
    // The node that started this term may lose its election, so schedule an early election.
    if (leaderId === null) state.outbox.arm("succession");
  }
  if (state.leaderId !== leaderId) forgetLeader(state);
  leaveLeadership(state);
  state.role = "follower";
  state.leaderId = leaderId;
  state.follower.failedLeaderId = 0;
  state.candidate.votes = new Map();
  state.outbox.arm("election");
  state.tracing?.traceTransition("BecomeFollower");
  if (leaderId !== null) {
    state.outbox.cancel("succession");
    endStartupElection(state);
    completeTransfer(state, leaderId);
  }
  reportSoftState(state);
}

/** Starts a pre-vote, which changes neither the term nor the vote (dissertation §9.6). */
export function becomePreCandidate(state: ConsensusState): void {
  assert(state.role !== "leader", "a leader tried to campaign");
  assert(state.mayCampaign, () => `node ${state.nodeId} tried to campaign without a vote`);
  forgetLeader(state);
  state.role = "preCandidate";
  state.leaderId = null;
  state.candidate.votes = new Map([[state.nodeId, true]]);
  // An early pre-vote is an extra attempt, so it must not reset the election timer.
  if (state.follower.turn !== "taken") state.outbox.arm("election");
  reportSoftState(state);
}

export function becomeCandidate(state: ConsensusState): void {
  assert(state.role !== "leader", "a leader tried to campaign");
  assert(state.mayCampaign, () => `node ${state.nodeId} tried to campaign without a vote`);
  forgetLeader(state);
  state.role = "candidate";
  endStartupElection(state);
  state.leaderId = null;
  state.follower.failedLeaderId = 0;
  state.currentTerm += 1;
  state.votedFor = state.nodeId;
  state.candidate.votes = new Map([[state.nodeId, true]]);
  state.outbox.effects.hardState = { currentTerm: state.currentTerm, votedFor: state.votedFor };
  state.outbox.arm("election");
  state.tracing?.becomeCandidate();
  reportSoftState(state);
}

/** The first entry of the term is a no-op (§8), or a format or version upgrade if one is due. */
export function becomeLeader(state: ConsensusState): void {
  assert(state.role === "candidate", () => `a ${state.role} tried to become leader`);
  assert(
    state.votedFor === state.nodeId,
    () => `the new leader voted for node ${state.votedFor}, not for itself`,
  );
  state.role = "leader";
  state.leaderId = state.nodeId;
  state.lease.isRevoked = false;
  state.leader.isBehindSinceElection = state.health.isApplyBehind;
  state.lease.promisedRound = 0;
  state.leader.lastHandoverHeartbeat = -1;
  state.lease.configurationIndex = -1;
  resetAgeProof(state);
  failTransfer(state, "elected_again");
  state.leader.progress = new Map();
  syncProgressMap(state, state.log.lastIndex + 1);
  state.outbox.cancel("election");
  state.outbox.cancel("leaderContact");
  state.outbox.arm("heartbeat");
  state.outbox.arm("quorum");
  state.tracing?.traceTransition("BecomeLeader");
  const index = appendUpgrade(state) ?? appendNoop(state);
  state.leader.termStartIndex = index;
  state.leader.catchUpIndex = index;
  reportSoftState(state);
}

/**
 * Ends the early election that follows startup. Called after this node has seen a leader or cast a
 * vote.
 */
export function endStartupElection(state: ConsensusState): void {
  state.follower.awaitsFirstLeader = false;
  state.follower.connectedPeers.clear();
}

/** Reports the current role, term and leader to the driver. */
export function reportSoftState(state: ConsensusState): void {
  const { role, currentTerm: term, leaderId } = state;
  state.outbox.effects.softState = { role, term, leaderId };
}

export function appendNoop(state: ConsensusState): Index {
  const index = appendAsLeader(state, { kind: EntryKind.noop, count: 1, source: null });
  state.tracing?.replicate(1);
  return index;
}

/** Resets the follower state that is only valid for one leader. */
function forgetLeader(state: ConsensusState): void {
  state.follower.leaderContact = false;
  state.follower.verifiedIndex = 0;
  state.follower.leaderReadSequence = 0;
  state.follower.leaderSession = 0;
  state.follower.acknowledgementDue = false;
  failReads(state);
}

/**
 * Cancels the waiting membership change, and reports `refusal` to its requester. A waiting change
 * has no entry in the log yet.
 */
export function refuseWaitingChange(state: ConsensusState, refusal: ChangeRefusal): void {
  const requester = state.change.waiting?.requester ?? null;
  state.change.waiting = null;
  if (requester !== null) {
    state.outbox.effects.changes.push({ ...requester, type: "refused", refusal });
  }
}

function leaveLeadership(state: ConsensusState): void {
  if (state.role !== "leader") return;
  state.leader.progress = new Map();
  state.leader.removedMembers = new Map();
  state.membership.version += 1;
  if (state.change.pending !== null) {
    state.outbox.effects.changes.push({ source: state.change.pending.source, type: "lost" });
    state.change.pending = null;
  }
  refuseWaitingChange(state, NOT_LEADER);
  state.leader.uncommitted = [];
  state.leader.uncommittedBytes = 0;
  state.leader.heartbeatDue = false;
  state.leader.commitNoticeDue = false;
  state.leader.commitNoticeArmed = false;
  failReads(state);
  state.outbox.cancel("heartbeat");
  state.outbox.cancel("quorum");
  state.outbox.cancel("commitNotice");
}
