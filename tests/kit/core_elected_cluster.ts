import { CoreCluster } from "../../src/tools/simulator/cores/cluster.ts";

/** Creates a cluster of cores and elects node 1. */
export function electedCluster(options: ConstructorParameters<typeof CoreCluster>[0]): CoreCluster {
  const cluster = new CoreCluster(options);
  cluster.elect(1);
  return cluster;
}
