import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { LoadHistory } from "../../../../src/server/pages/feeds/load_history.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

async function open(): Promise<ClusterWorld> {
  const world = new ClusterWorld(1, { nodeCount: 3, heartbeatMs: 200, electionTimeoutMs: 1_000 });
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  return world;
}

describe("LoadHistory", () => {
  it("records the leader's load on a follower, and a gap without a leader", async () => {
    const world = await open();
    const follower = world.others(world.cluster.leader)[0]!;
    const { client } = follower.running!.raft;
    const history = new LoadHistory(follower.machine.runtime!.clock);
    history.follow(client);
    await world.pass(3_000);
    const store = new KeyValueClient(client);
    for (let count = 0; count < 20; count += 1) await world.settle(store.increment("a"));
    await world.until(() => history.read().samples.length === 2, { what: "two samples" });
    for (const node of world.others(follower)) world.cluster.crash(node, "kill");
    await world.until(() => history.read().samples.length === 3, { what: "a third sample" });
    const [busy, idle, down] = history.read().samples;
    assert.equal(Math.round(busy!.entriesPerSecond!), 2);
    assert.ok(busy!.commitMs! > 0 && busy!.commitMs! < 200, `${busy!.commitMs} ms`);
    assert.deepEqual([idle!.entriesPerSecond, idle!.commitMs], [0, null]);
    assert.deepEqual([down!.entriesPerSecond, down!.commitMs], [null, null]);
  });

  it("keeps one hour, and stops when it is paused", async () => {
    const world = new ClusterWorld(1, { nodeCount: 0 });
    const history = new LoadHistory(world.world.addMachine("viewer").boot().clock);
    let requests = 0;
    history.follow({ status: () => Promise.reject(new Error(`request ${requests += 1}`)) });
    await world.pass(7_200_000);
    assert.equal(history.read().samples.length, 360);
    history.pause();
    await world.pass(3_600_000);
    assert.deepEqual([history.read().samples, requests], [[], 720]);
  });
});

describe("the usage of a node", () => {
  it("includes the store's size and quota, and the free disk space", async () => {
    const world = await open();
    const { client, address } = world.cluster.leader!.running!.raft;
    const store = new KeyValueClient(client);
    const read = async () =>
      (await world.settle(client.status({ endpoint: address, activity: true }))).activity!.usage!;
    await read();
    await world.settle(store.put("a", "1"));
    const { usedBytes, quotaBytes } = await world.settle(store.setQuota(2 ** 24));
    const usage = await read();
    assert.deepEqual(usage.store, { usedBytes, quotaBytes, keys: 1 });
    assert.ok(usage.freeBytes! > 0 && usage.dataBytes > 0);
  });

  it("is hidden from a client to which access rules apply", async () => {
    const world = await open();
    const { client, address } = world.cluster.leader!.running!.raft;
    const rules = [{ name: "ann", may: "read", prefix: "a" }] as const;
    await world.settle(new KeyValueClient(client).setAccess({ rules, revision: 0 }));
    const other = world.others(world.cluster.leader)[0]!.running!.raft.client;
    const { activity } = await world.settle(other.status({ endpoint: address, activity: true }));
    assert.deepEqual([activity === null, activity?.usage], [false, undefined]);
  });
});
