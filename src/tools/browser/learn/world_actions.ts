/**
 * Applies the user's actions to the simulated cluster, and describes their outcomes.
 *
 * @module
 */
import { unreachable } from "../../../base/assert.ts";
import type { MemberAction, NodeId } from "../../../base/types.ts";
import { memberChange, refusalMessage } from "../../simulator/cores/cluster.ts";
import { joinWithAnd } from "../../incident/report/wording.ts";
import type { Action } from "./world.ts";
import type { WorldCluster } from "./world_cluster.ts";

export function perform(cluster: WorldCluster, action: Action): string {
  const outcome = applyAction(cluster, action);
  cluster.armTimers();
  return outcome;
}

function applyAction(cluster: WorldCluster, action: Action): string {
  const { type } = action;
  switch (type) {
    case "kill":
      return kill(cluster, action.node);
    case "restart":
      return restart(cluster, action.node);
    case "isolate": {
      const others = [...cluster.nodes.keys()].filter((id) => id !== action.node);
      cutLinksBetween(cluster, [action.node], others);
      return `Node ${action.node} is isolated from all other nodes`;
    }
    case "split": {
      const ids = [...cluster.nodes.keys()];
      const some = ids.filter((id) => action.nodes.includes(id));
      const others = ids.filter((id) => !action.nodes.includes(id));
      if (some.length === 0 || others.length === 0) {
        return "The network is unchanged: all nodes are on the same side";
      }
      heal(cluster);
      cutLinksBetween(cluster, some, others);
      return `The network is partitioned: ${joinWithAnd(some)} cannot reach ${joinWithAnd(others)}`;
    }
    case "heal":
      heal(cluster);
      return "The network is healed";
    case "slow": {
      const { node, factor } = action;
      cluster.delayFactors.set(node, factor);
      const speed = factor === 1 ? "the normal time" : `${factor} times as long`;
      return `Messages to and from node ${node} take ${speed}`;
    }
    case "expire":
      return expireElectionTimer(cluster, action.node);
    case "propose":
      return propose(cluster, action.node, action.text);
    case "add":
    case "remove":
      return changeMembers(cluster, type, action.node);
    default:
      return unreachable(action);
  }
}

function kill(cluster: WorldCluster, node: NodeId): string {
  if (!cluster.node(node).isUp) return `Node ${node} is already unreachable`;
  cluster.crash(node);
  breakNodeConnections(cluster, node);
  return `Node ${node} is killed`;
}

function restart(cluster: WorldCluster, node: NodeId): string {
  if (cluster.node(node).isUp) return `Node ${node} is already running`;
  cluster.restart(node);
  breakNodeConnections(cluster, node);
  return `Node ${node} restarts with the term, vote and log from its disk`;
}

/** Breaks all connections of a node, as happens when its process exits or restarts. */
function breakNodeConnections(cluster: WorldCluster, node: NodeId): void {
  for (const other of cluster.nodes.keys()) if (other !== node) cluster.disconnect(node, other);
}

function cutLinksBetween(
  cluster: WorldCluster,
  some: readonly NodeId[],
  others: readonly NodeId[],
) {
  for (const a of some) {
    for (const b of others) {
      if (cluster.cutLinks.has(`${a}>${b}`)) continue;
      cluster.cut(a, b);
      cluster.disconnect(a, b);
    }
  }
}

/**
 * Each restored link is a new connection, so both nodes are notified that earlier messages may have
 * been lost.
 */
function heal(cluster: WorldCluster): void {
  const pairs = [...cluster.cutLinks].map((cut) => cut.split(">").map(Number));
  cluster.heal();
  for (const [a, b] of pairs) if (a! < b!) cluster.disconnect(a!, b!);
}

function expireElectionTimer(cluster: WorldCluster, node: NodeId): string {
  const { isUp } = cluster.node(node);
  if (!isUp || cluster.node(node).core.isLeader) {
    return `Node ${node} ${isUp ? "is the leader" : "was killed"}, so it has no election timer`;
  }
  cluster.node(node).fire("election");
  return `The election timer of node ${node} expires`;
}

function propose(cluster: WorldCluster, node: NodeId, text: string): string {
  if (!cluster.node(node).isUp) {
    return `Node ${node} is unreachable and cannot accept "${text}"`;
  }
  const { core } = cluster.node(node);
  const refusals = cluster.node(node).refusals.length;
  const index = cluster.propose(node, text);
  if (cluster.node(node).refusals.length === refusals) {
    return `Node ${node} appends "${text}" as entry ${index} of term ${core.term}`;
  }
  const { leaderId } = core;
  const hint = leaderId === null ? "no leader is known" : `the leader is node ${leaderId}`;
  return `Node ${node} rejects "${text}" because it is not the leader: ${hint}`;
}

function changeMembers(
  cluster: WorldCluster,
  action: MemberAction & ("add" | "remove"),
  node: NodeId,
): string {
  const { leader } = cluster;
  const what = action === "add" ? `add node ${node}` : `remove node ${node}`;
  if (leader === null) return `Cannot ${what}: there is no leader`;
  if (action === "add" && cluster.removed.has(node)) cluster.restart(node);
  const change = memberChange({ id: node, action });
  const outcome = cluster.change(leader.id, [change]);
  if (outcome?.type === "refused") {
    return `Node ${leader.id} rejects the request to ${what}: ${refusalMessage(outcome.refusal)}`;
  }
  return `Node ${leader.id} receives a request to ${what}`;
}
