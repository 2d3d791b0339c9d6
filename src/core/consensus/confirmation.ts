/**
 * Rounds by which a leader learns that it still led when it sent them: a quorum has answered
 * messages that carry the round's number, or a later one. Three things rest on them.
 *
 * # Linearizable reads: ReadIndex (dissertation §6.4)
 *
 * A read without a log entry. The leader takes its commit index first, then has a quorum confirm
 * that it still leads by answering messages that were sent after that, and only then lets the read
 * wait for the index to be applied.
 *
 * # Leases (dissertation §6.4.1)
 *
 * A leader's lease is a quorum's promise to elect nobody for a while; the core says which round of
 * messages those promises answer, and the driver, which has the clock, how long they last: see
 * driver/leader_lease.ts.
 *
 * Who could be elected while the promises of a quorum last? A quorum would have to vote for it, and
 * every two quorums share a voter. If that voter is the leader itself, the leader has left its term
 * and serves no read any more; so it need not promise anything to itself. If it is another, it has
 * promised. Promises survive a crash, for a node elects nobody after its start for as long as the
 * longest one that it may have made: see node/storage/remembered_promises.ts.
 *
 * A configuration that this leader appends voids what was promised before: only rounds that start
 * under the latest one count. Whoever stands with an older one needs voters of it, and a quorum of
 * a joint configuration contains one of the older half; once the joint one is committed, nobody is
 * elected with what was before it.
 *
 * # The age of a state
 *
 * The core's part in saying how old the state of a node is: see requests/leader_contact.ts.
 *
 * When a message was sent is not known to whoever receives it: it may have waited in a socket, or
 * for a process that stood still. So a time counts only from a node's own clock, by a round trip. A
 * follower's answers carry a token for a moment of its clock. Once a round of confirmation that the
 * leader started after it had the token was answered by a quorum, nobody else had committed
 * anything by then that this leader does not know: whatever was committed before that moment is at
 * or below the commit index of each later message of this leader, which tells the token with it. As
 * with ReadIndex, that index may be of an earlier term until an entry of the leader's own term is
 * committed; who uses the token waits until such an entry is applied.
 *
 * The leader's own token goes the same way without a journey. Tokens are opaque here.
 *
 * Only heartbeats start such rounds, one at a time: it costs no message, and next to nothing where
 * many are on their way.
 *
 * @module
 */
import { READS_WAITING_MAX } from "../../base/limits.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { ReadIndexRequest, ReadIndexResponse } from "./messages.ts";
import { hasQuorum, quorumIndex } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import type { LeaderRead } from "./state_groups.ts";

/** Begins the next round of confirmation; the next message to each follower carries its number. */
export function startRound(state: ConsensusState): void {
  state.reads.readSequence += 1;
  if (state.lease.promiseMs === 0) return;
  const { index } = state.membership.latest;
  if (state.lease.configurationIndex !== index) {
    state.lease.configurationIndex = index;
    state.lease.firstRound = state.reads.readSequence;
  }
  const { currentTerm: term, reads: { readSequence } } = state;
  state.outbox.record.roundStarted = { term, readSequence };
  reportPromises(state);
}

/** A follower has answered a later round than before. */
export function roundAcknowledged(state: ConsensusState): void {
  reportPromises(state);
  maybeFinishAgeProof(state);
  maybeFinishReadRound(state);
}

/** Whether a quorum has answered a round or a later one. */
function isConfirmed(state: ConsensusState, round: number): boolean {
  return hasQuorum(state.membership.latest.configuration, (id) => {
    return id === state.nodeId || (state.leader.progress.get(id)?.readSequence ?? 0) >= round;
  });
}

/** A read of this node's own: confirmed here by a leader, asked of the leader elsewhere. */
export function stepReadIndex(state: ConsensusState, readId: number): void {
  if (state.isWitness) return answer(state, { from: 0, readId }, null);
  if (state.role === "leader") {
    addLeaderRead(state, { from: 0, readId });
    return;
  }
  if (state.leaderId === null || state.reads.asked.size >= READS_WAITING_MAX) {
    state.outbox.record.reads.push({ readId, readIndex: null, reason: "no_leader" });
    return;
  }
  state.reads.asked.add(readId);
  state.outbox.send(state.leaderId, {
    type: "readIndexRequest",
    term: state.currentTerm,
    readId,
  });
}

/** A follower asks on behalf of its reads. */
export function receiveReadIndexRequest(
  state: ConsensusState,
  from: NodeId,
  request: ReadIndexRequest,
): void {
  if (state.role !== "leader" || request.term !== state.currentTerm) {
    answer(state, { from, readId: request.readId }, null);
    return;
  }
  addLeaderRead(state, { from, readId: request.readId });
}

/** The leader answered a read of this node. */
export function receiveReadIndexResponse(
  state: ConsensusState,
  response: ReadIndexResponse,
): void {
  // A refusal counts in any term: the leader may have left the one in which it was asked.
  if (response.readIndex !== null && response.term !== state.currentTerm) return;
  if (!state.reads.asked.delete(response.readId)) return;
  answer(state, { from: 0, readId: response.readId }, response.readIndex);
}

