/**
 * The leader's side of a witness (witness.ts). While the servers alone are a quorum, the witness is
 * _idle_: it receives heartbeats and writes nothing. Otherwise it is _active_, and receives entries
 * like any follower. This distinction only saves disk writes; safety never depends on it.
 *
 * The witness gets a base in place of committed entries that it lacks: when it becomes active,
 * after each configuration (it must know the members), and when it becomes idle (to clear its log).
 *
 * @module
 */
import { assert } from "../../base/assert.ts";
import type { Index, NodeId } from "../../base/types.ts";
import { demoteLaggingServers } from "./membership_change.ts";
import type { Progress } from "./progress.ts";
import { isVoter } from "./quorum.ts";
import { appendNoop } from "./role.ts";
import type { ConsensusState } from "./state.ts";
import type { WitnessProgress } from "./witness_progress.ts";
import { hasQuorumOfServers } from "./witness_quorum.ts";

/** The leader's view of a witness. */
type ProgressOfWitness = Progress & { readonly witness: WitnessProgress };

/** Whether this is the leader's view of a witness. */
export function isOfWitness(progress: Progress): progress is ProgressOfWitness {
  return progress.witness !== null;
}

/**
 * Runs before the leader sends to a follower, and does nothing for a server.
 *
 * @returns Whether the witness gets a heartbeat now if it is idle.
 */
export function prepareWitnessSend(state: ConsensusState, to: NodeId, progress: Progress): boolean {
  if (!isOfWitness(progress)) return false;
  assert(progress.mode !== "snapshot", "witness {} is to get a snapshot", to);
  sendBaseOrResume(state, to, progress);
  const { isHeartbeatDue } = progress.witness;
  progress.witness.isHeartbeatDue = false;
  return isHeartbeatDue;
}

/** Sends the base that is due. An active witness that has its base gets entries again. */
function sendBaseOrResume(state: ConsensusState, to: NodeId, progress: ProgressOfWitness): void {
  const { witness, matchIndex } = progress;
  if (!witness.isActive) progress.pause();
  if (progress.mode !== "paused") return;
  const neededIndex = witness.isActive
    ? state.log.baseIndex
    : state.membership.latestCommitted?.index ?? 0;
  witness.wantedIndex = Math.max(witness.wantedIndex, neededIndex);
  assert(
    witness.wantedIndex <= state.log.lastIndex,
    "base {} is not in the log",
    witness.wantedIndex,
  );
  if (matchIndex < witness.wantedIndex) sendBase(state, to, progress);
  else if (witness.isActive) progress.replicateFrom(matchIndex + 1);
}

/** It lacks committed entries, and gets a base in their place. */
export function skipCommitted(state: ConsensusState, progress: ProgressOfWitness): void {
  progress.witness.wantedIndex = state.commitIndex;
  progress.pause();
}

/** A base is committed (rule 1): it is made of the commit index. */
function sendBase(state: ConsensusState, to: NodeId, progress: ProgressOfWitness): void {
  const { witness, session } = progress;
  const index = state.commitIndex;
  const committed = state.membership.latestCommitted;
  if (
    committed === null || index < witness.wantedIndex || witness.sentIndex >= witness.wantedIndex
  ) return;
  assert(index > progress.matchIndex, "witness {} already has base {}", to, index);
  assert(committed.index <= index, "base {} precedes its configuration", index);
  witness.sentIndex = index;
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

function checkNeed(state: ConsensusState, id: NodeId, progress: ProgressOfWitness): void {
  const { witness } = progress;
  // Nobody waits for that no-op. Were it called for it, a slow server would bring about the next.
  const isNoop = witness.idleNoopIndex > 0 && witness.heartbeatIndex === witness.idleNoopIndex;
  const heartbeatIndex = witness.heartbeatIndex - (isNoop ? 1 : 0);
  witness.heartbeatIndex = state.log.lastIndex;
  witness.sentIndex = 0;
  witness.isHeartbeatDue = true;
  if (!isVoter(state.membership.latest.configuration, id)) deactivate(state, witness);
  else if (progress.storageFull) handleFullWitness(state, progress);
  else if (!serversHave(state, heartbeatIndex)) activate(state, progress);
}

/** The connection to a server is lost: no heartbeat has to show that it is missed. */
export function activateWitnessIfNeeded(state: ConsensusState): void {
  const { configuration } = state.membership.latest;
  const { witness } = configuration;
  if (witness === undefined || !isVoter(configuration, witness) || serversHave(state, 0)) return;
  const progress = state.leader.progress.get(witness);
  if (progress !== undefined && isOfWitness(progress)) activate(state, progress);
}

/** At a quorum check: the witness rests where it was not needed for an election timeout. */
export function checkWitnessIdle(state: ConsensusState): void {
  for (const { witness } of state.leader.progress.values()) {
    if (witness === null) continue;
    witness.idleNoopIndex = 0;
    if (!witness.wasNeeded) deactivate(state, witness);
    witness.wasNeeded = false;
    witness.checkedIndex = state.leader.catchUpIndex;
  }
}

/**
 * Runs when a follower first reports full storage. An active witness cannot wait for the next
 * heartbeat: its remaining space is reserved for the change of voters.
 */
export function checkWitnessSpace(state: ConsensusState, progress: Progress): void {
  if (isOfWitness(progress) && progress.witness.isActive) handleFullWitness(state, progress);
}

/**
 * The witness has used up its room. It rests if the servers keep up at all; else those that are
 * away lose their votes until they have caught up, and the others go on without it.
 */
function handleFullWitness(state: ConsensusState, progress: ProgressOfWitness): void {
  const { witness } = progress;
  if (serversHave(state, witness.checkedIndex)) return deactivate(state, witness);
  activate(state, progress);
  demoteLaggingServers(state, (id) => !serverHas(state, id, witness.checkedIndex));
}

function activate(state: ConsensusState, progress: ProgressOfWitness): void {
  const { witness } = progress;
  const isFarBehind = progress.mode === "replicate" && progress.nextIndex <= state.commitIndex;
  if (!witness.isActive || isFarBehind) skipCommitted(state, progress);
  witness.isActive = true;
  witness.wasNeeded = true;
}

/** A no-op is an entry that it lacks: the base of that clears its log, also where nobody writes. */
function deactivate(state: ConsensusState, witness: WitnessProgress): void {
  if (!witness.isActive || state.transfer !== null) return;
  assert(state.role === "leader", "a {} makes the witness idle", state.role);
  witness.isActive = false;
  witness.wantedIndex = appendNoop(state);
  witness.idleNoopIndex = witness.wantedIndex;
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
