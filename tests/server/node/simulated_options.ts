import type { NodeOptions } from "../../../src/server/node/options/node_options.ts";

/** Options for a node on the simulated machine `n<id>`. By default it bootstraps a cluster. */
export function simulatedOptions(nodeId: number, more: Partial<NodeOptions> = {}): NodeOptions {
  return {
    nodeId,
    dataPath: "/data",
    listen: { host: "0.0.0.0", port: 7238 },
    advertise: `n${nodeId}:7238`,
    formation: { kind: "bootstrap" },
    ...more,
  };
}
