/**
 * The leader's sending side of AppendEntries (§5.3): heartbeats, new entries, and finding where a
 * follower's log agrees.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import { maybeCommit } from "./commit.ts";
import { failReads, roundAcknowledged, startAgeProof, startRound } from "./confirmation.ts";
import { dropIfRemoved } from "./followers.ts";
import { advanceTransfer } from "./leadership_transfer.ts";
import { checkWaitingChange, maybePromote } from "./membership_change.ts";
import type { AppendEntriesRequest, AppendEntriesResponse } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { hasQuorum } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import {
  checkWitnessNeed,
  checkWitnessSpace,
  isOfWitness,
  prepareWitnessSend,
  skipCommitted,
} from "./witness_replication.ts";

const NOBODY: ReadonlySet<NodeId> = new Set();

/**
 * Gives every follower what it lacks, as far as its window allows, and a heartbeat where one is due
 * and no entries go out. Called once a record of effects.
 */
export function replicate(state: ConsensusState): void {
  if (state.role !== "leader") return;
  if (state.transfer !== null) advanceTransfer(state, state.transfer);
  const responders = requiredResponders(state);
  for (const [to, progress] of state.leader.progress) {
    const isIdleHeartbeatDue = prepareWitnessSend(state, to, progress);
    // A leader without a state machine has no snapshot. The next leader sends one.
    if (progress.snapshotReady && state.hasStateMachine) sendSnapshot(state, to, progress);
    if (progress.nextIndex <= state.log.lastIndex && progress.ready) {
      sendEntries(state, to, progress);
    } else if (progress.isIdle ? isIdleHeartbeatDue : isHeartbeatDue(state, progress)) {
      const maySkipResponse = responders !== null && !responders.has(to);
      const isNotice = maySkipResponse && progress.isFullyAcknowledged(state.log.lastIndex);
      progress.sentEmpty();
      progress.commitIndexSent = state.commitIndex;
      state.outbox.send(to, request(state, progress, isNotice));
    }
  }
  state.leader.heartbeatDue = false;
  state.leader.commitNoticeDue = false;
}

/** Whether a follower that is sent no entries now is to hear from the leader all the same. */
function isHeartbeatDue(state: ConsensusState, progress: Progress): boolean {
  return state.leader.heartbeatDue || progress.isEmptyProbeDue ||
    (state.leader.commitNoticeDue && progress.commitIndexSent < state.commitIndex &&
      progress.takesEntries);
}

/**
 * Who answers what is sent now, even with nothing new to say; null for everybody. A commit index
 * needs no answer. Heartbeats are answered by every other follower in turn, as long as that
 * confirms a round: those who are up must be a quorum with the leader.
 */
function requiredResponders(state: ConsensusState): ReadonlySet<NodeId> | null {
  if (!state.leader.heartbeatDue) return NOBODY;
  if (state.reads.round !== null || state.heartbeatsPerAnswer === 1) return null;
  const responders = new Set<NodeId>();
  let turn = state.leader.heartbeatCount;
  for (const id of state.leader.progress.keys()) {
    turn += 1;
    if (turn % state.heartbeatsPerAnswer === 0) responders.add(id);
  }
  const isConfirmed = hasQuorum(state.membership.latest.configuration, (id) => {
    return id === state.nodeId || (responders.has(id) && state.leader.progress.get(id)!.isUp);
  });
  return isConfirmed ? responders : null;
}

/**
 * A heartbeat is due: it also wakes probes whose message was lost, and snapshots that failed. Every
 * heartbeat is a round of confirmation, so that a lease renews itself and ages are proven whether
 * there are reads or not.
 */
export function stepHeartbeatTimer(state: ConsensusState): void {
  if (state.role !== "leader") return;
  if (state.change.waiting !== null) {
    checkWaitingChange(state);
    maybeCommit(state);
  }
  for (const progress of state.leader.progress.values()) {
    progress.probeInFlight = false;
    progress.snapshotPaused = false;
  }
  checkWitnessNeed(state);
  state.leader.heartbeatDue = true;
  state.leader.heartbeatCount += 1;
  startRound(state);
  startAgeProof(state);
  state.outbox.arm("heartbeat");
}

/** Followers that were sent nothing since the commit index grew learn it now. */
export function stepCommitNoticeTimer(state: ConsensusState): void {
  state.leader.commitNoticeArmed = false;
  state.leader.commitNoticeDue = state.role === "leader";
}

