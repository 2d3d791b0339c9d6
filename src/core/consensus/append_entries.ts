/**
 * The follower's handling of AppendEntries (Figure 2 of the Raft paper, "Receiver implementation").
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, NodeId, Term } from "../../base/types.ts";
import { advanceCommitIndex } from "./commit.ts";
import type { AppendEntriesAccepted, AppendEntriesRequest, EntriesSlice } from "./messages.ts";
import { isVoter } from "./quorum.ts";
import { becomeFollower } from "./role.ts";
import type { ConsensusState } from "./state.ts";

export function receiveAppendEntriesRequest(
  state: ConsensusState,
  from: NodeId,
  request: AppendEntriesRequest,
): void {
  // 1. Reply false if term < currentTerm (§5.1). The term in the response makes a stale leader step
  //    down.
  if (request.term < state.currentTerm) {
    sendRejection(state, from, request, { hintIndex: 0, hintTerm: 0 });
    return;
  }
  followLeader(state, from, request);
  state.follower.leaderReadSequence = Math.max(
    state.follower.leaderReadSequence,
    request.readSequence,
  );
  // 2. Reply false if log does not contain an entry at prevLogIndex whose term matches (§5.3).
  if (!state.log.matches(request.prevLogIndex, request.prevLogTerm)) {
    const hintIndex = Math.max(
      state.log.baseIndex,
      state.log.lastIndexOfTermAtMost(request.prevLogIndex - 1, request.prevLogTerm),
    );
    sendRejection(state, from, request, { hintIndex, hintTerm: state.log.term(hintIndex) });
    return;
  }
  assert(
    request.entries === null || request.entries.firstIndex === request.prevLogIndex + 1,
    "entries starting at index {} do not follow index {}",
    request.entries?.firstIndex,
    request.prevLogIndex,
  );
  const appended = request.entries !== null && appendNewEntries(state, request.entries);
  const lastNewIndex = request.entries?.lastIndex ?? request.prevLogIndex;
  // Local entries after `lastNewIndex` may come from another leader.
  state.follower.verifiedIndex = Math.max(state.follower.verifiedIndex, lastNewIndex);
  // 5. If leaderCommit > commitIndex, set commitIndex = min(leaderCommit, index of last new entry).
  advanceCommitIndex(state, Math.min(request.leaderCommit, lastNewIndex));
  if (appended) state.follower.acknowledgementDue = true;
  else if (!request.isNotice) acknowledge(state);
}

/**
 * Sends the leader a successful AppendEntries response with this follower's durable match index.
 */
export function acknowledge(state: ConsensusState): void {
  assert(
    state.role === "follower" && state.leaderId !== null,
    "there is no leader to send the acknowledgement to",
  );
  const response: AppendEntriesAccepted = {
    type: "appendEntriesResponse",
    accepted: true,
    term: state.currentTerm,
    matchIndex: acknowledgedIndex(state),
    readSequence: state.follower.leaderReadSequence,
    session: state.follower.leaderSession,
    promiseMs: state.lease.promiseMs,
    storageFull: state.health.storageFull,
    ageToken: state.ageProof.latestToken,
  };
  state.outbox.send(
    state.leaderId,
    state.health.isApplyBehind ? { ...response, isApplyBehind: true } : response,
  );
  // If some matching entries are not durable yet, acknowledge again after the next log sync. This
  // includes entries from a previous leader.
  state.follower.acknowledgementDue = state.follower.verifiedIndex > state.log.durableIndex;
}

/**
 * Returns the index to acknowledge: the last entry that matches the leader's log and is durable.
 *
 * A learner that is restoring a snapshot acknowledges nothing after the snapshot, so that it is not
 * promoted yet. As a voter, the busy node could delay commits, or become a leader that cannot apply
 * entries.
 */
export function acknowledgedIndex(state: ConsensusState): Index {
  const index = Math.min(state.follower.verifiedIndex, state.log.durableIndex);
  if (state.follower.restoringIndex === 0) return index;
  const isWaiting = !isVoter(state.membership.latest.configuration, state.nodeId);
  return isWaiting ? Math.min(index, state.follower.restoringIndex) : index;
}

/** Accepts `from` as the leader of `request.term`. Call this only for messages of a leader. */
export function followLeader(
  state: ConsensusState,
  from: NodeId,
  request: { readonly term: Term; readonly session: number },
): void {
  // "At most one leader can be elected in a given term" (Election Safety, Figure 3).
  assert(
    request.term > state.currentTerm || state.leaderId === null || state.leaderId === from,
    "two leaders in term {}: {} and {}",
    request.term,
    state.leaderId,
    from,
  );
  const known = request.term === state.currentTerm && state.role === "follower" &&
    state.leaderId === from;
  if (!known) becomeFollower(state, request.term, from);
  state.follower.leaderContact = true;
  state.follower.failedLeaderId = 0;
  state.follower.leaderSession = request.session;
  state.outbox.arm("election");
  state.outbox.arm("leaderContact");
  if (state.lease.promiseMs > 0) {
    state.lease.promised = true;
    state.outbox.arm("promise");
  }
}

