/** Starting states for tests of a cluster of cores with a witness. */
import { votingServers } from "../../src/core/consensus/witness_quorum.ts";
import type { ManualCluster } from "./core_manual_cluster.ts";
import { configurationWithWitness } from "./core_fixtures.ts";
import type { NodeId } from "../../src/base/types.ts";
import { electedCluster } from "./core_elected_cluster.ts";

/** Node 1 leads and the witness is idle. Ids go to the servers, the witness, then extra nodes. */
export function idleWitness(servers = 2, spares = 0): ManualCluster {
  const ids = Array.from({ length: servers }, (_, position) => position + 1);
  const configuration = configurationWithWitness(ids, servers + 1);
  const cluster = electedCluster({ nodes: servers + 1 + spares, configuration });
  passTimeout(cluster);
  return cluster;
}

/** Server 2 has crashed. Server 1 has committed "a" with the active witness, node 3. */
export function activeWitness(): ManualCluster {
  const cluster = idleWitness();
  stop(cluster, 2);
  write(cluster, "a");
  return cluster;
}

/** Crashes a node and closes its connections. */
export function stop(cluster: ManualCluster, id: NodeId): void {
  cluster.crash(id);
  for (const other of cluster.nodes.keys()) if (other !== id) cluster.disconnect(id, other);
  cluster.stabilize();
}

/** Proposes the commands and runs until the cluster is stable. Returns true if they committed. */
export function write(cluster: ManualCluster, ...payloads: string[]): boolean {
  const leader = cluster.leader!;
  const index = cluster.propose(leader.id, ...payloads);
  cluster.stabilize();
  return leader.core.commitIndex >= index;
}

/** Fires the leader's heartbeat, then its quorum check. */
export function passTimeout(cluster: ManualCluster): void {
  const leader = cluster.leader!;
  cluster.heartbeat(leader.id);
  leader.fire("quorum");
  cluster.stabilize();
}

/** The payloads of the node's entries after its base index. */
export function heldBy(cluster: ManualCluster, id: NodeId): string[] {
  const { log, baseIndex } = cluster.node(id);
  return log.slice(baseIndex).map(({ payload }) => payload);
}

/** The voters of each committed configuration that is not joint, as "1 2 and the witness". */
export function votersSoFar({ checker }: ManualCluster): string[] {
  return checker.committed.flatMap(({ configuration }) => {
    if (configuration === undefined || configuration.votersOld.length > 0) return [];
    const ids = votingServers(configuration).map(({ id }) => id);
    return ids.join(" ") + (ids.length < configuration.voters.length ? " and the witness" : "");
  });
}
