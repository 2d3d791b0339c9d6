/**
 * Leadership transfer (dissertation §3.10). The leader stops accepting proposals, brings the target
 * up to date, and sends it TimeoutNow. The target then starts an election immediately, which voters
 * accept even though they have a leader.
 *
 * Operators, etcd clients and a shutdown can request a transfer. A leader also starts one if its
 * disk is full, and sends TimeoutNow immediately if its disk fails (unfit_to_lead.ts).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/types.ts";
import type { TransferFailure } from "./effects.ts";
import type { InputOf } from "./input.ts";
import type { ConsensusState } from "./state.ts";
import type { PendingLeadershipTransfer } from "./state_groups.ts";
import { votingServers } from "./witness_quorum.ts";

export function stepTransferLeadership(
  state: ConsensusState,
  input: InputOf<"transferLeadership">,
): void {
  const { source } = input;
  if (state.role !== "leader" || state.isWitness) {
    return refuseTransfer(state, source, "not_leader");
  }
  if (input.target === state.nodeId) {
    const { currentTerm: term, nodeId: leaderId } = state;
    state.outbox.effects.transfers.push({ source, failure: null, leaderId, term });
    return;
  }
  const target = input.target ?? bestTransferTarget(state);
  if (target === null) return refuseTransfer(state, source, "no_other_voter");
  const { witness } = state.membership.latest.configuration;
  if (target === witness) return refuseTransfer(state, source, "is_witness");
  if (!staysVoter(state, target)) return refuseTransfer(state, source, "not_a_voter");
  // A transfer to an unreachable target would only block writes until it times out.
  if (state.leader.progress.get(target)?.isDown ?? false) {
    return refuseTransfer(state, source, "target_down");
  }
  beginTransfer(state, target, source);
}

/**
 * Starts a leadership transfer to `target`, and fails any earlier one. The leader rejects proposals
 * until the transfer ends.
 */
export function beginTransfer(state: ConsensusState, target: NodeId, source: unknown): void {
  failTransfer(state, "replaced");
  state.transfer = { target, source, timeoutNowSent: false };
  state.outbox.arm("transfer");
}

/**
 * Sends TimeoutNow after the target has the whole log. Also waits until the leader can apply the
 * whole log, so that its clients get their responses before it steps down.
 */
export function advanceTransfer(state: ConsensusState, transfer: PendingLeadershipTransfer): void {
  assert(state.role === "leader", () => `a ${state.role} tried to transfer leadership`);
  if (transfer.timeoutNowSent) return;
  if (!staysVoter(state, transfer.target)) return failTransfer(state, "target_gone");
  const { lastIndex } = state.log;
  const matchIndex = state.leader.progress.get(transfer.target)?.matchIndex ?? 0;
  if (matchIndex < lastIndex || state.appliableIndex < lastIndex) return;
  if (mustWaitForTargetApply(state, transfer.target)) return;
  transfer.timeoutNowSent = true;
  sendTimeoutNow(state, transfer.target);
}

/** A leader that cannot serve writes itself does not wait for a lagging target. */
function mustWaitForTargetApply(state: ConsensusState, target: NodeId): boolean {
  const isTargetBehind = state.leader.progress.get(target)?.isApplyBehind ?? false;
  return isTargetBehind && !state.health.isApplyBehind && !state.health.storageFull;
}

/**
 * Makes `target` start an election immediately. TimeoutNow revokes the leader's lease, because
 * voters ignore their lease promises in that election. The lease stays revoked for the term even if
 * the transfer fails, because the message can be delayed indefinitely.
 *
 * A lease in a later term is safe. A TimeoutNow of term T can only start an election for the next
 * term. After any later leader is elected, a quorum has already voted in that term or moved past
 * it.
 */
export function sendTimeoutNow(state: ConsensusState, target: NodeId): void {
  assert(state.role === "leader", () => `a ${state.role} tried to send TimeoutNow`);
  state.lease.isRevoked = true;
  state.outbox.send(target, { type: "timeoutNow", term: state.currentTerm });
}

/** Fails the leadership transfer after its timeout. */
export function stepTransferTimer(state: ConsensusState): void {
  const { role, transfer } = state;
  if (role !== "leader") return failTransfer(state, "leader_unknown");
  const isBehind = transfer?.timeoutNowSent === false &&
    mustWaitForTargetApply(state, transfer.target);
  failTransfer(state, isBehind ? "target_behind" : "timed_out");
}

/**
 * Reports the pending leadership transfer as successful, if there is one. The new leader may differ
 * from the target.
 */
export function completeTransfer(state: ConsensusState, leaderId: NodeId): void {
  const { transfer } = state;
  if (transfer === null) return;
  endTransfer(state);
  state.outbox.effects.transfers.push({
    source: transfer.source,
    failure: null,
    leaderId,
    term: state.currentTerm,
  });
}

export function failTransfer(state: ConsensusState, failure: TransferFailure): void {
  const { transfer } = state;
  if (transfer === null) return;
  endTransfer(state);
  refuseTransfer(state, transfer.source, failure);
}

/**
 * Selects a voting server by these priorities: reachable, free space, no apply lag, longest log.
 */
export function bestTransferTarget(state: ConsensusState): NodeId | null {
  let best: { readonly id: NodeId; readonly fitness: number; readonly match: number } | null = null;
  for (const { id } of votingServers(state.membership.latest.configuration)) {
    const progress = state.leader.progress.get(id);
    if (progress === undefined) continue;
    const { isUp, storageFull, isApplyBehind, matchIndex: match } = progress;
    const fitness = (isUp ? 4 : 0) + (storageFull ? 0 : 2) + (isApplyBehind ? 0 : 1);
    const isBetter = best === null || fitness > best.fitness ||
      (fitness === best.fitness && match > best.match);
    if (isBetter) best = { id, fitness, match };
  }
  return best?.id ?? null;
}

function endTransfer(state: ConsensusState): void {
  state.transfer = null;
  state.outbox.cancel("transfer");
}

function refuseTransfer(state: ConsensusState, source: unknown, failure: TransferFailure): void {
  state.outbox.effects.transfers.push({ source, failure });
}

/** True if `id` is a voter that the current membership change does not remove or demote. */
function staysVoter(state: ConsensusState, id: NodeId): boolean {
  return state.membership.latest.configuration.voters.some((member) => member.id === id);
}
