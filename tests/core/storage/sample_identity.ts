import type { Identity } from "../../../src/wire/messages/storage_codec.ts";

/** The identity of node 1, an initial member of a newly bootstrapped cluster. */
export const SAMPLE_IDENTITY: Identity = {
  formatVersion: 1,
  clusterId: "c".repeat(32),
  clusterName: "",
  nodeId: 1,
  instanceId: "1".repeat(32),
  born: true,
  members: [],
  removed: false,
  recovery: null,
  formerClusterIds: [],
  deviatesSince: 0,
  replaces: [],
  joinIndex: 0,
  promiseMs: 0,
  earlierCluster: null,
  renumberTo: 0,
};
