/**
 * The part of the startup decision for empty nodes with fixed ids. It picks the one node that
 * restores the backup or bootstraps alone. The other nodes then join that node.
 *
 * Among the nodes that respond, the node with the lowest id is the _creator_. It first makes a
 * _proposal_ with itself as the only member (the action `propose`), which the other nodes see as
 * `isWritten` in its `BootstrapState`. It then probes them again, and creates the cluster only if none
 * of them has a proposal. If two nodes can reach each other, at least one of them therefore sees the
 * other's proposal. This holds even if a node with a lower id starts while a restore is running.
 *
 * @module
 */
import { majorityOf } from "../../base/majority.ts";
import { type Address, ANY_ID, type InstanceId, type NodeId } from "../../base/types.ts";
import type { ClusterOrigin } from "./choose_origin.ts";
import { type StartupDecision, wait } from "./startup_decision.ts";
import type { EmptyNodeFacts } from "./startup_facts.ts";

/** An empty node that could become the creator. */
interface Candidate {
  readonly id: NodeId;
  readonly instanceId: InstanceId;
}

/**
 * Decides whether this empty node creates the cluster, or waits for another node. The caller must
 * have checked that no cluster is running and that there is no other reason to wait.
 */
export function chooseClusterCreator(
  facts: EmptyNodeFacts,
  { origin, address }: { readonly origin: ClusterOrigin; readonly address: Address },
): StartupDecision {
  const { options: { nodeId, formation }, directory: { own: ownState } } = facts;
  const restores = origin === "backup";
  const self = { id: nodeId, address, instanceId: ownState.instanceId };
  const forOtherNode = waitForOtherNode(facts, self, restores);
  if (forOtherNode !== null) return forOtherNode;
  const forMorePeers = formation.kind === "peers"
    ? waitIfTooFewPeers(facts, formation.peers)
    : null;
  if (forMorePeers !== null) return forMorePeers;
  const hasProposed = ownState.isWritten && ownState.restores === restores;
  if (!hasProposed) return { action: "propose", members: [self], lacking: [], restores };
  return restores ? { action: "restore" } : { action: "bootstrap", members: "alone" };
}

/** Makes this node wait if another node is the creator, or may see a backup that this node does not. */
function waitForOtherNode(
  { probes }: EmptyNodeFacts,
  self: Candidate,
  restores: boolean,
): StartupDecision | null {
  for (const { address, source, result } of probes) {
    if (source === "inbound") continue;
    if (result.kind === "empty" && result.nodeId !== ANY_ID) {
      const { state } = result;
      // If any node sees a backup, the cluster must not start empty.
      if (state.restores && !restores) return wait({ code: "backups_differ", address });
      const other = { id: result.nodeId, instanceId: state.instanceId };
      const goesFirst = state.restores === restores && precedes(other, self);
      const hasProposed = state.isWritten;
      if (hasProposed || goesFirst) {
        return wait({ code: "others_create", addresses: [address] });
      }
    } else if (source === "configured" && !restores) {
      // Wait, because this peer has not yet confirmed that it sees no backup. This also applies if
      // an outdated DNS record leads the peer's address to this node.
      return wait({ code: "peer_not_ready", address });
    }
  }
  return null;
}

/**
 * Makes this node wait unless it has the lowest id or reaches a majority of the listed peers.
 * Otherwise every side of a network partition would restore its own cluster.
 */
function waitIfTooFewPeers(
  { options: { nodeId }, probes }: EmptyNodeFacts,
  peers: readonly { readonly id: NodeId; readonly address: Address }[],
): StartupDecision | null {
  if (peers.every(({ id }) => id >= nodeId)) return null;
  const isUp = (address: Address): boolean =>
    probes.some((probe) => probe.address === address && probe.result.kind !== "unreachable");
  const found = peers.filter(({ id, address }) => id === nodeId || isUp(address))
    .map(({ address }) => address);
  const needed = majorityOf(peers.length);
  return found.length >= needed ? null : wait({ code: "too_few_nodes", found, needed });
}

/** Instance ids break the tie between two nodes that were given the same id. */
function precedes(one: Candidate, other: Candidate): boolean {
  return one.id === other.id ? one.instanceId < other.instanceId : one.id < other.id;
}