/**
 * Starts the next round of confirmation, carried by the next message to each follower, where none
 * is under way and reads wait. A leader that has not committed in its term cannot know what is
 * committed, so its reads wait (Raft paper §8).
 */
export function maybeStartReadRound(state: ConsensusState): void {
  const reads = state.reads;
  if (reads.round !== null || reads.waiting.length === 0 || !state.committedInTerm) return;
  startRound(state);
  reads.round = {
    readIndex: state.commitIndex,
    readSequence: reads.readSequence,
    reads: reads.waiting,
  };
  reads.waiting = [];
  state.leader.heartbeatDue = true;
  maybeFinishReadRound(state);
}

/** Answers the round under way once a quorum confirmed it. */
function maybeFinishReadRound(state: ConsensusState): void {
  const { round } = state.reads;
  if (round === null) return;
  if (!isConfirmed(state, round.readSequence)) return;
  state.reads.round = null;
  for (const read of round.reads) answer(state, read, round.readIndex);
  maybeStartReadRound(state);
}

/** Fails every read that waits: who leads has changed, so nobody will confirm it. */
export function failReads(state: ConsensusState): void {
  for (const read of state.reads.drain()) answer(state, read, null);
  for (const readId of state.reads.asked) answer(state, { from: 0, readId }, null);
  state.reads.asked.clear();
}

function addLeaderRead(state: ConsensusState, read: LeaderRead): void {
  if (state.isWitness || state.reads.waiting.length >= READS_WAITING_MAX) {
    answer(state, read, null);
    return;
  }
  state.reads.waiting.push(read);
  maybeStartReadRound(state);
}

/** Tells whoever reads, here or at a follower, what to wait for, or that nobody confirmed it. */
function answer(
  state: ConsensusState,
  { from, readId }: LeaderRead,
  readIndex: Index | null,
): void {
  const { outbox, currentTerm: term } = state;
  if (from !== 0) outbox.send(from, { type: "readIndexResponse", term, readId, readIndex });
  else if (readIndex !== null) outbox.record.reads.push({ readId, readIndex });
  else outbox.record.reads.push({ readId, readIndex, reason: "lost" });
}

/**
 * Whether a leader may answer from promises, as far as they last: it knows what is committed, has
 * asked nobody to lead in its place, and a round has been promised under the latest configuration.
 */
export function mayUseLease(state: ConsensusState): boolean {
  return state.committedInTerm && state.transfer === null && !state.lease.isRevoked &&
    !state.isWitness &&
    state.lease.configurationIndex === state.membership.latest.index &&
    state.lease.promisedRound >= state.lease.firstRound;
}

/** Tells the latest round that a quorum has answered with promises. */
function reportPromises(state: ConsensusState): void {
  if (state.lease.promiseMs === 0) return;
  const readSequence = quorumIndex(state.membership.latest.configuration, (id) => {
    if (id === state.nodeId) return state.reads.readSequence;
    const progress = state.leader.progress.get(id);
    return progress === undefined || progress.promiseMs === 0 ? 0 : progress.readSequence;
  });
  if (readSequence <= state.lease.promisedRound) return;
  state.lease.promisedRound = readSequence;
  // The shortest of all is no longer than the shortest of the quorum.
  let promiseMs = state.lease.promiseMs;
  for (const progress of state.leader.progress.values()) {
    if (progress.promiseMs > 0 && progress.readSequence >= readSequence) {
      promiseMs = Math.min(promiseMs, progress.promiseMs);
    }
  }
  state.outbox.record.roundPromised = { term: state.currentTerm, readSequence, promiseMs };
}

/** A round of confirmation starts: it is to prove the tokens that are known by now. */
export function startAgeProof(state: ConsensusState): void {
  // What has not been answered yet is older, and will be by the answers to this round too.
  if (state.ageProof.round !== 0) return;
  state.ageProof.round = state.reads.readSequence;
  state.ageProof.pendingToken = state.ageProof.latestToken;
  for (const progress of state.leader.progress.values()) progress.pendingToken = progress.ageToken;
  maybeFinishAgeProof(state);
}

/** Proves the tokens of the round under way, once a quorum has answered it or a later one. */
function maybeFinishAgeProof(state: ConsensusState): void {
  const { round } = state.ageProof;
  if (round === 0) return;
  if (!isConfirmed(state, round)) return;
  state.ageProof.round = 0;
  state.ageProof.provenToken = state.ageProof.pendingToken;
  for (const progress of state.leader.progress.values()) {
    progress.provenToken = progress.pendingToken;
  }
}

/** This node leads from now on: nothing was proven in this term. */
export function resetAgeProof(state: ConsensusState): void {
  state.ageProof.round = 0;
  state.ageProof.provenToken = 0;
}
