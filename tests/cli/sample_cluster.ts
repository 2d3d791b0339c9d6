/**
 * Status reports of three healthy nodes.
 *
 * @module
 */
import { FakeCluster } from "./fake_cluster.ts";
import { memberOf, statusOf } from "./fake_status.ts";

export const members = [
  memberOf(1, { matchIndex: 100 }),
  memberOf(2, { matchIndex: 90 }),
  memberOf(3, { matchIndex: 50, version: "1.0.0" }),
];
export const leader = statusOf({ nodeId: 1, role: "leader", members });
export const follower = statusOf({ nodeId: 2, role: "follower", members, lastIndex: 90 });
export const allHealthy = [
  leader,
  follower,
  statusOf({ nodeId: 3, role: "follower", members, lastIndex: 50 }),
];

export function clusterOf(statuses: FakeCluster["statuses"]): FakeCluster {
  return new FakeCluster({ statuses });
}
