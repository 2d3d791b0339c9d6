import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { ClusterWatcher } from "../../../../src/server/pages/feeds/cluster_watcher.ts";
import {
  machineName,
  type SimulatedNode,
} from "../../../../src/tools/simulator/cluster/simulated_cluster.ts";
import type { LiveView } from "../../../../src/wire/pages/live_view.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";

class WatchedWorld extends ClusterWorld {
  static async open(seed: number): Promise<WatchedWorld> {
    const world = new WatchedWorld(seed, { nodeCount: 3 });
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    return world;
  }

  watcherAt({ id, running, machine }: SimulatedNode): ClusterWatcher {
    const { clock } = machine.runtime!;
    return new ClusterWatcher({ client: running!.raft.client, clock, servedBy: id });
  }

  async look(
    watcher: ClusterWatcher,
    { isTrusted = false, seen = 0 } = {},
  ): Promise<LiveView> {
    return await this.settle(watcher.view(isTrusted, seen));
  }
}

function rolesOf({ members }: LiveView): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const { status } of members) {
    const role = status?.role ?? "silent";
    counts[role] = (counts[role] ?? 0) + 1;
  }
  return counts;
}

describe("ClusterWatcher", () => {
  it("shows all members in its first report, even if it runs on a follower", async () => {
    const world = await WatchedWorld.open(1);
    const follower = world.cluster.nodes.find((node) => node !== world.cluster.leader)!;
    const view = await world.look(world.watcherAt(follower));
    assert.deepEqual(rolesOf(view), { leader: 1, follower: 2 });
    assert.equal(view.servedBy, follower.id);
    assert.deepEqual(view.endpoints, world.cluster.addresses);
    for (const { id, status } of view.members) {
      assert.deepEqual(status?.reaches, [1, 2, 3].filter((other) => other !== id));
    }
  });

  it("shows the new leader within a second after the leader crashes", async () => {
    const world = await WatchedWorld.open(2);
    const { cluster } = world;
    const first = cluster.leader!;
    const watcher = world.watcherAt(cluster.nodes.find((node) => node !== first)!);
    await world.look(watcher);
    cluster.crash(first, "kill");
    await world.pass(900);
    const view = await world.look(watcher);
    const { status, lag } = view.members[first.id - 1]!;
    assert.deepEqual([status, lag], [null, null]);
    assert.deepEqual(rolesOf(view), { silent: 1, leader: 1, follower: 1 });
  });

  it("notifies a waiting viewer of a new leader immediately", async () => {
    const world = await WatchedWorld.open(2);
    const { cluster, world: { scheduler } } = world;
    const first = cluster.leader!;
    const watcher = world.watcherAt(cluster.nodes.find((node) => node !== first)!);
    let view = await world.look(watcher);
    await world.pass(3_000);
    cluster.crash(first, "kill");
    const killedMs = scheduler.nowMs;
    const pollUntil = async (isSeen: () => boolean): Promise<number> => {
      while (!isSeen()) view = await world.look(watcher, { seen: view.look });
      return scheduler.nowMs - killedMs;
    };
    const goneMs = await pollUntil(() => view.members[first.id - 1]!.status === null);
    const electedMs = await pollUntil(() => rolesOf(view)["leader"] === 1);
    assert.ok(goneMs < 50 && electedMs < 200, `down in ${goneMs}, elected in ${electedMs} ms`);
  });

  it("on a partitioned node, shows the other members as unreachable, and shows all members again after the partition heals", async () => {
    const world = await WatchedWorld.open(3);
    const { cluster, world: { network } } = world;
    const alone = cluster.leader!;
    const watcher = world.watcherAt(alone);
    await world.look(watcher);
    const others = cluster.nodes.filter((node) => node !== alone).map(({ id }) => machineName(id));
    network.cut({ from: [machineName(alone.id)], to: others });
    await world.pass(4_000);
    const { members } = await world.look(watcher);
    assert.deepEqual(
      members.map(({ status }) => status === null),
      [1, 2, 3].map((id) => id !== alone.id),
    );
    assert.deepEqual(members[alone.id - 1]!.status!.reaches, []);
    network.mendAll();
    await world.pass(4_000);
    assert.deepEqual(rolesOf(await world.look(watcher)), { leader: 1, follower: 2 });
  });

  it("polls the members only while there is a viewer", async () => {
    const world = await WatchedWorld.open(4);
    const { running, machine } = world.cluster.nodes[0]!;
    const { client } = running!.raft;
    const status = client.status.bind(client);
    let asked = 0;
    client.status = (options) => {
      asked += 1;
      return status(options);
    };
    const { clock } = machine.runtime!;
    const watcher = new ClusterWatcher({ client, clock, servedBy: 1 });
    await world.pass(1_000);
    assert.equal(asked, 0);
    await world.outcomeOf(Promise.all([watcher.view(false), watcher.view(false)]));
    await world.pass(10_000);
    // Three members are polled four times a second for five seconds, for any number of viewers.
    assert.ok(asked > 50 && asked <= 66, `${asked} requests`);
    const before = asked;
    await world.pass(10_000);
    assert.equal(asked, before);
  });

  it("polls half as often under heavy writes, and reports no member as unreachable", async () => {
    const world = await WatchedWorld.open(4);
    const { running, machine } = world.cluster.nodes[0]!;
    const { client } = running!.raft;
    const store = new KeyValueClient(client);
    const watcher = new ClusterWatcher({ client, clock: machine.runtime!.clock, servedBy: 1 });
    let view = await world.look(watcher);
    const countPolls = async (putsPerLook: number): Promise<number> => {
      const firstLook = view.look;
      const untilMs = world.world.scheduler.nowMs + 3_000;
      while (world.world.scheduler.nowMs < untilMs) {
        for (let put = 0; put < putsPerLook; put += 1) void store.put("key", "");
        view = await world.look(watcher, { seen: view.look });
        assert.deepEqual(rolesOf(view), { leader: 1, follower: 2 });
      }
      return view.look - firstLook;
    };
    const [before, busy, after] = [await countPolls(0), await countPolls(300), await countPolls(0)];
    assert.ok(busy <= 8 && Math.min(before, after) >= 10, `${[before, busy, after]} polls`);
  });

  it("reports events and the most recent key changes to trusted viewers", async () => {
    const world = await WatchedWorld.open(5);
    const store = new KeyValueClient(world.cluster.nodes[0]!.running!.raft);
    const watcher = world.watcherAt(world.cluster.nodes[0]!);
    assert.deepEqual((await world.look(watcher, { isTrusted: true })).changes, []);
    await world.outcomeOf(store.put("color", "blue"));
    await world.outcomeOf(store.put(new Uint8Array([0xff]), "x".repeat(1_000)));
    await world.outcomeOf(store.delete("color"));
    await world.pass(1_000);
    const { events, changes } = await world.look(watcher, { isTrusted: true });
    assert.deepEqual(changes!.map(({ operation, key, value }) => [operation, key, value]), [
      ["put", "color", "blue"],
      ["put", "\\xff", `${"x".repeat(120)}…`],
      ["delete", "color", null],
    ]);
    const leads = events!.filter(({ name }) => name === "leader");
    assert.deepEqual(leads.map(({ nodes }) => nodes), [[world.cluster.leader!.id]]);

    for (let at = 0; at < 300; at += 1) void store.put(`key/${at}`, "");
    await world.pass(1_000);
    const last = (await world.look(watcher, { isTrusted: true })).changes!;
    assert.deepEqual([last.length, last.at(-1)!.key], [20, "key/299"]);
  });

  it("reports each change of a transaction, and changes after a large value", async () => {
    const world = await WatchedWorld.open(6);
    const store = new KeyValueClient(world.cluster.nodes[0]!.running!.raft);
    const watcher = world.watcherAt(world.cluster.nodes[0]!);
    await world.outcomeOf(store.put("large", "x".repeat(300_000)));
    await world.outcomeOf(store.put("small", ""));
    await world.outcomeOf(
      store.transaction({ then: [{ put: "from", value: "1" }, { put: "to", value: "2" }] }),
    );
    await world.look(watcher, { isTrusted: true });
    await world.pass(3_000);
    const { changes } = await world.look(watcher, { isTrusted: true });
    assert.deepEqual(changes!.map(({ key }) => key), ["large", "small", "from", "to"]);
  });
});
