/**
 * The leader's side of changes of the members (§6 of the paper).
 *
 * A change that leaves the voters as they are is one entry. A change of voters goes through joint
 * consensus: a configuration that needs majorities of the old and of the new voters, and, once that
 * is committed, the new one alone. Whoever leads then appends the second entry, also a leader that
 * found the first one in its log; nothing can refuse it. Any set of changes is one change in this
 * way, so replacing a node never passes through a smaller cluster.
 *
 * Where a witness is among the new voters, a majority of them without it must have all that is
 * committed (witness.ts, rule 7). Under load a server may always be one batch behind, so the commit
 * index waits for it: a heartbeat, and longer each time where that was not enough, or a server that
 * is slow or far away would get no vote as long as somebody writes.
 *
 * Between changes the cluster gets its next format or version, where every member is ready for it.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import { CHANGE_WAIT_HEARTBEATS_MAX, PROMOTION_WAIT_ELECTION_TIMEOUTS } from "../../base/limits.ts";
import type { Configuration, Index, NodeId } from "../../base/types.ts";
import { type ChangeRefusal, refuse } from "./change_refusal.ts";
import {
  isSame,
  jointOf,
  planChange,
  withoutJoint,
  withoutVotes,
  withPromoted,
} from "./configuration_change.ts";
import { storedIndex } from "./followers.ts";
import { formatWaits } from "./format_upgrade.ts";
import type { Input } from "./input.ts";
import { sendTimeoutNow } from "./leadership_transfer.ts";
import { appendConfiguration } from "./own_entries.ts";
import type { Progress } from "./progress.ts";
import { hasSameVoters, isVoter, memberOf } from "./quorum.ts";
import { becomeFollower, NOT_LEADER, refuseWaitingChange } from "./role.ts";
import type { ConsensusState } from "./state.ts";
import type { WaitingChange } from "./state_groups.ts";
import { appendUpgrade } from "./version_upgrade.ts";
import { hasQuorumOfServers, votingServers } from "./witness_quorum.ts";

/** Somebody wants the members changed. */
export function stepChangeMembership(
  state: ConsensusState,
  input: Input & { readonly type: "changeMembership" },
): void {
  const { source } = input;
  const refusal = refusalOfAnyChange(state);
  if (refusal !== null) {
    state.outbox.record.changes.push({ source, type: "refused", refusal: refusal });
    return;
  }
  const { latest } = state.membership;
  // A vote that replaces another one is needed now, even if the new voter cannot lead yet.
  const isReplacement = input.changes.some(({ action }) =>
    action === "remove" || action === "demote"
  );
  const plan = planChange(latest.configuration, input.changes, {
    isUp: (id) => isUp(state, id) && !input.unconnected?.includes(id),
    isReached: (id) => input.reached?.includes(id) ?? false,
    isFound: input.isFound ?? false,
    isAwaited: (id) => state.leader.progress.get(id)?.isAwaited ?? false,
    isCaughtUp: (id) => isReplacement ? hasLog(state, id) : isCaughtUp(state, id),
    replaces: input.replaces ?? [],
    joinIndex: input.joinIndex ?? 0,
    force: input.force,
    isDrain: input.isDrain ?? false,
    joinerFormatMax: input.formatMax ?? null,
    isWitness: input.isWitness ?? false,
    formatWaits: formatWaits(state),
  });
  if (plan.target === null) {
    state.outbox.record.changes.push({ source, type: "refused", refusal: plan.refusal });
  } else if (isSame(plan.target, latest.configuration)) {
    // A request that was carried out before, and came once more.
    state.outbox.record.changes.push({ source, type: "done", configurationIndex: latest.index });
  } else {
    attempt(state, { target: plan.target, requester: { source } });
  }
}

/** Begins a change, or has it wait for servers that are about to have what is committed. */
function attempt(state: ConsensusState, change: WaitingChange): void {
  const { target, requester } = change;
  state.change.waiting = change;
  if (beginWaitingChange(state)) return;
  const keepUp = hasQuorumOfServers(target, (id) => id === state.nodeId || keepsUp(state, id));
  if (!keepUp || (requester === null && !state.change.mayAutomaticChangeWait)) {
    return refuseWaitingChange(state, serversBehind(state, target));
  }
  state.change.waitHeartbeatsLeft = state.change.waitHeartbeats;
  state.leader.heartbeatDue = true;
  state.outbox.arm("heartbeat");
}