/** Returns true if any entry was appended. */
function appendNewEntries(state: ConsensusState, entries: EntriesSlice): boolean {
  const lastRun = entries.termRuns[entries.termRuns.length - 1];
  assert(
    entries.termRuns[0]?.firstIndex === entries.firstIndex,
    "the first term run does not start at the first entry",
  );
  assert(
    lastRun !== undefined && lastRun.term <= state.currentTerm,
    "the entries have no term, or one above the current term",
  );
  const firstNewIndex = firstDifference(state, entries);
  if (firstNewIndex > entries.lastIndex) return false;
  // 3. If an existing entry conflicts with a new one (same index but different terms), delete the
  //    existing entry and all that follow it (§5.3). Without a conflict nothing is deleted.
  if (firstNewIndex <= state.log.lastIndex) truncateLogSuffix(state, firstNewIndex - 1);
  // 4. Append any new entries not already in the log.
  const { effects } = state.outbox;
  for (const run of termRunsFrom(entries, firstNewIndex)) {
    state.log.append(run.term, run.count, effects.sequence);
  }
  assert(
    state.log.lastIndex === entries.lastIndex,
    "the log ends at {}, not at the last appended entry",
    state.log.lastIndex,
  );
  for (const entry of entries.configurations) {
    if (entry.index < firstNewIndex) continue;
    const { format } = entry.configuration;
    const before = state.membership.latest.configuration;
    const isUpgrade = format !== before.format ||
      entry.configuration.machineVersion !== before.machineVersion;
    const { formatMax } = state.capabilities;
    assert(
      format <= formatMax,
      () => `received format ${format}, but this node supports only formats up to ${formatMax}`,
    );
    state.membership.append(entry);
    if (!isUpgrade) state.tracing?.applyConfChange();
  }
  effects.logChanges.push({
    type: "append",
    append: {
      firstIndex: firstNewIndex,
      lastIndex: entries.lastIndex,
      term: 0,
      kind: null,
      source: entries.source,
    },
  });
  return true;
}

function truncateLogSuffix(state: ConsensusState, lastIndexKept: Index): void {
  assert(
    lastIndexKept >= state.commitIndex,
    () =>
      `a leader's entries conflict with committed ones: commit index is ${state.commitIndex}, ` +
      `truncation would keep ${lastIndexKept}`,
  );
  state.log.truncateSuffix(lastIndexKept);
  const { latest } = state.membership;
  state.membership.truncateSuffix(lastIndexKept);
  if (state.membership.latest !== latest) state.tracing?.applyConfChange();
  state.outbox.effects.logChanges.push({ type: "truncateSuffix", lastIndexKept });
}

/** Returns the first index of `entries` that the log lacks or has with a different term. */
function firstDifference(state: ConsensusState, entries: EntriesSlice): Index {
  const log = state.log;
  // Skip entries that the snapshot covers. They are committed, so they cannot differ.
  let index = Math.max(entries.firstIndex, log.baseIndex + 1);
  const runs = entries.termRuns;
  for (let i = 0; i < runs.length; i += 1) {
    const runEnd = (runs[i + 1]?.firstIndex ?? entries.lastIndex + 1) - 1;
    while (index <= runEnd) {
      if (index > log.lastIndex || log.term(index) !== runs[i]!.term) return index;
      index += 1;
    }
  }
  return index;
}

function termRunsFrom(
  entries: EntriesSlice,
  firstIndex: Index,
): { readonly term: number; readonly count: number }[] {
  const runs: { term: number; count: number }[] = [];
  for (let i = 0; i < entries.termRuns.length; i += 1) {
    const run = entries.termRuns[i]!;
    const start = Math.max(run.firstIndex, firstIndex);
    const end = entries.termRuns[i + 1]?.firstIndex ?? entries.lastIndex + 1;
    if (end > start) runs.push({ term: run.term, count: end - start });
  }
  return runs;
}

function sendRejection(
  state: ConsensusState,
  to: NodeId,
  request: AppendEntriesRequest,
  hint: { readonly hintIndex: Index; readonly hintTerm: number },
): void {
  state.outbox.send(to, {
    type: "appendEntriesResponse",
    accepted: false,
    term: state.currentTerm,
    prevLogIndex: request.prevLogIndex,
    readSequence: request.term === state.currentTerm ? state.follower.leaderReadSequence : 0,
    session: request.session,
    promiseMs: request.term === state.currentTerm ? state.lease.promiseMs : 0,
    storageFull: state.health.storageFull,
    ...hint,
  });
}
