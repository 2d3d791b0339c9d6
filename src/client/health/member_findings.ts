/**
 * Health findings about the configuration, its members and the connections between them.
 *
 * @module
 */
import { formatDuration } from "../../base/text/units.ts";
import { formatNodeIds } from "../../base/text/counted.ts";
import type { NodeId } from "../../base/types.ts";
import type { HealthAction, HealthFinding } from "../../wire/messages/health_verdict.ts";
import { memberLag, type PendingReplacement } from "../../wire/messages/node_status.ts";
import { isEmptyNode, type ProbeFailure } from "../pending/probe_failure.ts";
import { action, asAlternatives, finding } from "./finding.ts";
import {
  actionsFor,
  COPY_SETTINGS,
  MATCH_CREDENTIALS,
  rejoinAction,
  removeAction,
  replaceAction,
  restoreQuorumFirstAction,
  startAction,
  undrainAction,
} from "./health_advice.ts";
import {
  type AssessedState,
  type ClusterState,
  lacksConnection,
  type MemberState,
} from "./cluster_state.ts";
import { canCommitWithout, hasWritableStorage, LAG_MAX, uncountedVoters } from "./tolerance.ts";

/** Returns the health findings about the configuration, each member, and their connections. */
export function memberFindings(state: AssessedState): HealthFinding[] {
  return [
    ...configurationFindings(state),
    ...state.members.flatMap((member) => memberFinding(member, state) ?? []),
    ...clientAccessFindings(state),
    ...peerConnectionFindings(state),
  ];
}

/**
 * Explains each voter that does not count towards the tolerated failures. The statuses are taken at
 * different moments, so one node can report a fault that the affected voter does not report.
 */
export function unreadyFindings(state: ClusterState): HealthFinding[] {
  const { statuses, newestStatus: { witness } } = state;
  return uncountedVoters(state).map((voter) => {
    const { id } = voter;
    const start = `${formatMemberLabel(voter, state)} cannot cover for a failed voter`;
    if (waitsForEntries(voter, state)) {
      const message = `${start}: it has not received all committed entries`;
      const steps =
        `wait until node ${id} has caught up; if this persists, check that the network ` +
        "to it delivers large packets (MTU)";
      return finding("member_lagging", message, { nodes: [id], actions: [action("wait", steps)] });
    }
    const [code, why] = id === witness?.id && witness.isFull
      ? ["witness_filling", "its store is full"] as const
      : !hasWritableStorage(voter, state)
      ? ["disk_full", "it has no space for more log entries"] as const
      : statuses.some(({ applyBehind }) => applyBehind?.includes(id))
      ? ["apply_behind", "its state machine is behind in applying the log"] as const
      : [null, "it is not up to date with the leader"] as const;
    const message = `${start}: ${why}`;
    const actions = code === null ? [waitForLeaderAction(id)] : actionsFor(code, id);
    return finding(code ?? "member_not_following", message, { nodes: [id], actions });
  });
}

/** Such a member reports that it is behind in applying the log, but has nothing left to apply. */
function waitsForEntries(member: MemberState, state: ClusterState): boolean {
  const { id, own } = member;
  if (own === null || id === state.newestStatus.witness?.id) return false;
  const hasAppliedAll = own.appliedIndex >= own.lastIndex;
  return hasAppliedAll && own.lastIndex < state.newestStatus.commitIndex &&
    hasWritableStorage(member, state);
}

function waitForLeaderAction(id: NodeId): HealthAction {
  return action("wait", `wait until node ${id} follows the leader; if this persists, read its log`);
}

export function drainedText(id: NodeId): string {
  return `node ${id} is drained: it has no vote until you run raft undrain ${id}`;
}

function describePendingReplacement({ id, dueInMs, hasSpare }: PendingReplacement): string {
  const when = dueInMs === 0 ? "now" : `in ${formatDuration(Math.ceil(dueInMs / 1000) * 1000)}`;
  return hasSpare
    ? `wait: a spare (standby node) will replace node ${id} ${when}, unless node ${id} returns`
    : `start an empty node as a spare (standby node): the automatic replacement of node ${id} is ` +
      `due ${when}, but waits until a spare is ready`;
}

