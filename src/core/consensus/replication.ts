/**
 * The leader's side of AppendEntries (§5.3): sends entries and heartbeats, and finds the last index
 * at which each follower's log matches.
 *
 * @module
 */
import type { Index, NodeId } from "../../base/types.ts";
import { maybeCommit } from "./commit.ts";
import {
  failReads,
  finishConfirmedRounds,
  onRoundAcknowledged,
  startAgeProof,
  startConfirmationRound,
} from "./confirmation.ts";
import { dropIfRemoved } from "./followers.ts";
import { advanceTransfer } from "./leadership_transfer.ts";
import { checkWaitingChange, maybePromote } from "./membership_change.ts";
import type { InputOf } from "./input.ts";
import type { AppendEntriesRequest, AppendEntriesResponse } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { hasQuorum } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import {
  checkWitnessNeed,
  checkWitnessSpace,
  isWitnessFollower,
  prepareWitnessSend,
  skipCommitted,
} from "./witness_replication.ts";

const NO_NODES: ReadonlySet<NodeId> = new Set();

/** Sends each follower its missing entries or a heartbeat. Called for each `Effects` record. */
export function replicate(state: ConsensusState): void {
  if (state.role !== "leader") return;
  if (state.transfer !== null) advanceTransfer(state, state.transfer);
  const responders = requiredResponders(state);
  for (const [to, progress] of state.leader.progress) {
    // Only a witness is ever idle. For any other follower, this call does nothing.
    const isIdleHeartbeatDue = prepareWitnessSend(state, to, progress);
    // A witness that is leader has no snapshot to send. The next leader sends one.
    if (progress.canSendSnapshot && state.hasStateMachine) sendSnapshot(state, to, progress);
    if (progress.nextIndex <= state.log.lastIndex && progress.canSendEntries) {
      sendEntries(state, to, progress);
    } else if (progress.isIdle ? isIdleHeartbeatDue : isHeartbeatDue(state, progress)) {
      const maySkipResponse = responders !== null && !responders.has(to);
      const isNotice = maySkipResponse && progress.isFullyAcknowledged(state.log.lastIndex);
      progress.onEmptyAppendSent();
      progress.commitIndexSent = state.commitIndex;
      state.outbox.send(to, buildAppendRequest(state, progress, isNotice));
    }
  }
  state.leader.heartbeatDue = false;
  state.leader.commitNoticeDue = false;
}

function isHeartbeatDue(state: ConsensusState, progress: Progress): boolean {
  return state.leader.heartbeatDue || progress.isEmptyProbeDue ||
    (state.leader.commitNoticeDue && progress.commitIndexSent < state.commitIndex &&
      progress.takesEntries);
}

/**
 * Returns the followers that must respond even if they are caught up. Null means all.
 *
 * A commit notice needs no response. For heartbeats, the followers take turns responding, but only
 * if the responders and the leader form a quorum, so that the heartbeat confirms leadership.
 */
function requiredResponders(state: ConsensusState): ReadonlySet<NodeId> | null {
  if (!state.leader.heartbeatDue) return NO_NODES;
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
 * Makes the leader send a heartbeat to its followers, and arms the timer again. Every heartbeat
 * starts a confirmation round, which renews leases and age proofs.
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
  // If the other voters were removed during a round, no acknowledgement will complete it.
  finishConfirmedRounds(state);
  state.leader.heartbeatDue = true;
  state.leader.heartbeatCount += 1;
  startConfirmationRound(state);
  startAgeProof(state);
  state.outbox.arm("heartbeat");
}

/** Makes the leader send its new commit index to the followers. */
export function stepCommitNoticeTimer(state: ConsensusState): void {
  state.leader.commitNoticeArmed = false;
  state.leader.commitNoticeDue = state.role === "leader";
}

