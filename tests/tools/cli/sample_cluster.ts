/**
 * Three nodes that are well, as they tell it.
 *
 * @module
 */
import { FakeCluster } from "./fake_cluster.ts";
import { memberOf, statusOf } from "./fake_status.ts";

/** What the leader says of its members. */
export const members = [
  memberOf(1, { matchIndex: 100 }),
  memberOf(2, { matchIndex: 90 }),
  memberOf(3, { matchIndex: 50, version: "1.0.0" }),
];
/** The first node. */
export const leader = statusOf({ nodeId: 1, role: "leader", members });
/** The second one. */
export const follower = statusOf({ nodeId: 2, role: "follower", members, lastIndex: 90 });
/** What all of them say. */
export const whole = [
  leader,
  follower,
  statusOf({ nodeId: 3, role: "follower", members, lastIndex: 50 }),
];

/** A cluster whose members say this. */
export function clusterOf(statuses: FakeCluster["statuses"]): FakeCluster {
  return new FakeCluster({ statuses });
}
