/**
 * InstallSnapshot (§7 and Figure 13 of the Raft paper). If a follower needs entries that the leader
 * has compacted, the leader sends its newest snapshot instead.
 *
 * The driver transfers and stores the data. The core decides when to send a snapshot, which
 * received chunks to store, and whether a complete snapshot replaces the log.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, NodeId } from "../../base/types.ts";
import { acknowledge, acknowledgedIndex, followLeader } from "./append_entries.ts";
import { advanceCommitIndex } from "./commit.ts";
import type { InputOf, SnapshotSummary } from "./input.ts";
import type {
  InstallSnapshotRequest,
  InstallSnapshotResponse,
  SnapshotStatus,
} from "./messages.ts";
import { recordMatchIndex } from "./replication.ts";
import { becomeFollower } from "./role.ts";
import type { ConsensusState } from "./state.ts";

type SnapshotEnd = Pick<SnapshotSummary, "lastIncludedIndex" | "lastIncludedTerm">;

export function receiveInstallSnapshotRequest(
  state: ConsensusState,
  from: NodeId,
  request: InstallSnapshotRequest,
): void {
  // 1. "Reply immediately if term < currentTerm". The term in the response makes a stale leader
  //    step down.
  if (request.term < state.currentTerm) return respond(state, from, request, "refused");
  followLeader(state, from, request);
  // Store the chunk only if the log lacks the snapshot's last entry. This check must come first:
  // after a crash, a witness would restart its log from any stored base and lose its entries.
  if (!logCoversSnapshot(state, request)) {
    state.outbox.effects.snapshotChunks.push({ from, request });
    return;
  }
  markVerifiedAndCommitted(state, request.lastIncludedIndex);
  const isDurable = state.log.durableIndex >= request.lastIncludedIndex;
  // If the entries are not durable yet, the next log sync acknowledges them.
  respond(state, from, request, isDurable ? "installed" : "refused");
  if (!isDurable) state.follower.acknowledgementDue = true;
}

/**
 * Handles a completely received snapshot, and replaces the log unless it already covers that
 * snapshot. The snapshot may have been sent by a previous leader.
 */
export function stepSnapshotReceived(
  state: ConsensusState,
  input: InputOf<"snapshotReceived">,
): void {
  const { snapshot, source } = input;
  const term = snapshot.lastIncludedTerm;
  assert(
    term <= state.currentTerm,
    "snapshot term {} is above the current term {}",
    term,
    state.currentTerm,
  );
  // A leader's log already has all entries that were committed before its term.
  if (state.role === "leader") return;
  if (logCoversSnapshot(state, snapshot)) {
    markVerifiedAndCommitted(state, snapshot.lastIncludedIndex);
  } else {
    // Abandon any campaign, because the vote requests described the log that is being replaced.
    if (state.role !== "follower") becomeFollower(state, state.currentTerm, null);
    replaceLog(state, snapshot, source);
  }
  if (state.leaderId === null) return;
  const isDurable = state.log.durableIndex >= snapshot.lastIncludedIndex;
  if (!isDurable) return acknowledge(state);
  const request = { ...snapshot, session: state.follower.leaderSession };
  respond(state, state.leaderId, request, "installed");
}

/**
 * Records that the state machine has restored the snapshot at `index`. A learner may now
 * acknowledge the entries after the snapshot.
 */
export function stepSnapshotRestored(state: ConsensusState, index: Index): void {
  if (state.follower.restoringIndex !== index) return;
  const before = acknowledgedIndex(state);
  state.follower.restoringIndex = 0;
  const isAckDue = acknowledgedIndex(state) > before;
  if (isAckDue && state.role === "follower" && state.leaderId !== null) acknowledge(state);
}

export function receiveInstallSnapshotResponse(
  state: ConsensusState,
  from: NodeId,
  response: InstallSnapshotResponse,
): void {
  if (state.role !== "leader" || response.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(from);
  if (progress === undefined || response.session !== progress.session) return;
  progress.responded();
  if (response.status === "installed") {
    recordMatchIndex(state, progress, response.lastIncludedIndex);
  }
}

/** Records that the leader has stopped sending a snapshot to a follower. */
export function stepSnapshotEnded(state: ConsensusState, input: InputOf<"snapshotEnded">): void {
  if (state.role !== "leader" || input.term !== state.currentTerm) return;
  const progress = state.leader.progress.get(input.peer);
  if (progress?.session === input.session && progress.snapshotSending) progress.snapshotEnded();
}

/**
 * Records that the log was compacted up to `index`. Followers that lack those entries now need a
 * snapshot.
 */
export function stepCompacted(state: ConsensusState, index: Index): void {
  assert(!state.isWitness, () => `a witness tried to compact its log up to ${index}`);
  // A received snapshot may have replaced the log in the meantime.
  if (index <= state.log.baseIndex) return;
  assert(
    index <= state.appliableIndex,
    () => `the log was compacted up to ${index}, past the appliable index ${state.appliableIndex}`,
  );
  state.log.compact(index);
  for (const progress of state.leader.progress.values()) {
    if (progress.nextIndex <= index) progress.needSnapshot();
  }
}

/**
 * "If existing log entry has same index and term as snapshot's last included entry, retain log
 * entries following it and reply" (Figure 13).
 */
function logCoversSnapshot(state: ConsensusState, snapshot: SnapshotEnd): boolean {
  const { lastIncludedIndex, lastIncludedTerm } = snapshot;
  // Committed entries always match, even if they are already compacted on this node.
  return lastIncludedIndex <= state.commitIndex ||
    state.log.matches(lastIncludedIndex, lastIncludedTerm);
}

/** A snapshot covers only committed entries, so they match the log of any leader. */
function markVerifiedAndCommitted(state: ConsensusState, lastIncludedIndex: Index): void {
  state.follower.verifiedIndex = Math.max(state.follower.verifiedIndex, lastIncludedIndex);
  advanceCommitIndex(state, lastIncludedIndex);
}

/** "Discard the entire log" (Figure 13). */
function replaceLog(state: ConsensusState, snapshot: SnapshotSummary, source: unknown): void {
  const { lastIncludedIndex, lastIncludedTerm, configurationIndex, configuration } = snapshot;
  assert(
    configurationIndex <= lastIncludedIndex,
    () => `the configuration at ${configurationIndex} is not covered by ${lastIncludedIndex}`,
  );
  if (!state.isWitness) state.follower.restoringIndex = lastIncludedIndex;
  state.log.reset(lastIncludedIndex, lastIncludedTerm);
  state.membership.reset({ index: configurationIndex, configuration });
  state.membership.committed(lastIncludedIndex);
  state.commitIndex = lastIncludedIndex;
  state.appliableIndex = lastIncludedIndex;
  // Cancel any pending apply in this `Effects` record. The snapshot covers those entries.
  state.outbox.effects.appliableIndex = null;
  state.follower.verifiedIndex = lastIncludedIndex;
  state.follower.acknowledgementDue = false;
  state.tracing?.applyConfChange();
  state.outbox.effects.logChanges.push({ type: "installSnapshot", snapshot, source });
}

function respond(
  state: ConsensusState,
  to: NodeId,
  request: Pick<InstallSnapshotRequest, "snapshotId" | "lastIncludedIndex" | "session">,
  status: SnapshotStatus,
): void {
  const { snapshotId, lastIncludedIndex, session } = request;
  state.outbox.send(to, {
    type: "installSnapshotResponse",
    term: state.currentTerm,
    snapshotId,
    lastIncludedIndex,
    storedBytes: 0,
    session,
    status,
  });
}
