/**
 * Confirmation rounds, which prove that a node was still the leader when it started the round. Each
 * AppendEntries carries the number of the current round (`readSequence`), and the responses echo
 * it. A round is confirmed after a quorum has responded with that number or a higher one. Three
 * features use these rounds.
 *
 * # Linearizable reads: ReadIndex (dissertation §6.4)
 *
 * A read needs no log entry. The leader first records its commit index, and then starts a round.
 * After the round is confirmed, the read waits until the recorded index is applied.
 *
 * A follower's read needs no round if the follower and the leader are a quorum. See
 * `isConfirmedByRequest`.
 *
 * # Leader leases (dissertation §6.4.1)
 *
 * With each response, a follower promises not to vote for a limited time. The leader holds a lease
 * while the promises of a quorum last. The core reports which round the promises belong to. The
 * driver has the clock, so it computes when the lease ends (driver/leader_lease.ts).
 *
 * No other leader can be elected during a lease, because a candidate needs a quorum and any two
 * quorums share a voter. If the shared voter is a follower, it has promised not to vote. If it is
 * the leader, then voting ends its term and it stops serving reads, so the leader needs no promise
 * from itself. Promises survive a crash: after a restart, a node does not vote for as long as the
 * longest promise that it may have made (node/storage/remembered_promises.ts).
 *
 * When the leader appends a configuration, earlier promises stop counting. Only rounds that start
 * under the latest configuration count. This is also safe against a candidate that still uses the
 * older configuration, because a quorum of a joint configuration includes a quorum of the old
 * voters. After the joint configuration is committed, no candidate can win with an older one.
 *
 * # Age proofs
 *
 * An age proof puts an upper bound on how stale a node's state is (requests/leader_contact.ts).
 *
 * The arrival time of a message proves nothing, because the message may have waited in a socket or
 * the receiving process may have been paused. A node therefore measures a round trip on its own
 * clock:
 *
 * 1. The follower includes a token in its responses. The token identifies a time T on the
 *    follower's clock, and is opaque to the core.
 * 2. After receiving the token, the leader starts a round. If a quorum confirms the round, no other
 *    leader has committed entries before T that this leader lacks. The token is then "proven".
 * 3. The leader returns the proven token in its later messages. Every entry that was committed
 *    before T is at or below the commit index of such a message.
 *
 * As with ReadIndex, the commit index may be out of date until the leader has committed an entry of
 * its own term. Code that uses a token must wait until such an entry is applied.
 *
 * The leader proves its own token in the same way, but does not need to send it.
 *
 * Only heartbeats start age proofs, and only one proof runs at a time. Proofs therefore need no
 * extra messages, and add almost no cost under load.
 *
 * @module
 */
import { READS_WAITING_MAX } from "../../base/limits.ts";
import type { Index, NodeId } from "../../base/types.ts";
import type { ReadIndexRequest, ReadIndexResponse } from "./messages.ts";
import { hasQuorum, quorumIndex } from "./quorum.ts";
import type { ConsensusState } from "./state.ts";
import type { LeaderRead } from "./state_groups.ts";
import { hasQuorumOfServers } from "./witness_quorum.ts";

/**
 * Starts a round in which a quorum confirms that this node is still the leader. The next message to
 * each follower carries the number of the new round.
 */
export function startConfirmationRound(state: ConsensusState): void {
  state.reads.readSequence += 1;
  if (state.lease.promiseMs === 0) return;
  const { index } = state.membership.latest;
  if (state.lease.configurationIndex !== index) {
    state.lease.configurationIndex = index;
    state.lease.firstRound = state.reads.readSequence;
  }
  const { currentTerm: term, reads: { readSequence } } = state;
  state.outbox.effects.roundStarted = { term, readSequence };
  reportLeasePromises(state);
}

/** Completes the lease promises, age proof and reads that a follower's acknowledgement confirms. */
export function onRoundAcknowledged(state: ConsensusState): void {
  reportLeasePromises(state);
  finishConfirmedRounds(state);
}

export function finishConfirmedRounds(state: ConsensusState): void {
  maybeFinishAgeProof(state);
  maybeFinishReadRound(state);
}

