/** Two clusters of one name, where only one of them knows an address of the other. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MembershipWorld } from "./membership_world.ts";

describe("ForkWatch", () => {
  it("raises the alarm on both sides, and clears it when one side is gone", async () => {
    const world = await MembershipWorld.grown("fork", 3, { clusterName: "shop" });
    for (const id of [1, 2]) world.kill(id);
    const formation = { kind: "bootstrap" } as const;
    world.start(3, { formation, dataPath: "/other", clusterName: "shop", isForeign: true });
    world.start(8, {
      formation: { kind: "join", endpoints: ["node-3:7238"], learner: true },
      clusterName: "shop",
      isForeign: true,
    });
    await world.until(() => world.node(3).raft?.status().members.length === 2);
    for (const id of [1, 2]) world.start(id, { clusterName: "shop" });
    const forksOf = (id: number) => world.node(id).raft?.status().forkedClusterIds ?? [];
    await world.until(() => forksOf(1).length > 0 && forksOf(3).length > 0);
    assert.deepEqual(forksOf(1), [world.node(3).raft!.clusterId]);
    assert.deepEqual(forksOf(3), [world.node(1).raft!.clusterId]);
    world.kill(3);
    world.kill(8);
    await world.until(() => forksOf(1).length === 0);
  });
});
