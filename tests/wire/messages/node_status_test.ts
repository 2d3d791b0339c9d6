import assert from "node:assert/strict";
import { test } from "node:test";
import { nodeStatusFromWire } from "../../../src/wire/messages/node_status.ts";
import { clientMessages } from "../wire_samples.ts";

test("NodeStatus uses null for every absent value", () => {
  const sample = clientMessages.find((message) => message.type === "statusAnswer")!;
  const there = nodeStatusFromWire({
    ...sample,
    leaderId: 2,
    leaderAddress: "",
    transferTarget: 3,
    clusterId: "c",
    clusterName: "",
    alarms: [{ nodeId: 0, index: 7, message: "States differ" }],
  });
  assert.deepEqual(there.leader, { id: 2, address: null });
  assert.deepEqual(there.cluster, { id: "c", name: null });
  assert.equal(there.successor, 3);
  assert.equal(there.alarms[0]?.node, null);
  const none = { leaderId: 0, leaderAddress: "", transferTarget: 0, clusterId: "" };
  const { leader, cluster, successor } = nodeStatusFromWire({ ...sample, ...none });
  assert.deepEqual([leader, cluster, successor], [null, null, null]);
});
