/**
 * Finds the cluster that has replaced a client's own, for the option `followRestore`.
 *
 * A restore from a backup creates a cluster with a new id. The client probes the given addresses,
 * and moves only if no node of its own cluster responds, and exactly one cluster was restored from
 * it.
 *
 * @module
 */
import { isDrillId } from "../../base/drill_id.ts";
import type { Address, ClusterId } from "../../base/types.ts";
import { ClientConnection, CONNECT_TIMEOUT_MS, type NodeIdentity } from "./client_connection.ts";
import type { EndpointContext } from "./endpoint.ts";

export type ClusterIdentity = Pick<NodeIdentity, "clusterId" | "clusterName">;

/** The cluster's id and name are empty if the node is unreachable. */
export interface ProbedNode extends ClusterIdentity {
  readonly address: Address;
  /** The clusters from which this node's cluster was restored or recovered. */
  readonly formerClusterIds: readonly ClusterId[];
}

/**
 * Probes `addresses` for a cluster that was restored from `own`. Returns one of its nodes, or null
 * if the client must stay with `own`.
 */
export async function findRestoredCluster(
  own: ClusterIdentity,
  addresses: readonly Address[],
  context: EndpointContext,
): Promise<ProbedNode | null> {
  const nodes = await Promise.all(addresses.map((address) => probe(address, context)));
  if (nodes.some(({ clusterId }) => clusterId === own.clusterId)) return null;
  // A restore under another name is a copy, for example for staging or for a drill (a test of the
  // backups).
  const restored = nodes.filter(({ clusterId, clusterName, formerClusterIds }) =>
    formerClusterIds.includes(own.clusterId) && clusterName === own.clusterName &&
    !isDrillId(clusterId)
  );
  // Only an operator can choose between two restores.
  const clusterCount = new Set(restored.map(({ clusterId }) => clusterId)).size;
  return clusterCount === 1 ? restored[0]! : null;
}

/**
 * Never rejects. The cluster's id and name come from the handshake, so they are known even if the
 * node then refuses the connection. `formerClusterIds` comes from the status, and is empty if that
 * request fails.
 */
function probe(address: Address, context: EndpointContext): Promise<ProbedNode> {
  const { runtime, clusterName, isAdministrative = false } = context;
  let cluster: ClusterIdentity = { clusterId: "", clusterName: "" };
  const connection = new ClientConnection(runtime, {
    address,
    // An empty id accepts a node of any cluster.
    clusterId: "",
    clusterName,
    isAdministrative,
    owner: {
      handshakeReceived: (reply) => void (cluster = reply),
      connectionOpened: () => {},
      connectionDelayed: () => {},
      connectionClosed: () => {},
    },
  });
  return new Promise<ProbedNode>((resolve) => {
    const finish = (formerClusterIds: readonly ClusterId[] = []): void =>
      resolve({ ...cluster, address, formerClusterIds });
    connection.send({
      message: { type: "status", correlationId: 0 },
      deadlineMs: runtime.clock.nowMs() + 2 * CONNECT_TIMEOUT_MS,
      responded: (answer) => finish(answer.type === "statusAnswer" ? answer.formerClusterIds : []),
      failed: () => finish(),
    });
  }).finally(() => connection.close());
}