/** The driver sent what a send effect asked for. */
export function stepSent(
  state: ConsensusState,
  input: { readonly peer: NodeId; readonly term: number; lastIndex: number; bytes: number },
): void {
  if (state.role !== "leader" || input.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(input.peer);
  if (progress === undefined || !progress.sending) return;
  progress.sent(input.lastIndex, input.bytes);
  if (input.bytes > 0) state.tracing?.sentEntries(input.peer, input.lastIndex);
}

/** What was sent to `peer` may be lost: it is asked where it stands, and goes on from there. */
export function stepConnectionLost(state: ConsensusState, peer: NodeId): void {
  state.reads.forget(peer);
  // A question to the leader, or its answer, may be lost as well, and nobody asks twice.
  if (peer === state.leaderId) failReads(state);
  const progress = state.leader.progress.get(peer);
  if (progress === undefined) return;
  progress.disconnected();
  // Nothing is proven of a new leader's followers, and most of them have nearly everything.
  progress.probeEmpty(state.log.lastIndex);
  dropIfRemoved(state, peer);
}

/** A follower answered AppendEntries. */
export function receiveAppendEntriesResponse(
  state: ConsensusState,
  from: NodeId,
  response: AppendEntriesResponse,
): void {
  if (state.role !== "leader" || response.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(from);
  // An answer of another session is of an earlier membership, and what it promises may be lost.
  if (progress === undefined || response.session !== progress.session) return;
  progress.responded();
  const hasFilled = response.storageFull && !progress.storageFull;
  progress.storageFull = response.storageFull;
  if (hasFilled) checkWitnessSpace(state, progress);
  if (response.accepted) {
    progress.ageToken = response.ageToken;
    progress.isApplyBehind = response.isApplyBehind === true;
  }
  if (response.readSequence > progress.readSequence) {
    progress.readSequence = response.readSequence;
    progress.promiseMs = response.promiseMs;
    roundAcknowledged(state);
  }
  if (!response.accepted) {
    // "If AppendEntries fails because of log inconsistency: decrement nextIndex and retry (§5.3)."
    receiveRejection(state, progress, response);
    return;
  }
  accept(state, progress, response.matchIndex);
}

/** A follower's log is known to be equal to this one up to `matchIndex`, durably. */
export function accept(state: ConsensusState, progress: Progress, matchIndex: Index): void {
  // A match beyond our own log cannot be of this term: such an answer proves nothing.
  if (matchIndex > state.log.lastIndex) return;
  // "If successful: update nextIndex and matchIndex for follower (§5.3)."
  const grown = matchIndex > progress.matchIndex;
  progress.accept(matchIndex, state.log.baseIndex);
  if (grown) maybeCommit(state);
  maybePromote(state);
}

function receiveRejection(
  state: ConsensusState,
  progress: Progress,
  response: AppendEntriesResponse & { readonly accepted: false },
): void {
  // It has to reject until it can take entries again.
  if (!progress.takesEntries) return;
  // This response may have just made the follower idle.
  if (progress.isIdle) return;
  const refused = response.prevLogIndex;
  // An answer that an acknowledgement or another probe has overtaken.
  if (refused <= progress.matchIndex) return;
  if (progress.mode === "probe" && refused !== progress.nextIndex - 1) return;
  if (progress.mode === "replicate" && progress.isRepeatedRejection(refused)) return;
  const hint = Math.min(response.hintIndex, refused - 1);
  // Everything of a term above the hint's differs at the follower: skip those terms at once.
  const candidate = hint < state.log.baseIndex
    ? hint
    : state.log.lastIndexOfTermAtMost(hint, response.hintTerm);
  const agreed = Math.max(candidate, progress.matchIndex);
  if (agreed < state.commitIndex && isOfWitness(progress)) return skipCommitted(state, progress);
  if (agreed < state.log.baseIndex) return progress.needSnapshot();
  // An entry with the same index and term is the same, as are all before it (Log Matching, §5.3).
  const isProven = agreed === progress.matchIndex ||
    (agreed === response.hintIndex && state.log.term(agreed) === response.hintTerm);
  // A whole window may be refused, and was sent in vain: only the answer to one question is taken.
  if (isProven && progress.mode === "probe") progress.replicateFrom(agreed + 1);
  else progress.probeEmpty(agreed);
}

function sendSnapshot(state: ConsensusState, to: NodeId, progress: Progress): void {
  progress.snapshotSending = true;
  state.outbox.sendSnapshot({ to, term: state.currentTerm, session: progress.session });
}

function sendEntries(state: ConsensusState, to: NodeId, progress: Progress): void {
  progress.sending = true;
  progress.commitIndexSent = state.commitIndex;
  const message = request(state, progress, false);
  state.tracing?.sending(to, message);
  state.outbox.record.messagesNow.push({
    type: "entries",
    to,
    message,
    lastIndex: state.log.lastIndex,
  });
}

function request(
  state: ConsensusState,
  progress: Progress,
  isNotice: boolean,
): AppendEntriesRequest {
  // A follower that needs a snapshot rejects whatever comes before it, and so shows that it lives.
  // A paused follower may lack compacted entries, so its heartbeat names index 0.
  const isBlank = progress.mode === "paused" && progress.nextIndex <= state.log.baseIndex;
  const prevLogIndex = isBlank ? 0 : Math.max(progress.nextIndex - 1, state.log.baseIndex);
  return {
    type: "appendEntriesRequest",
    term: state.currentTerm,
    prevLogIndex,
    prevLogTerm: isBlank ? 0 : state.log.term(prevLogIndex),
    leaderCommit: state.commitIndex,
    readSequence: state.reads.readSequence,
    session: progress.session,
    provenToken: progress.provenToken,
    isNotice,
    entries: null,
  };
}
