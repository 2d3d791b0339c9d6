/**
 * The leader's side of a witness (witness.ts). _At rest_, while the servers alone are a quorum, it
 * is sent heartbeats and writes nothing. _Called_, when they are not, it is sent entries as any
 * follower is. That is a matter of writes to its disk, never of safety.
 *
 * In place of committed entries that it lacks it gets a base: when it is called, behind each
 * configuration, as it must know the members, and when it has come to rest, to clear its log.
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, NodeId } from "../../base/types.ts";
import { takeVotes } from "./membership_change.ts";
import type { Progress } from "./progress.ts";
import { isVoter } from "./quorum.ts";
import { appendNoop } from "./role.ts";
import type { ConsensusState } from "./state.ts";
import type { WitnessDuty } from "./witness_progress.ts";
import { hasQuorumOfServers } from "./witness_quorum.ts";

/** The leader's view of a witness. */
type WitnessProgress = Progress & { readonly witness: WitnessDuty };

/** Whether this is the leader's view of a witness. */
export function isOfWitness(progress: Progress): progress is WitnessProgress {
  return progress.witness !== null;
}

/**
 * Runs before the leader sends to a follower, and does nothing for a server.
 *
 * @returns Whether the witness gets a heartbeat now if it is idle.
 */
export function steerWitness(state: ConsensusState, to: NodeId, progress: Progress): boolean {
  if (!isOfWitness(progress)) return false;
  assert(progress.mode !== "snapshot", "witness {} is to get a snapshot", to);
  sendBaseOrResume(state, to, progress);
  const { isHeartbeatDue } = progress.witness;
  progress.witness.isHeartbeatDue = false;
  return isHeartbeatDue;
}

/** Sends the base that is due. An active witness that has its base gets entries again. */
function sendBaseOrResume(state: ConsensusState, to: NodeId, progress: WitnessProgress): void {
  const { witness: duty, matchIndex } = progress;
  if (!duty.isCalled) progress.rest();
  if (progress.mode !== "rest") return;
  const neededIndex = duty.isCalled
    ? state.log.baseIndex
    : state.membership.latestCommitted?.index ?? 0;
  duty.wantedIndex = Math.max(duty.wantedIndex, neededIndex);
  assert(duty.wantedIndex <= state.log.lastIndex, "base {} is not in the log", duty.wantedIndex);
  if (matchIndex < duty.wantedIndex) sendBase(state, to, progress);
  else if (duty.isCalled) progress.replicateFrom(matchIndex + 1);
}

/** It lacks committed entries, and gets a base in their place. */
export function skipCommitted(state: ConsensusState, progress: WitnessProgress): void {
  progress.witness.wantedIndex = state.commitIndex;
  progress.rest();
}

/** A base is committed (rule 1): it is made of the commit index. */
function sendBase(state: ConsensusState, to: NodeId, progress: WitnessProgress): void {
  const { witness: duty, session } = progress;
  const index = state.commitIndex;
  const committed = state.membership.latestCommitted;
  if (committed === null || index < duty.wantedIndex || duty.sentIndex >= duty.wantedIndex) return;
  assert(index > progress.matchIndex, "witness {} already has base {}", to, index);
  assert(committed.index <= index, "base {} precedes its configuration", index);
  duty.sentIndex = index;
  const base = {
    lastIncludedIndex: index,
    lastIncludedTerm: state.log.term(index),
    configurationIndex: committed.index,
    configuration: committed.configuration,
  };
  state.outbox.record.messagesNow.push({
    type: "base",
    to,
    term: state.currentTerm,
    session,
    base,
  });
}

/** At a heartbeat: calls the witness where the servers alone lack what there was at the last. */
export function checkWitnessNeed(state: ConsensusState): void {
  for (const [id, progress] of state.leader.progress) {
    if (isOfWitness(progress)) checkNeed(state, id, progress);
  }
}

function checkNeed(state: ConsensusState, id: NodeId, progress: WitnessProgress): void {
  const { witness: duty } = progress;
  // Nobody waits for that no-op. Were it called for it, a slow server would bring about the next.
  const isNoop = duty.restIndex > 0 && duty.heartbeatIndex === duty.restIndex;
  const heartbeatIndex = duty.heartbeatIndex - (isNoop ? 1 : 0);
  duty.heartbeatIndex = state.log.lastIndex;
  duty.sentIndex = 0;
  duty.isHeartbeatDue = true;
  if (!isVoter(state.membership.latest.configuration, id)) rest(state, duty);
  else if (progress.storageFull) relieve(state, progress);
  else if (!serversHave(state, heartbeatIndex)) call(state, progress);
}

/** The connection to a server is lost: no heartbeat has to show that it is missed. */
export function callWitnessIfNeeded(state: ConsensusState): void {
  const { configuration } = state.membership.latest;
  const { witness } = configuration;
  if (witness === undefined || !isVoter(configuration, witness) || serversHave(state, 0)) return;
  const progress = state.leader.progress.get(witness);
  if (progress !== undefined && isOfWitness(progress)) call(state, progress);
}

/** At a quorum check: the witness rests where it was not needed for an election timeout. */
export function checkWitnessRest(state: ConsensusState): void {
  for (const { witness: duty } of state.leader.progress.values()) {
    if (duty === null) continue;
    duty.restIndex = 0;
    if (!duty.wasNeeded) rest(state, duty);
    duty.wasNeeded = false;
    duty.checkedIndex = state.leader.roundTarget;
  }
}

/**
 * Runs when a follower first reports full storage. An active witness cannot wait for the next
 * heartbeat: its remaining space is reserved for the change of voters.
 */
export function checkWitnessSpace(state: ConsensusState, progress: Progress): void {
  if (isOfWitness(progress) && progress.witness.isCalled) relieve(state, progress);
}

/**
 * The witness has used up its room. It rests if the servers keep up at all; else those that are
 * away lose their votes until they have caught up, and the others go on without it.
 */
function relieve(state: ConsensusState, progress: WitnessProgress): void {
  const { witness: duty } = progress;
  if (serversHave(state, duty.checkedIndex)) return rest(state, duty);
  call(state, progress);
  takeVotes(state, (id) => !serverHas(state, id, duty.checkedIndex));
}

function call(state: ConsensusState, progress: WitnessProgress): void {
  const { witness: duty } = progress;
  const isFarBehind = progress.mode === "replicate" && progress.nextIndex <= state.commitIndex;
  if (!duty.isCalled || isFarBehind) skipCommitted(state, progress);
  duty.isCalled = true;
  duty.wasNeeded = true;
}

/** A no-op is an entry that it lacks: the base of that clears its log, also where nobody writes. */
function rest(state: ConsensusState, duty: WitnessDuty): void {
  if (!duty.isCalled || state.transfer !== null) return;
  assert(state.role === "leader", "a {} makes the witness idle", state.role);
  duty.isCalled = false;
  duty.wantedIndex = appendNoop(state);
  duty.restIndex = duty.wantedIndex;
}

function serversHave(state: ConsensusState, index: Index): boolean {
  const { configuration } = state.membership.latest;
  return hasQuorumOfServers(configuration, (id) => serverHas(state, id, index));
}

/** Whether a server is not known to be gone, and has the log up to `index`. */
function serverHas(state: ConsensusState, id: NodeId, index: Index): boolean {
  const progress = state.leader.progress.get(id);
  // A leader whose own disk is slow is helped by nobody.
  return progress === undefined
    ? id === state.nodeId
    : !progress.isDown && progress.matchIndex >= index;
}