/** True if a quorum has acknowledged `round` or a later round. */
function isRoundConfirmed(state: ConsensusState, round: number): boolean {
  return hasQuorum(state.membership.latest.configuration, (id) => {
    return id === state.nodeId || (state.leader.progress.get(id)?.readSequence ?? 0) >= round;
  });
}

/**
 * Handles a local request for the index at which a linearizable read is safe. A leader confirms the
 * read itself. A follower requests the read index from the leader.
 */
export function stepReadIndex(state: ConsensusState, readId: number): void {
  if (state.isWitness) return respondToRead(state, { from: 0, readId }, null);
  if (state.role === "leader") {
    addLeaderRead(state, { from: 0, readId });
    return;
  }
  if (state.leaderId === null || state.reads.asked.size >= READS_WAITING_MAX) {
    state.outbox.effects.reads.push({ readId, readIndex: null, reason: "no_leader" });
    return;
  }
  state.reads.asked.add(readId);
  state.outbox.send(state.leaderId, {
    type: "readIndexRequest",
    term: state.currentTerm,
    readId,
  });
}

export function receiveReadIndexRequest(
  state: ConsensusState,
  from: NodeId,
  request: ReadIndexRequest,
): void {
  if (state.role !== "leader" || request.term !== state.currentTerm) {
    respondToRead(state, { from, readId: request.readId }, null);
    return;
  }
  const read = { from, readId: request.readId };
  const needsRound = !state.confirmsByRequest || !isConfirmedByRequest(state, from);
  if (needsRound) return addLeaderRead(state, read);
  // The follower would otherwise wait for the next commit notice before it applies the read index.
  const lacksCommitIndex = state.leader.progress.get(from)!.commitIndexSent < state.commitIndex;
  if (lacksCommitIndex) state.leader.commitNoticeDue = true;
  respondToRead(state, read, state.commitIndex);
}

/**
 * True if a ReadIndex request of the leader's term replaces a confirmation round.
 *
 * A follower creates a request only after all reads that it serves have arrived (requests/reads.ts).
 * The request therefore proves that the follower was still in this term after those reads had
 * begun, and so is the leader now. The first leader of a later term needs the votes of a quorum of
 * this leader's committed configuration, because this leader has appended no newer one. If the two
 * nodes are a quorum, one of those votes is theirs, and that vote would have ended its term. So no
 * later leader existed when the reads began, and the commit index covers every earlier write.
 *
 * The sender must be the member that the configuration lists, and not an earlier data directory with
 * the same id. Unlike an acknowledgement, a request has no session that proves this. Instead, the
 * current member must have acknowledged this configuration, and still be connected. The response
 * then reaches only that member, because the handshake checks the instance id (`Members`). Read ids
 * start at a random number, so the member ignores a response to another process's request.
 *
 * The request is no acknowledgement. It contains no promise, and says nothing about the sender's log.
 */
function isConfirmedByRequest(state: ConsensusState, from: NodeId): boolean {
  if (state.isWitness || !state.committedInTerm) return false;
  const { configuration, index: configurationIndex } = state.membership.latest;
  if (configurationIndex > state.commitIndex) return false;
  const progress = state.leader.progress.get(from);
  if (progress === undefined || !progress.isUp || progress.removalIndex !== null) return false;
  if (progress.matchIndex < configurationIndex) return false;
  // Do not count the voters instead: the configuration may be joint, and the sender a learner.
  return hasQuorumOfServers(configuration, (id) => id === state.nodeId || id === from);
}

export function receiveReadIndexResponse(
  state: ConsensusState,
  response: ReadIndexResponse,
): void {
  // Accept a failure from any term, because the leader's term may have changed since the request.
  if (response.readIndex !== null && response.term !== state.currentTerm) return;
  if (!state.reads.asked.delete(response.readId)) return;
  respondToRead(state, { from: 0, readId: response.readId }, response.readIndex);
}

/**
 * Starts a confirmation round for the waiting reads, if it can. Reads wait until the leader has
 * committed an entry in its term. Before that, its commit index may be out of date (Raft paper §8).
 */