/** Records in a follower's `Progress` which entries the driver has sent to it. */
export function stepSent(state: ConsensusState, input: InputOf<"sent">): void {
  if (state.role !== "leader" || input.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(input.peer);
  if (progress === undefined || !progress.sending) return;
  progress.sent(input.lastIndex, input.bytes);
  if (input.bytes > 0) state.tracing?.sentEntries(input.peer, input.lastIndex);
}

/**
 * Handles a lost connection: fails the reads that depend on it, and makes the leader probe `peer`
 * again.
 */
export function stepConnectionLost(state: ConsensusState, peer: NodeId): void {
  state.reads.dropReadsFrom(peer);
  // A ReadIndex request or response may have been lost too, and the core does not retry it.
  if (peer === state.leaderId) failReads(state);
  const progress = state.leader.progress.get(peer);
  if (progress === undefined) return;
  progress.disconnected();
  // Probe at the end of the log, because on a new leader `matchIndex` is still 0.
  progress.startEmptyProbe(state.log.lastIndex);
  dropIfRemoved(state, peer);
}

export function receiveAppendEntriesResponse(
  state: ConsensusState,
  from: NodeId,
  response: AppendEntriesResponse,
): void {
  if (state.role !== "leader" || response.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(from);
  // Ignore a response from before the member was re-added. Its entries may have been lost.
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
    onRoundAcknowledged(state);
  }
  if (!response.accepted) {
    // "If AppendEntries fails because of log inconsistency: decrement nextIndex and retry (§5.3)."
    receiveRejection(state, progress, response);
    return;
  }
  recordMatchIndex(state, progress, response.matchIndex);
}

/** Records that a follower's log is durable and matches the leader's up to `matchIndex`. */
export function recordMatchIndex(
  state: ConsensusState,
  progress: Progress,
  matchIndex: Index,
): void {
  // An index beyond the leader's log cannot be a valid acknowledgement in this term.
  if (matchIndex > state.log.lastIndex) return;
  // "If successful: update nextIndex and matchIndex for follower (§5.3)."
  const grown = matchIndex > progress.matchIndex;
  progress.acknowledgeUpTo(matchIndex, state.log.baseIndex);
  if (grown) {
    progress.matchRound = state.reads.readSequence;
    maybeCommit(state);
  }
  maybePromote(state);
}

function receiveRejection(
  state: ConsensusState,
  progress: Progress,
  response: AppendEntriesResponse & { readonly accepted: false },
): void {
  if (provesRollback(progress, response)) progress.isRolledBack = true;
  // Rejections are expected while the follower is paused or waiting for a snapshot.
  if (!progress.takesEntries) return;
  // Witness only: this response may have just made it idle.
  if (progress.isIdle) return;
  const refused = response.prevLogIndex;
  // Ignore a stale rejection that a later acknowledgement or probe has superseded.
  if (refused <= progress.matchIndex) return;
  if (progress.mode === "probe" && refused !== progress.nextIndex - 1) return;
  if (progress.mode === "replicate" && progress.isRepeatedRejection(refused)) return;
  const hint = Math.min(response.hintIndex, refused - 1);
  // The leader's entries with a term above `hintTerm` cannot match the follower's log.
  const candidate = hint < state.log.baseIndex
    ? hint
    : state.log.lastIndexOfTermAtMost(hint, response.hintTerm);
  const agreed = Math.max(candidate, progress.matchIndex);
  // Witness only: it does not need committed entries.
  if (agreed < state.commitIndex && isWitnessFollower(progress)) {
    return skipCommitted(state, progress);
  }
  if (agreed < state.log.baseIndex) return progress.needSnapshot();
  // If index and term match, the logs are identical up to that entry (Log Matching, §5.3).
  const isProven = agreed === progress.matchIndex ||
    (agreed === response.hintIndex && state.log.term(agreed) === response.hintTerm);
  // Resume pipelining only after the response to a probe. In `replicate` mode, every message in
  // flight may be rejected, and each rejection would cause another resend.
  if (isProven && progress.mode === "probe") progress.replicateFrom(agreed + 1);
  else progress.startEmptyProbe(agreed);
}

/**
 * True if the follower rejects an entry after it has acknowledged that entry as durable.
 *
 * Messages can be reordered, so the rejection may be older than the acknowledgement. It is newer if
 * it confirms a round that the leader started after it had received the acknowledgement.
 *
 * The leader does not send the entries again, because the follower may also have lost its votes.
 */
function provesRollback(
  progress: Progress,
  rejection: AppendEntriesResponse & { readonly accepted: false },
): boolean {
  return rejection.prevLogIndex <= progress.matchIndex &&
    rejection.readSequence > progress.matchRound;
}

function sendSnapshot(state: ConsensusState, to: NodeId, progress: Progress): void {
  progress.snapshotSending = true;
  state.outbox.sendSnapshot({ to, term: state.currentTerm, session: progress.session });
}

function sendEntries(state: ConsensusState, to: NodeId, progress: Progress): void {
  progress.sending = true;
  progress.commitIndexSent = state.commitIndex;
  const message = buildAppendRequest(state, progress, false);
  state.tracing?.sending(to, message);
  state.outbox.effects.messagesNow.push({
    type: "entries",
    to,
    message,
    lastIndex: state.log.lastIndex,
  });
}

function buildAppendRequest(
  state: ConsensusState,
  progress: Progress,
  isNotice: boolean,
): AppendEntriesRequest {
  // A follower that needs a snapshot rejects these heartbeats, which still proves that it is
  // reachable.
  // Witness only: while paused, it may lack compacted entries. Its heartbeat therefore uses
  // index 0, which always matches.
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