/** Begins the change that waits, if it may; returns whether nothing waits any more. */
export function beginWaitingChange(state: ConsensusState): boolean {
  const { target, requester } = state.change.waiting!;
  const isBacked = !target.voters.some(({ id }) => id === target.witness) ||
    hasSameVoters(state.membership.latest.configuration, target) ||
    hasQuorumOfServers(target, (id) => storedIndex(state, id) >= state.commitIndex);
  if (!isBacked) return false;
  state.change.waiting = null;
  state.change.waitHeartbeats = 1;
  const index = begin(state, target);
  if (requester !== null) state.change.pending = { source: requester.source, index };
  return true;
}

/** A heartbeat has passed: after the last one, or for a server that is gone, writes do not wait. */
export function checkWaitingChange(state: ConsensusState): void {
  const { target } = state.change.waiting!;
  state.change.waitHeartbeatsLeft -= 1;
  if (state.change.waitHeartbeatsLeft > 0 && hasQuorumOfServers(target, (id) => isUp(state, id))) {
    return;
  }
  state.change.waitHeartbeats = Math.min(
    2 * state.change.waitHeartbeats,
    CHANGE_WAIT_HEARTBEATS_MAX,
  );
  state.change.mayAutomaticChangeWait = false;
  refuseWaitingChange(state, serversBehind(state, target));
}

function serversBehind(state: ConsensusState, target: Configuration): ChangeRefusal {
  const behind = votingServers(target).map(({ id }) => id)
    .filter((id) => storedIndex(state, id) < state.commitIndex);
  const isDown = behind.some((id) => state.leader.progress.get(id)?.isDown ?? false);
  if (isDown) return refuse("refused", { code: "servers_down", ids: behind });
  return refuse("in_progress", { code: "servers_behind", ids: behind });
}

/** The leader's commit index has grown: goes on with the change under way. */
export function advanceMembership(state: ConsensusState): void {
  assert(state.role === "leader", "a {} changes no members", state.role);
  const { latest } = state.membership;
  // A witness leaves it to the next leader.
  if (latest.index > state.commitIndex || state.isWitness) return;
  const { configuration } = latest;
  if (configuration.votersOld.length > 0) {
    // "Once C_old,new has been committed … it is now safe for the leader to create a log entry
    // describing C_new and replicate it to the cluster (§6)."
    const index = append(state, withoutJoint(configuration));
    if (state.change.pending !== null) {
      state.change.pending = { source: state.change.pending.source, index };
    }
    return;
  }
  if (state.change.pending !== null) {
    const { source } = state.change.pending;
    state.change.pending = null;
    state.outbox.record.changes.push({ source, type: "done", configurationIndex: latest.index });
  }
  if (!isVoter(configuration, state.nodeId)) return handOver(state);
  maybePromote(state);
  maybeUpgrade(state);
}

/** Makes learners voters that are to become so and have caught up. */
export function maybePromote(state: ConsensusState): void {
  const { configuration } = state.membership.latest;
  const { promotions, witness, voters } = configuration;
  // Beside an even number of servers a witness with a vote makes the voters odd.
  const isWitnessDue = witness !== undefined && voters.length % 2 === 0;
  if ((promotions.length === 0 && !isWitnessDue) || refusalOfAnyChange(state) !== null) return;
  const ready = promotions.filter((id) => isCaughtUp(state, id));
  const isWitnessReady = witness !== undefined && isCaughtUp(state, witness);
  if (ready.length === 0 && !(isWitnessDue && isWitnessReady)) return;
  attempt(state, { target: withPromoted(configuration, ready, isWitnessReady), requester: null });
}

/** Takes the votes of the servers that are away, until they have caught up. */
export function demoteLaggingServers(
  state: ConsensusState,
  isLagging: (id: NodeId) => boolean,
): void {
  if (refusalOfAnyChange(state) !== null) return;
  const { configuration } = state.membership.latest;
  const lagging = votingServers(configuration).map(({ id }) => id).filter(isLagging);
  attempt(state, { target: withoutVotes(configuration, lagging), requester: null });
}

/** Gives the cluster its next format or version where every member is ready for it. */
export function maybeUpgrade(state: ConsensusState): void {
  if (refusalOfAnyChange(state) === null) appendUpgrade(state);
}

