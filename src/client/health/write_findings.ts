/**
 * Health findings that explain why a cluster cannot accept writes.
 *
 * @module
 */
import { formatNodeIds } from "../../base/text/counted.ts";
import { majorityOf } from "../../base/majority.ts";
import type { NodeId } from "../../base/types.ts";
import type { HealthAction, HealthFinding } from "../../wire/messages/health_verdict.ts";
import { stuckEntries } from "../administration/cluster_alarms.ts";
import { fullWitnessProblem } from "../administration/witness_view.ts";
import { blockedClientFindings } from "./blocked_clients.ts";
import { action, asAlternatives, finding } from "./finding.ts";
import {
  checkHostsAction,
  fullWitnessActions,
  recoverAction,
  WAIT_FOR_LEADER,
} from "./health_advice.ts";
import {
  type ClusterState,
  CONTACT_AGE_MS_MAX,
  hasConnection,
  type MemberState,
} from "./cluster_state.ts";
import { connectedVoters, hasWritableStorage, quorumMargin } from "./tolerance.ts";

/**
 * Returns the health findings that explain why the cluster cannot accept writes, if there are any.
 */
export function writabilityFindings(state: ClusterState): HealthFinding[] {
  const { leader, leaderId, newestStatus } = state;
  if (leaderId === null) return leaderlessFindings(state);
  const connected = connectedVoters(state);
  // Use only the leader's own status, because a commit depends only on its connections.
  if (leader !== null && quorumMargin(state, toMemberIds(connected)) < 0) {
    return [
      finding("no_quorum", `leader ${leaderId} is not connected to a majority of the voters`),
    ];
  }
  if (leader !== null && leader.leaderContactAgeMs > CONTACT_AGE_MS_MAX) {
    const message =
      `leader ${leaderId} has had no response from a majority for ${leader.leaderContactAgeMs}ms`;
    return [finding("leader_unconfirmed", message, { actions: [WAIT_FOR_LEADER] })];
  }
  if (areConnectedServersAllStuck(state)) {
    return [
      finding("all_stuck", "every reachable voter is stuck at a log entry: writes are unavailable"),
    ];
  }
  if (leaderId === newestStatus.witness?.id) {
    return [finding("witness_leading", "the witness is the leader: writes are delayed", {
      nodes: [leaderId],
      actions: [action("wait", "wait until the witness has transferred leadership to a server")],
    })];
  }
  if (
    leader !== null &&
    quorumMargin(
        state,
        toMemberIds(connected.filter((voter) => hasWritableStorage(voter, state))),
      ) < 0
  ) {
    const nodes = toMemberIds(connected.filter((voter) => !hasWritableStorage(voter, state)));
    const message = `writes fail, because ${formatNodeIds(nodes)} cannot store entries`;
    return [finding("writes_blocked", message, { nodes })];
  }
  return [...fullWitnessFindings(state), ...blockedClientFindings(state)];
}

function fullWitnessFindings({ leader }: ClusterState): HealthFinding[] {
  const message = leader === null ? null : fullWitnessProblem(leader);
  if (message === null) return [];
  const nodes = leader!.witness!.standsInFor;
  return [finding("witness_full", message, { nodes, actions: fullWitnessActions(nodes) })];
}

/** Describes how many voters are available, and how many a quorum needs. */
export function runningVotersText({ members, newestStatus }: ClusterState): string {
  const count = members.filter(({ voter }) => voter).length;
  const running = members.filter(isRunningVoter).length;
  if (count === 1) return `the only voter is ${running === 1 ? "running" : "unavailable"}`;
  const are = running === 1 ? "is" : "are";
  const needed = newestStatus.joint
    ? "a majority of the old and of the new voters is"
    : `${majorityOf(count)} are`;
  return `${running} of ${count} voters ${are} available, ${needed} needed`;
}

function isRunningVoter({ voter, isAdmitted, presence }: MemberState): boolean {
  return voter && isAdmitted && (presence === "responding" || presence === "connected");
}

function toMemberIds(members: readonly MemberState[]): NodeId[] {
  return members.map(({ id }) => id);
}

function areConnectedServersAllStuck(state: ClusterState): boolean {
  const stuck = stuckEntries(state.statuses).flatMap(({ nodes }) => nodes);
  const servers = connectedVoters(state).filter(({ id }) => id !== state.newestStatus.witness?.id);
  return stuck.length > 0 && servers.every(({ id }) => stuck.includes(id));
}

function leaderlessFindings(state: ClusterState): HealthFinding[] {
  const { members, newestStatus, statuses } = state;
  // The cluster has not formed yet. The nodes' own notes explain what they are waiting for.
  if (newestStatus.configurationIndex === 0) return [finding("no_leader", "no leader")];
  const running = members.filter(isRunningVoter);
  const canElect = statuses.some((status) =>
    quorumMargin(state, toMemberIds(running).filter((id) => hasConnection(status, id))) >= 0
  );
  if (canElect) return [finding("no_leader", "no leader", { actions: [WAIT_FOR_LEADER] })];
  const missing = members.filter((member) => member.voter && !isRunningVoter(member));
  const quorum = quorumMargin(state, toMemberIds(running)) >= 0
    ? finding(
      "no_quorum",
      "the voters are running, but too few are connected to each other for a quorum",
      {
        actions: [action("check_network", "check the network between the voters")],
      },
    )
    : finding("no_quorum", runningVotersText(state), {
      nodes: toMemberIds(missing),
      actions: restoreQuorumActions(state, missing),
    });
  return [finding("no_leader", "no leader"), quorum];
}

/**
 * Suggests recovery only if the voters that are known to be down make a quorum impossible. Recovery
 * creates a second cluster if the missing voters are still running.
 */
function restoreQuorumActions(
  state: ClusterState,
  missing: readonly MemberState[],
): HealthAction[] {
  const running = toMemberIds(state.members.filter(isRunningVoter));
  const unreachable = toMemberIds(missing.filter(({ presence }) => presence === "unreachable"));
  const start = (ids: readonly NodeId[]): HealthAction => {
    const count = Math.min(ids.length, -quorumMargin(state, running));
    const which = `${count < ids.length ? `${count} of ` : ""}${formatNodeIds(ids)}`;
    return action(
      "start_node",
      `start ${which} with ${count === 1 ? "its" : "their"} existing data: without a leader, ` +
        "nodes cannot be replaced and an empty node cannot become a voter",
    );
  };
  if (quorumMargin(state, [...running, ...unreachable]) >= 0) {
    const down = toMemberIds(missing).filter((id) => !unreachable.includes(id));
    return [...down.length === 0 ? [] : [start(down)], checkHostsAction(unreachable)];
  }
  return asAlternatives([start(toMemberIds(missing)), recoverAction(toMemberIds(missing))]);
}