export function maybeStartReadRound(state: ConsensusState): void {
  const reads = state.reads;
  if (reads.round !== null || reads.waiting.length === 0 || !state.committedInTerm) return;
  startConfirmationRound(state);
  reads.round = {
    readIndex: state.commitIndex,
    readSequence: reads.readSequence,
    reads: reads.waiting,
  };
  reads.waiting = [];
  state.leader.heartbeatDue = true;
  maybeFinishReadRound(state);
}

function maybeFinishReadRound(state: ConsensusState): void {
  const { round } = state.reads;
  if (round === null) return;
  if (!isRoundConfirmed(state, round.readSequence)) return;
  state.reads.round = null;
  for (const read of round.reads) respondToRead(state, read, round.readIndex);
  maybeStartReadRound(state);
}

/**
 * Fails all reads that wait for confirmation. Called if a leader change or a lost connection means
 * that reads can no longer be confirmed.
 */
export function failReads(state: ConsensusState): void {
  for (const read of state.reads.drain()) respondToRead(state, read, null);
  for (const readId of state.reads.asked) respondToRead(state, { from: 0, readId }, null);
  state.reads.asked.clear();
}

function addLeaderRead(state: ConsensusState, read: LeaderRead): void {
  if (state.isWitness || state.reads.waiting.length >= READS_WAITING_MAX) {
    respondToRead(state, read, null);
    return;
  }
  state.reads.waiting.push(read);
  maybeStartReadRound(state);
}

/** Responds to the local driver or to a follower. A null `readIndex` means that the read failed. */
function respondToRead(
  state: ConsensusState,
  { from, readId }: LeaderRead,
  readIndex: Index | null,
): void {
  const { outbox, currentTerm: term } = state;
  if (from !== 0) outbox.send(from, { type: "readIndexResponse", term, readId, readIndex });
  else if (readIndex !== null) outbox.effects.reads.push({ readId, readIndex });
  else outbox.effects.reads.push({ readId, readIndex, reason: "lost" });
}

/**
 * True if the leader may serve reads under its lease, without a confirmation round. The driver must
 * still check that the lease has not expired.
 */
export function mayUseLease(state: ConsensusState): boolean {
  return state.committedInTerm && state.transfer === null && !state.lease.isRevoked &&
    !state.isWitness &&
    state.lease.configurationIndex === state.membership.latest.index &&
    state.lease.promisedRound >= state.lease.firstRound;
}

/** Reports to the driver the latest round for which a quorum has promised not to vote. */
function reportLeasePromises(state: ConsensusState): void {
  if (state.lease.promiseMs === 0) return;
  const readSequence = quorumIndex(state.membership.latest.configuration, (id) => {
    if (id === state.nodeId) return state.reads.readSequence;
    const progress = state.leader.progress.get(id);
    return progress === undefined || progress.promiseMs === 0 ? 0 : progress.readSequence;
  });
  if (readSequence <= state.lease.promisedRound) return;
  state.lease.promisedRound = readSequence;
  // The shortest promise for the round is a safe lower bound for any quorum.
  let promiseMs = state.lease.promiseMs;
  for (const progress of state.leader.progress.values()) {
    if (progress.promiseMs > 0 && progress.readSequence >= readSequence) {
      promiseMs = Math.min(promiseMs, progress.promiseMs);
    }
  }
  state.outbox.effects.roundPromised = { term: state.currentTerm, readSequence, promiseMs };
}

/** Uses the round that has just started to prove the age tokens received so far. */
export function startAgeProof(state: ConsensusState): void {
  // Responses to the new round also complete a proof that is already in progress.
  if (state.ageProof.round !== 0) return;
  state.ageProof.round = state.reads.readSequence;
  state.ageProof.pendingToken = state.ageProof.latestToken;
  for (const progress of state.leader.progress.values()) progress.pendingToken = progress.ageToken;
  maybeFinishAgeProof(state);
}

function maybeFinishAgeProof(state: ConsensusState): void {
  const { round } = state.ageProof;
  if (round === 0) return;
  if (!isRoundConfirmed(state, round)) return;
  state.ageProof.round = 0;
  state.ageProof.provenToken = state.ageProof.pendingToken;
  for (const progress of state.leader.progress.values()) {
    progress.provenToken = progress.pendingToken;
  }
}

export function resetAgeProof(state: ConsensusState): void {
  state.ageProof.round = 0;
  state.ageProof.provenToken = 0;
}
