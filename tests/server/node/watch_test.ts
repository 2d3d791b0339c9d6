import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import type { KeyValueWatch } from "../../../src/client/key_value/key_value_watch.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import { SEGMENT_BYTES_MIN } from "../../../src/base/limits.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

const ELECTION_TIMEOUT_MS = 1_000;

class WatchWorld extends ClusterWorld {
  readonly #written: string[] = [];
  readonly #store: KeyValueClient;

  constructor(seed: number) {
    super(seed, {
      nodeCount: 3,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      snapshotEvery: 20,
      trailingEntries: 5,
      segmentBytes: SEGMENT_BYTES_MIN,
    });
    this.#store = new KeyValueClient(this.clientOf("writer", this.cluster.nodes));
  }

  clientOf(name: string, nodes: readonly SimulatedNode[]): RaftClient {
    const runtime = this.world.addMachine(name).boot();
    const endpoints = nodes.map(({ id }) => this.cluster.addressOf(id));
    return new RaftClient({ runtime, endpoints, timeoutMs: 60_000 });
  }

  async put(count: number, bytes = 0): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      const value = `${this.#written.length} `;
      await this.settle(this.#store.put("key", value.padEnd(bytes)));
      this.#written.push(value);
    }
  }

  /** Waits until the watch is established, so that it misses no later change. */
  async established(watch: KeyValueWatch): Promise<KeyValueWatch> {
    await this.settle(watch.ready());
    return watch;
  }

  /** Asserts that the watch delivers every written value, in order. */
  async receiveAll(watch: KeyValueWatch): Promise<void> {
    const received: string[] = [];
    while (received.length < this.#written.length) {
      const next = await this.settle(watch.next());
      received.push(new TextDecoder().decode(next.value!.value).replace(/ +$/, " "));
    }
    assert.deepEqual(received, this.#written);
  }

  get follower(): SimulatedNode {
    return this.cluster.nodes.find((node) => node !== this.cluster.leader)!;
  }

  /** Partitions a node from its peers. Clients can still reach it. */
  isolate(node: SimulatedNode): void {
    const to = this.others(node).map(({ machine }) => machine.name);
    this.world.network.cut({ from: [node.machine.name], to, bothWays: true });
  }
}

describe("a watch", () => {
  it("is served by every node, both to remote and to in-process clients", async () => {
    const world = new WatchWorld(1);
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    const watches: KeyValueWatch[] = [];
    for (const node of world.cluster.nodes) {
      const outside = world.storeAt(node);
      const inside = new KeyValueClient(node.running!.raft);
      for (const store of [outside, inside]) {
        watches.push(
          await world.established(store.watch("key")),
          await world.established(store.watchPrefix("")),
        );
      }
      assert.equal(node.running!.readings().watches?.count, 4);
    }
    await world.put(3);
    for (const watch of watches) {
      await world.receiveAll(watch);
      watch.close();
    }
    const counts = () => world.cluster.nodes.map((node) => node.running!.readings().watches!.count);
    await world.until(() => counts().every((count) => count === 0), { what: "no watch is left" });
  });

  it("fails over if its node is partitioned from the leader", async () => {
    const world = new WatchWorld(2);
    await world.put(1);
    const { follower } = world;
    const client = world.clientOf("watcher", [follower]);
    const watch = await world.established(new KeyValueClient(client).watch("key", { from: 1 }));
    assert.equal(follower.running!.readings().watches?.count, 1);
    world.isolate(follower);
    await world.put(5);
    const cutOffMs = world.world.scheduler.nowMs;
    await world.receiveAll(watch);
    assert.ok(world.world.scheduler.nowMs - cutOffMs < 4 * ELECTION_TIMEOUT_MS);
  });

  it("continues after its node installs a snapshot", async () => {
    const world = new WatchWorld(3);
    await world.put(1);
    const { follower } = world;
    const store = world.storeAt(follower);
    const watch = await world.established(store.watch("key", { from: 1, consistency: "stale" }));
    const isServed = () => follower.running!.readings().watches!.count === 1;
    assert.ok(isServed());
    world.isolate(follower);
    const { raft } = world.cluster.leader!.running!;
    const isMissed = () =>
      raft.status().members.some(({ id, reachable }) => id === follower.id && !reachable);
    await world.until(isMissed, { what: "the leader goes on without it" });
    await world.put(60, 4096);
    const received = () => follower.running!.readings().raft!.snapshots.received;
    assert.equal(received(), 0);
    world.world.network.mendAll();
    await world.receiveAll(watch);
    assert.equal(received(), 1);
    assert.ok(isServed(), "by the same node");
  });

  it("survives the crash of each node in turn", async () => {
    const world = new WatchWorld(4);
    const client = world.clientOf("watcher", world.cluster.nodes);
    const watch = await world.established(new KeyValueClient(client).watch("key"));
    for (const node of world.cluster.nodes) {
      await world.put(3);
      world.cluster.crash(node, "kill");
      await world.put(3);
      world.cluster.start(node);
    }
    await world.receiveAll(watch);
  });
});