function configurationFindings(
  { newestStatus, members, leaderId, canCommit }: AssessedState,
): HealthFinding[] {
  const { joint, outgoingVoters, drained } = newestStatus;
  const findings = drained.map((id) =>
    canCommit
      ? finding("drained", drainedText(id), { nodes: [id], actions: [undrainAction(id)] })
      : finding("drained", `node ${id} is drained: it has no vote`, { nodes: [id] })
  );
  // One drained node is normal maintenance. Several were probably forgotten by the operator.
  if (drained.length >= 2 && members.filter(({ voter }) => voter).length <= 1) {
    const message =
      `only one voter is left, and ${drained.length} nodes are drained: if the voter fails, ` +
      "writes become unavailable";
    const actions = canCommit ? drained.map(undrainAction) : [];
    findings.push(finding("single_voter", message, { nodes: drained, actions }));
  }
  // A restarted node learns only from a leader that the last change was committed.
  if (joint || (outgoingVoters !== undefined && leaderId !== null)) {
    const message = "a membership change is in progress: writes need a majority of the old " +
      "voters and of the new voters";
    const wait = action("wait", "do not stop a voter until the change is complete");
    findings.push(finding("membership_change", message, { actions: [wait] }));
  }
  return findings;
}

function formatMemberLabel(
  { id, address, voter }: MemberState,
  { newestStatus }: ClusterState,
): string {
  const learner = newestStatus.spares?.includes(id) ? "spare" : "learner";
  const kind = id === newestStatus.witness?.id ? "witness" : voter ? "voter" : learner;
  return `${kind} ${id} at ${address}`;
}

function memberFinding(member: MemberState, state: AssessedState): HealthFinding | null {
  const { id, own, presence } = member;
  const { leader } = state;
  const name = formatMemberLabel(member, state);
  const nodes = [id];
  if (presence === "down" || presence === "unreachable") return unreachableFinding(member, state);
  if (member.voter && !member.isAdmitted) {
    const message = `${name} is waiting for the leader to admit it: it cannot vote yet`;
    return finding("member_not_admitted", message, {
      nodes,
      actions: state.canCommit ? [waitForLeaderAction(id)] : [],
    });
  }
  if (leader === null || id === leader.nodeId) return null;
  if (!member.reachable) {
    // Suggest a downgrade as the cause, because a downgraded node cannot report it.
    const guess = own !== null && own.format < leader.format
      ? `: it may run an older release. The cluster uses data format ${leader.format}, so ` +
        "upgrade the node"
      : "";
    const message = `${name} is running, but leader ${leader.nodeId} has no connection to it`;
    const check = action("check_network", `check the network of node ${id}`, "raft doctor");
    return finding("member_disconnected", message + guess, { nodes, actions: [check] });
  }
  if (leader.rolledBack?.includes(id)) {
    const message = `${name} has lost log entries that it had acknowledged, and stores no new ` +
      "ones: its disk was probably rolled back to an older copy";
    const repair = canCommitWithout(state, nodes) ? rejoinAction(id) : restoreQuorumFirstAction(id);
    return finding("member_rolled_back", message, { nodes, actions: [repair] });
  }
  if (own !== null && own.leaderId !== leader.nodeId) {
    const message = `${name} is a ${own.role} that does not follow leader ${leader.nodeId}`;
    return finding("member_not_following", message, { nodes, actions: [waitForLeaderAction(id)] });
  }
  const lag = memberLag(leader, member);
  if (lag <= LAG_MAX) return null;
  return finding("member_lagging", `node ${id} is ${lag} entries behind`, {
    nodes,
    actions: [action("wait", `wait until node ${id} has caught up, or reduce the write load`)],
  });
}

function credentialAction(failure: ProbeFailure | null): HealthAction | undefined {
  return failure?.reasonCode && MATCH_CREDENTIALS[failure.reasonCode];
}

function unreachableFinding(member: MemberState, state: AssessedState): HealthFinding {
  const { id, failure, presence } = member;
  const isDown = presence === "down";
  const detail = failure === null ? "" : `: ${failure.detail}`;
  const isEmpty = isEmptyNode(failure);
  const what = isEmpty ? "responds, but has no data" : "is unreachable";
  const message = `${formatMemberLabel(member, state)} ${what}${detail}`;
  const code = isDown ? "member_down" : "member_unreachable";
  // The node runs and has its data, so it needs no replacement.
  const repair = credentialAction(failure);
  if (repair !== undefined) return finding(code, message, { nodes: [id], actions: [repair] });
  const first = isEmpty
    ? action(
      "start_node",
      `if the disk of node ${id} is intact but not mounted, mount it and restart the node`,
    )
    : isDown
    ? startAction(id)
    : action("check_node", `check that node ${id} is running, and check the network to it`);
  // Another member runs at the address, so this one cannot be started there.
  const isOccupied = failure?.code === "address_reused";
  const steps = [...isOccupied ? [] : [first], ...replacementActions(member, state)];
  const choices = asAlternatives(steps.filter((step) => step !== COPY_SETTINGS));
  return finding(code, message, {
    nodes: [id],
    actions: steps.includes(COPY_SETTINGS) ? [...choices, COPY_SETTINGS] : choices,
  });
}

