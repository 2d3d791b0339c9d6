import { Raft } from "../../../src/server/library/raft.ts";
import { machineName } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { ClusterWorld } from "../../kit/cluster_world.ts";

/** Kills all nodes, and starts a new cluster at the address of node 1, as a restore does. */
export async function replaceCluster(world: ClusterWorld): Promise<void> {
  const { cluster } = world;
  for (const node of cluster.nodes) cluster.crash(node, "kill");
  const port = Number(cluster.addressOf(1).split(":")[1]);
  await world.settle(Raft.start({
    runtime: world.node(1).machine.boot(),
    nodeId: 1,
    dataPath: "/restored",
    listen: { host: machineName(1), port },
    formation: { kind: "bootstrap" },
    segmentBytes: 64 * 1024,
  }));
}
