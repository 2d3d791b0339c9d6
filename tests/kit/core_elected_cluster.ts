import { ManualCluster } from "./core_manual_cluster.ts";

/** Creates a cluster of cores and elects node 1. */
export function electedCluster(
  options: ConstructorParameters<typeof ManualCluster>[0],
): ManualCluster {
  const cluster = new ManualCluster(options);
  cluster.elect(1);
  return cluster;
}
