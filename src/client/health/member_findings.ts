/**
 * Health findings about the configuration, its members and the connections between them.
 *
 * @module
 */
import { formatDuration } from "../../core/config/units.ts";
import { namedNodes } from "../../base/counted.ts";
import type { NodeId } from "../../base/types.ts";
import type { HealthAction, HealthFinding } from "../../core/wire/messages/health_verdict.ts";
import { lagOf, type PendingReplacement } from "../../core/wire/messages/node_status.ts";
import { action, alternatives, finding } from "./finding.ts";
import { replaceAction, startAction, undrainAction } from "./health_advice.ts";
import { type ClusterState, lacksConnection, type MemberState } from "./cluster_state.ts";
import { LAG_MAX } from "./tolerance.ts";

export function memberFindings(state: ClusterState): HealthFinding[] {
  return [
    ...configurationFindings(state),
    ...state.members.flatMap((member) => memberFinding(member, state) ?? []),
    ...clientFindings(state),
    ...linkFindings(state),
  ];
}

export function drainedText(id: NodeId): string {
  return `node ${id} is drained: it has no vote until you run raft undrain ${id}`;
}

function replacementText({ id, dueInMs, hasSpare }: PendingReplacement): string {
  const when = dueInMs === 0 ? "now" : `in ${formatDuration(Math.ceil(dueInMs / 1000) * 1000)}`;
  return hasSpare
    ? `wait: a spare (standby node) will replace node ${id} ${when}, unless node ${id} returns`
    : `start an empty node as a spare (standby node): the automatic replacement of node ${id} is ` +
      `due ${when}, but waits until a spare is ready`;
}

function configurationFindings({ reference, members, leaderId }: ClusterState): HealthFinding[] {
  const { joint, outgoingVoters, drained } = reference;
  const findings = drained.map((id) =>
    finding("drained", drainedText(id), {
      nodes: [id],
      actions: [undrainAction(id)],
    })
  );
  // One drained node is normal maintenance. Several were probably forgotten by the operator.
  if (drained.length >= 2 && members.filter(({ voter }) => voter).length <= 1) {
    const message =
      `only one voter is left, and ${drained.length} nodes are drained: if the voter fails, ` +
      "writes become unavailable";
    findings.push(
      finding("single_voter", message, { nodes: drained, actions: drained.map(undrainAction) }),
    );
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

function nameOf({ id, address, voter }: MemberState, { reference }: ClusterState): string {
  const learner = reference.spares?.includes(id) ? "spare" : "learner";
  const kind = id === reference.witness?.id ? "witness" : voter ? "voter" : learner;
  return `${kind} ${id} at ${address}`;
}

function memberFinding(member: MemberState, state: ClusterState): HealthFinding | null {
  const { id, own, presence } = member;
  const { leader } = state;
  const name = nameOf(member, state);
  const nodes = [id];
  if (presence === "down" || presence === "unreachable") return absenceFinding(member, state);
  if (member.voter && !member.isAdmitted) {
    const message = `${name} is waiting for the leader to admit it: it cannot vote yet`;
    return finding("member_not_admitted", message, { nodes });
  }
  if (leader === null || id === leader.nodeId) return null;
  if (!member.reachable) {
    // Suggest a downgrade as the cause, because a downgraded node cannot report it.
    const guess = own !== null && own.format < leader.format
      ? `: it may run an older raft. The cluster uses data format ${leader.format}, so upgrade ` +
        "the node"
      : "";
    const message = `${name} is running, but leader ${leader.nodeId} has no connection to it`;
    const check = action("check_network", `check the network of node ${id}`, "raft doctor");
    return finding("member_disconnected", message + guess, { nodes, actions: [check] });
  }
  if (own !== null && own.leaderId !== leader.nodeId) {
    const message = `${name} is a ${own.role} that does not follow leader ${leader.nodeId}`;
    return finding("member_not_following", message, { nodes });
  }
  const lag = lagOf(leader, member);
  if (lag <= LAG_MAX) return null;
  return finding("member_lagging", `node ${id} is ${lag} entries behind`, {
    nodes,
    actions: [action("wait", `wait until node ${id} has caught up, or reduce the write load`)],
  });
}

function absenceFinding(member: MemberState, state: ClusterState): HealthFinding {
  const { id, failure, presence } = member;
  const isDown = presence === "down";
  const detail = failure === null ? "" : `: ${failure.detail}`;
  const message = `${nameOf(member, state)} is ${isDown ? "down" : "unreachable"}${detail}`;
  const first = isDown
    ? startAction(id)
    : action("check_node", `check that node ${id} is running, and check the network to it`);
  // Another process runs at the address, so the member cannot be started there.
  const isOccupied = isDown && failure?.code !== "connection_refused";
  return finding(isDown ? "member_down" : "member_unreachable", message, {
    nodes: [id],
    actions: alternatives([...isOccupied ? [] : [first], ...replacementActions(member, state)]),
  });
}

/**
 * Returns nothing without the leader's status, because a replacement needs a quorum and only the
 * leader knows whether it can reach the member.
 */
function replacementActions(
  { id, voter, failure }: MemberState,
  { leader }: ClusterState,
): HealthAction[] {
  if (leader === null) return [];
  const pending = leader.replacements?.find((one) => one.id === id);
  const automatic = pending === undefined ? [] : [action("wait", replacementText(pending))];
  if (failure?.code === "address_reused") {
    return [
      ...automatic,
      action("replace_member", `remove node ${id} immediately`, `raft leave ${id}`),
    ];
  }
  if (pending !== undefined) return automatic;
  return [replaceAction(id, id === leader.witness?.id ? "witness" : voter ? "voter" : "learner")];
}

/** Returns findings about nodes that this client cannot access. They do not indicate an outage. */
function clientFindings({ members, probes }: ClusterState): HealthFinding[] {
  const hidden = members.filter(({ presence, failure }) =>
    presence === "connected" && failure !== null
  );
  const findings = probes.flatMap(({ address, failure }) =>
    failure?.code === "denied"
      ? finding("client_denied", `Cannot get the status of ${address}: ${failure.detail}`)
      : failure?.code === "uninitialized"
      ? finding("uninitialized_node", `the node at ${address} has no id yet: ${failure.detail}`)
      : []
  );
  if (hidden.length === 0) return findings;
  const nodes = hidden.map(({ id }) => id);
  const details = hidden.map(({ address, failure }) => `${address}: ${failure!.detail}`).join("; ");
  const message = `this client cannot reach ${namedNodes(nodes)}, but the cluster is connected ` +
    `to ${nodes.length === 1 ? "it" : "them"} (${details})`;
  const check = action(
    "check_client_access",
    "for a complete health check, run the command on a host that can reach every member",
  );
  return [finding("unreachable_from_client", message, { nodes, actions: [check] }), ...findings];
}

/** `memberFinding` covers the members to which the leader has no connection. */
function linkFindings({ members, leader }: ClusterState): HealthFinding[] {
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
