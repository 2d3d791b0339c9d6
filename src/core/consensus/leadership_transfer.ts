/**
 * Leadership transfer (dissertation §3.10): the leader takes no more proposals, brings one voter up
 * to date and then asks it, by TimeoutNow, to stand for election at once. The election passes
 * stickiness, so the cluster has its next leader without waiting for anybody's timeout.
 *
 * Every request comes by `stepTransferLeadership`: of operators, of etcd's clients, and of a node
 * that stops, which stops all the same where it is refused. Unasked, a leader whose disk is full
 * begins a transfer, and one whose disk fails sends TimeoutNow at once (unfit_to_lead.ts).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/types.ts";
import type { TransferFailure } from "./effects.ts";
import type { Input } from "./input.ts";
import type { ConsensusState } from "./state.ts";
import type { Transfer } from "./state_groups.ts";
import { votingServers } from "./witness_quorum.ts";

/** Somebody wants another leader: `target`, or with null the voter that is furthest. */
export function stepTransferLeadership(
  state: ConsensusState,
  input: Input & { readonly type: "transferLeadership" },
): void {
  const { source } = input;
  if (state.role !== "leader" || state.isWitness) return refuse(state, source, "not_leader");
  if (input.target === state.nodeId) {
    const { currentTerm: term, nodeId: leaderId } = state;
    state.outbox.record.transfers.push({ source, failure: null, leaderId, term });
    return;
  }
  const target = input.target ?? bestTransferTarget(state);
  if (target === null) return refuse(state, source, "no_other_voter");
  const { witness } = state.membership.latest.configuration;
  if (target === witness) return refuse(state, source, "is_witness");
  if (!isVoterToBe(state, target)) return refuse(state, source, "not_a_voter");
  // Nobody could take over, and meanwhile nothing would be written.
  if (state.leader.progress.get(target)?.isDown ?? false) {
    return refuse(state, source, "target_down");
  }
  beginTransfer(state, target, source);
}

/** Takes no more proposals, and brings `target` up to date. */
export function beginTransfer(state: ConsensusState, target: NodeId, source: unknown): void {
  failTransfer(state, "replaced");
  state.transfer = { target, source, timeoutNowSent: false };
  state.outbox.arm("transfer");
}

/**
 * Asks the target to stand once it has the whole log. This node has then applied the whole log
 * itself, so that its clients have their answers before it steps down. Called once a record of
 * effects, at a leader.
 */
export function advanceTransfer(state: ConsensusState, transfer: Transfer): void {
  assert(state.role === "leader", () => `a ${state.role} does not hand over`);
  if (transfer.timeoutNowSent) return;
  if (!isVoterToBe(state, transfer.target)) return failTransfer(state, "target_gone");
  const { lastIndex } = state.log;
  const matchIndex = state.leader.progress.get(transfer.target)?.matchIndex ?? 0;
  if (matchIndex < lastIndex || state.appliableIndex < lastIndex) return;
  if (waitsForApply(state, transfer.target)) return;
  transfer.timeoutNowSent = true;
  sendTimeoutNow(state, transfer.target);
}

/**
 * Whether a transfer waits because the target's state machine is behind. A leader that cannot serve
 * writes itself does not wait.
 */
function waitsForApply(state: ConsensusState, target: NodeId): boolean {
  const isTargetBehind = state.leader.progress.get(target)?.isApplyBehind ?? false;
  return isTargetBehind && !state.health.isApplyBehind && !state.health.storageFull;
}

/**
 * Asks a voter to stand for election. From here on a quorum may elect it whatever it has promised,
 * so this node holds no lease any more in its term, not even if the transfer fails: TimeoutNow may
 * be late without bound. A later term is safe. The one election that TimeoutNow of this term starts
 * is that of the next term; when a leader of the next term or a later one exists, a quorum has left
 * the terms before and gives no second vote in its own, so that election cannot be won any more.
 */
export function sendTimeoutNow(state: ConsensusState, target: NodeId): void {
  assert(state.role === "leader", () => `a ${state.role} asks nobody to stand`);
  state.lease.isRevoked = true;
  state.outbox.send(target, { type: "timeoutNow", term: state.currentTerm });
}

/** The transfer has taken too long: a leader goes on as before. */
export function stepTransferTimer(state: ConsensusState): void {
  const { role, transfer } = state;
  if (role !== "leader") return failTransfer(state, "leader_unknown");
  const isBehind = transfer?.timeoutNowSent === false && waitsForApply(state, transfer.target);
  failTransfer(state, isBehind ? "target_behind" : "timed_out");
}

/** Another node leads: whether it was meant to or not, it is what there is to tell. */
export function completeTransfer(state: ConsensusState, leaderId: NodeId): void {
  const { transfer } = state;
  if (transfer === null) return;
  endTransfer(state);
  state.outbox.record.transfers.push({
    source: transfer.source,
    failure: null,
    leaderId,
    term: state.currentTerm,
  });
}

/** Ends the transfer under way, if any, without a new leader. */
export function failTransfer(state: ConsensusState, failure: TransferFailure): void {
  const { transfer } = state;
  if (transfer === null) return;
  endTransfer(state);
  refuse(state, transfer.source, failure);
}

/**
 * The best transfer target; null if there is no other voting server. In order of importance, it is
 * up, has free disk space, has a current state machine, and has the longest log.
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

function refuse(state: ConsensusState, source: unknown, failure: TransferFailure): void {
  state.outbox.record.transfers.push({ source, failure });
}

/** A voter that a change under way removes would not lead for long. */
function isVoterToBe(state: ConsensusState, id: NodeId): boolean {
  return state.membership.latest.configuration.voters.some((member) => member.id === id);
}