/** Why no change may begin now, whatever it is; null where one may. */
function refusalOfAnyChange(state: ConsensusState): ChangeRefusal | null {
  if (state.role !== "leader" || state.isWitness) return NOT_LEADER;
  if (state.membership.isChanging || state.change.waiting !== null) {
    return refuse("in_progress", { code: "change_in_progress" });
  }
  if (state.transfer !== null) return refuse("in_progress", { code: "transfer_in_progress" });
  // A leader that has committed nothing in its term may not know of a change that another leader
  // has committed: two changes from one configuration could elect two leaders.
  if (state.committedInTerm) return null;
  return refuse("in_progress", { code: "nothing_committed_in_term" });
}

/** Appends the first entry of a change, and returns its index. */
function begin(state: ConsensusState, target: Configuration): Index {
  assert(!state.membership.isChanging, "two changes of the members at once");
  assert(state.committedInTerm, () => `nothing is committed in term ${state.currentTerm}`);
  const current = state.membership.latest.configuration;
  return append(state, hasSameVoters(current, target) ? target : jointOf(current, target));
}

/** Appends a configuration that changes somebody's part. */
function append(state: ConsensusState, configuration: Configuration): Index {
  const before = state.membership.latest.configuration;
  const index = appendConfiguration(state, configuration);
  state.tracing?.changeConf(before);
  state.tracing?.applyConfChange();
  state.tracing?.appendedOwn();
  return index;
}

/**
 * "The leader steps down (returns to follower state) once it has committed the C_new log entry"
 * that it is no voter of (§6). The voter that is furthest is asked to stand for election at once,
 * if it has everything.
 */
function handOver(state: ConsensusState): void {
  const { configuration } = state.membership.latest;
  const candidates = votingServers(configuration).filter(({ id }) =>
    isUp(state, id) && state.leader.progress.get(id)?.matchIndex === state.log.lastIndex
  );
  const successor = candidates.find(({ id }) => !state.leader.progress.get(id)!.isApplyBehind) ??
    candidates[0];
  if (successor !== undefined) sendTimeoutNow(state, successor.id);
  becomeFollower(state, state.currentTerm, null);
}

/** Whether the leader takes a member to be there. */
export function isUp(state: ConsensusState, id: NodeId): boolean {
  return id === state.nodeId || (state.leader.progress.get(id)?.isUp ?? false);
}

/** Whether a learner may get a vote now. */
export function isCaughtUp(state: ConsensusState, id: NodeId): boolean {
  return hasLog(state, id) && !delaysPromotion(state, state.leader.progress.get(id)!);
}

/**
 * A learner keeps up if it has got, within one election timeout, all that there was at its start:
 * a round of dissertation §4.2.1. It must know that it is a member, too: until then it would have
 * to ask again after a crash, and as a voter it may be the one without whom nobody can answer. A
 * witness at rest gets nothing else than that, and need not know who has come since: it would miss
 * the change that makes the servers even, and leave them without its vote until the next.
 */
function hasLog(state: ConsensusState, id: NodeId): boolean {
  const progress = state.leader.progress.get(id);
  if (progress === undefined || progress.removalIndex !== null || !progress.isUp) return false;
  // A place that no data directory has taken yet: whoever answers there may answer for another.
  if (memberOf(state.membership.latest.configuration, id)?.instanceId === "") return false;
  if (progress.witness !== null) return progress.matchIndex >= state.membership.joinIndexOf(id);
  return progress.matchIndex >= state.membership.latest.index && keepsUp(state, id);
}

function keepsUp(state: ConsensusState, id: NodeId): boolean {
  return isUp(state, id) && storedIndex(state, id) >= state.leader.catchUpIndex;
}

/** Whether the promotion of this learner waits for its state machine: see apply_lag.ts. */
function delaysPromotion(state: ConsensusState, learner: Progress): boolean {
  if (!learner.isApplyBehind || learner.applyBehindChecks >= PROMOTION_WAIT_ELECTION_TIMEOUTS) {
    return false;
  }
  // If the leader is behind too, the learner may never catch up: all nodes may be stuck.
  if (state.health.isApplyBehind) return false;
  const { voters, witness } = state.membership.latest.configuration;
  const hasOneCopy = witness !== undefined && voters.length === 1;
  return !hasOneCopy && !voters.some(({ id }) => state.leader.progress.get(id)?.isDown ?? false);
}
