/**
 * Computes how many more failures a cluster can tolerate.
 *
 * The count is conservative. A voter counts only if the cluster could depend on it right now: it
 * can store entries, has caught up, could serve as the leader, and is connected to all other voters
 * that count. The simulator checks the result by destroying nodes.
 *
 * @module
 */
import { majorityOf } from "../../base/majority.ts";
import type { NodeId } from "../../base/types.ts";
import { memberLag } from "../../wire/messages/node_status.ts";
import type { NoteCode } from "../../base/note_codes.ts";
import { notesOf } from "../../wire/messages/status_notes.ts";
import { divergenceAlarms, stuckEntries } from "../administration/cluster_alarms.ts";
import {
  type AssessedState,
  type ClusterState,
  lacksConnection,
  type MemberPresence,
  type MemberState,
} from "./cluster_state.ts";

/** A follower that is behind by more than this many entries has not caught up. */
export const LAG_MAX = 100_000;

/** The notes which mean that a node cannot store entries. `ops/rolling.sh` lists them too. */
export const STORAGE_FAULTS: readonly NoteCode[] = [
  "disk_full",
  "disk_stalled",
  "data_directory_lost",
  "witness_disk",
];

/**
 * Returns how many of `ids` can fail while the rest still form a quorum. Negative if `ids` do not
 * form a quorum.
 */
export function quorumMargin(state: ClusterState, ids: readonly NodeId[]): number {
  return state.newestStatus.joint
    ? quorumMarginAfterFailover(state, ids)
    : incomingQuorumMargin(state, ids);
}

function incomingQuorumMargin({ newestStatus }: ClusterState, ids: readonly NodeId[]): number {
  const voters = newestStatus.members.filter(({ voter }) => voter).map(({ id }) => id);
  return majorityMargin(newestStatus.incomingVoters ?? voters, ids);
}

/**
 * The quorum margin after a leader change. Until a membership change is committed, the next leader
 * may lack its last entry and so need a majority of the old voters too.
 */
function quorumMarginAfterFailover(state: ClusterState, ids: readonly NodeId[]): number {
  const { outgoingVoters } = state.newestStatus;
  const outgoing = outgoingVoters === undefined ? Infinity : majorityMargin(outgoingVoters, ids);
  return Math.min(incomingQuorumMargin(state, ids), outgoing);
}

function majorityMargin(voters: readonly NodeId[], ids: readonly NodeId[]): number {
  if (voters.length === 0) return -1;
  return voters.filter((id) => ids.includes(id)).length - majorityOf(voters.length);
}

/** True if writes depend on voters that are connected to other nodes, but did not respond. */
export function dependsOnSilentVoters(state: ClusterState): boolean {
  if (state.members.some(({ id, own }) => id === state.leaderId && own === null)) return true;
  const idsOf = (wanted: MemberPresence): NodeId[] =>
    state.members.filter(({ presence }) => presence === wanted).map(({ id }) => id);
  const responding = idsOf("responding");
  return quorumMargin(state, responding) < 0 &&
    quorumMargin(state, [...responding, ...idsOf("connected")]) >= 0;
}

/** Returns the voters that the reference node is connected to, including that node itself. */
export function connectedVoters({ members }: ClusterState): MemberState[] {
  return members.filter(({ voter, reachable, isAdmitted }) => voter && reachable && isAdmitted);
}

/** True if neither the member nor the leader reports a storage fault of that member. */
export function hasWritableStorage({ id, own }: MemberState, { leader }: ClusterState): boolean {
  if (leader?.rolledBack?.includes(id)) return false;
  if (own === null) return leader?.withoutSpace?.includes(id) !== true;
  return !notesOf(own).some(({ code }) => STORAGE_FAULTS.includes(code));
}

function failedStateMachines({ statuses }: ClusterState): NodeId[] {
  return [
    ...divergenceAlarms(statuses).map(({ nodeId }) => nodeId),
    ...stuckEntries(statuses).flatMap(({ nodes }) => nodes),
  ];
}

/**
 * Returns how many more voters can fail before writes stop. Returns null if the result depends on
 * members that did not respond.
 */
export function failuresTolerated(state: ClusterState): number | null {
  if (state.leaderId === null) return 0;
  const candidates = dependableVoters(state);
  const tolerated = (voters: readonly MemberState[]): number =>
    Math.max(0, quorumMarginAfterFailover(state, fullyConnectedVoterIds(voters)));
  const confirmed = tolerated(candidates.filter(({ failure }) => failure === null));
  return confirmed >= tolerated(candidates) ? confirmed : null;
}

/** Returns the voters that `failuresTolerated` does not count. */
export function uncountedVoters(state: ClusterState): MemberState[] {
  const counted = fullyConnectedVoterIds(dependableVoters(state));
  return state.members.filter(({ id, voter }) => voter && !counted.includes(id));
}

/** True if the voters other than `ids` can commit the change that repairs or replaces them. */
export function canCommitWithout(state: AssessedState, ids: readonly NodeId[]): boolean {
  const excluded = [...ids, ...state.leader?.rolledBack ?? []];
  const others = connectedVoters(state).map(({ id }) => id).filter((id) => !excluded.includes(id));
  return state.canCommit && quorumMargin(state, others) >= 0;
}

/** True if the voters other than `id` can elect a leader and commit entries on their own. */
export function survivesLossOf(state: ClusterState, id: NodeId): boolean {
  const { leader, newestStatus } = state;
  if (leader === null || (newestStatus.joint && newestStatus.outgoingVoters === undefined)) {
    return false;
  }
  const others = dependableVoters(state).filter((voter) => voter.id !== id && voter.own !== null);
  return quorumMarginAfterFailover(state, fullyConnectedVoterIds(others)) >= 0;
}

function dependableVoters(state: ClusterState): MemberState[] {
  const { leader, leaderId, newestStatus, statuses } = state;
  const { witness } = newestStatus;
  const excluded = [
    ...failedStateMachines(state),
    ...statuses.flatMap(({ applyBehind = [] }) => applyBehind),
    ...witness?.standsInFor ?? [],
    // A witness cannot cover for a failed server if it is full or is the leader.
    ...witness !== undefined && (witness.isFull || witness.id === leaderId) ? [witness.id] : [],
  ];
  return connectedVoters(state).filter((voter) =>
    !excluded.includes(voter.id) && hasWritableStorage(voter, state) &&
    (voter.own === null || voter.own.leaderId === leaderId) &&
    (leader === null || memberLag(leader, voter) <= LAG_MAX)
  );
}

/**
 * Returns a subset of `voters` that are all connected to each other. Followers need those
 * connections to elect the next leader.
 */
function fullyConnectedVoterIds(voters: readonly MemberState[]): NodeId[] {
  const isBroken = (a: MemberState, b: MemberState): boolean =>
    a.own !== null && lacksConnection(a.own, b.id);
  const missing = voters.map((one) =>
    voters.filter((other) => isBroken(one, other) || isBroken(other, one)).length
  );
  const most = Math.max(0, ...missing);
  if (most === 0) return voters.map(({ id }) => id);
  return fullyConnectedVoterIds(voters.toSpliced(missing.lastIndexOf(most), 1));
}