/**
 * Returns nothing without the leader's status, because a replacement needs a quorum and only the
 * leader knows whether it can reach the member.
 */
function replacementActions(
  { id, voter, failure }: MemberState,
  state: AssessedState,
): HealthAction[] {
  const { leader, canCommit } = state;
  if (leader === null || !canCommit) return [];
  const pending = leader.replacements?.find((one) => one.id === id);
  const automatic = pending === undefined
    ? []
    : [action("wait", describePendingReplacement(pending))];
  if (voter && id !== leader.witness?.id && hasEnoughVoters(state)) {
    const waits = [...leader.formatWaits, ...leader.machine?.waits ?? []];
    const remove = removeAction(id, { blocksUpgrade: waits.some((wait) => wait.id === id) });
    return [remove, ...pending?.hasSpare ? automatic : []];
  }
  if (failure?.code === "address_reused") {
    return [
      ...automatic,
      action("replace_member", `remove node ${id} immediately`, `raft leave ${id}`),
    ];
  }
  if (pending !== undefined) return automatic;
  if (id === leader.witness?.id) return [replaceAction(id, "witness")];
  return voter ? [replaceAction(id, "voter"), COPY_SETTINGS] : [replaceAction(id, "learner")];
}

/**
 * True if as many voting servers are up as `--voters` requires. Without that setting, one server is
 * surplus if it makes the number of voters even, or takes the vote of the witness.
 */
function hasEnoughVoters(
  { members, newestStatus: { targetVoters, witness } }: ClusterState,
): boolean {
  const servers = members.filter(({ id, voter }) => voter && id !== witness?.id);
  const hasSurplus = servers.length % 2 === (witness === undefined ? 0 : 1);
  const needed = targetVoters ?? servers.length - Number(hasSurplus);
  return servers.filter(({ reachable }) => reachable).length >= needed;
}

const CHECK_ACCESS: HealthAction = action(
  "check_client_access",
  "check that the address belongs to this cluster, and check the certificate of this client",
);

/** Returns findings about nodes that this client cannot access. They do not indicate an outage. */
function clientAccessFindings({ members, probes }: ClusterState): HealthFinding[] {
  const hidden = members.filter(({ presence, failure }) =>
    presence === "connected" && failure !== null
  );
  const findings = probes.flatMap(({ address, failure }) =>
    failure?.code === "denied"
      ? finding("client_denied", `Cannot get the status of ${address}: ${failure.detail}`, {
        actions: [credentialAction(failure) ?? CHECK_ACCESS],
      })
      : failure?.code === "uninitialized"
      ? finding("uninitialized_node", `the node at ${address} has no id yet: ${failure.detail}`)
      : []
  );
  if (hidden.length === 0) return findings;
  const nodes = hidden.map(({ id }) => id);
  const details = hidden.map(({ address, failure }) => `${address}: ${failure!.detail}`).join("; ");
  const message =
    `this client cannot reach ${formatNodeIds(nodes)}, but the cluster is connected ` +
    `to ${nodes.length === 1 ? "it" : "them"} (${details})`;
  const actions = asAlternatives([
    action("check_node", `check ${formatNodeIds(nodes)}: a paused node stays connected at first`),
    action("check_client_access", "run the command on a host that can reach every member"),
  ]);
  return [finding("unreachable_from_client", message, { nodes, actions }), ...findings];
}

/** `memberFinding` covers the members to which the leader has no connection. */
function peerConnectionFindings({ members, leader }: ClusterState): HealthFinding[] {
  const running = members.filter(({ presence, own, reachable }) =>
    (presence === "connected" || (own !== null && own.configurationIndex > 0)) &&
    (leader === null || reachable)
  ).sort((a, b) => a.id - b.id);
  const lacks = (from: MemberState, to: MemberState): boolean =>
    from.own !== null && lacksConnection(from.own, to.id);
  return running.flatMap((one, at) =>
    running.slice(at + 1).flatMap((other) => {
      const [from, to] = lacks(one, other) ? [one, other] : [other, one];
      if (!lacks(from, to)) return [];
      const message = lacks(to, from)
        ? `nodes ${from.id} and ${to.id} have no connection to each other`
        : `node ${from.id} has no connection to node ${to.id}`;
      const check = `check the network between nodes ${one.id} and ${other.id}`;
      return finding("link_down", `${message}, although both are running`, {
        nodes: [one.id, other.id],
        actions: [action("check_network", check, "raft doctor")],
      });
    })
  );
}
