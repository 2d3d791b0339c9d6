/**
 * A command that outlasts the election timeout must not cause an election or expose partial state.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { NodeId } from "../../../src/base/types.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

const ELECTION_TIMEOUT_MS = 200;
const KEYS = 100;

function textOf(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

/** Nodes whose stores run one step per event loop turn, so that long commands take many turns. */
class SlowWorld extends ClusterWorld {
  readonly stores: Map<NodeId, KeyValueStore>;

  constructor(seed: number) {
    const stores = new Map<NodeId, KeyValueStore>();
    super(seed, {
      nodeCount: 3,
      heartbeatMs: 50,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      createMachine: (id) => {
        const store = new KeyValueStore();
        store.stepsAtOnce = 1;
        stores.set(id, store);
        return store;
      },
      mustAgree: true,
    });
    this.stores = stores;
  }

  /** True if the node is partway through deleting the keys. */
  isMidway(id: NodeId, changesBefore: number): boolean {
    const deleted = this.stores.get(id)!.history.end - changesBefore;
    return deleted > KEYS / 4 && deleted < KEYS / 2;
  }
}

describe("a command that is applied in parts", () => {
  it("blocks no heartbeat, and is atomic for reads, watches, snapshots and restarts", async () => {
    const world = new SlowWorld(1);
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    const leader = world.cluster.leader!;
    const { raft } = leader.running!;
    const store = new KeyValueClient(raft);
    for (let i = 0; i < KEYS; i += 1) await world.settle(store.put(`key/${i}`, "1"));
    const { term } = raft.status();
    const [first] = world.cluster.nodes.filter((node) => node !== leader);
    for (const { machine } of world.cluster.nodes) machine.clock.latenessMs = 10;

    const startMs = world.world.scheduler.nowMs;
    const { end } = world.stores.get(leader.id)!.history;
    const deleted = store.deletePrefix("key/");
    await world.until(() => world.isMidway(leader.id, end), { what: "half of the work" });
    // A reader now sees the state either before or after the whole command.
    assert.equal(raft.readings().keys, KEYS);
    const stale = store.list("key/", { consistency: "stale" });
    const snapshot = raft.triggerSnapshot();
    await world.until(() => world.isMidway(first!.id, end), { what: "half of it at a follower" });
    world.cluster.crash(first!, "kill");
    world.cluster.start(first!);

    assert.equal((await world.settle(deleted)).count, KEYS);
    assert.ok(world.world.scheduler.nowMs - startMs > 2 * ELECTION_TIMEOUT_MS);
    assert.equal((await world.settle(stale)).items.length, 0);
    assert.equal((await world.settle(snapshot)).meta.lastIncludedIndex, raft.status().appliedIndex);
    assert.equal(raft.status().term, term, "no other node campaigned");
    assert.equal(raft.status().role, "leader");
  });
});

describe("a watch", () => {
  it("receives a long command's changes in batches, all before the next command", async () => {
    const world = new ClusterWorld(3, { nodeCount: 1 });
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    const { raft } = world.cluster.leader!.running!;
    const store = new KeyValueClient(raft);
    // With no retention, each entry discards the history before it.
    await world.outcomeOf(store.keepHistory({ changesMax: 0, bytesMax: 0 }));
    const count = 3_000;
    for (let at = 0; at < count; at += 100) {
      const then = Array.from({ length: 100 }, (_, i) => ({ put: `key/${at + i}`, value: "1" }));
      await world.outcomeOf(store.transaction({ then }));
    }
    const watch = store.watchPrefix("key/");
    await world.outcomeOf(watch.ready());
    const written = Promise.all([store.deletePrefix("key/"), store.put("key/last", "1")]);
    const { watches } = raft.readings();
    let [told, mostAtOnce] = [0, 0];
    await world.until(() => {
      mostAtOnce = Math.max(mostAtOnce, watches!.toldCount - told);
      told = watches!.toldCount;
      return told > count;
    }, { what: "all is told" });
    assert.ok(mostAtOnce < count / 2, `${mostAtOnce} changes in one turn`);
    await world.outcomeOf(written);
    const received = new Set<string>();
    while (!received.has("put key/last")) {
      const next = await world.outcomeOf(watch.next());
      assert.ok(!(next instanceof Error), `${next}`);
      received.add(`${next.value!.op} ${textOf(next.value!.key)}`);
    }
    assert.equal(received.size, count + 1);
    watch.close();
  });
});

describe("a read that is evaluated in parts", () => {
  it("sees a consistent state while writes continue", async () => {
    const world = new SlowWorld(2);
    await world.until(() => world.cluster.leader !== null, { what: "a leader" });
    const store = new KeyValueClient(world.cluster.leader!.running!.raft);
    for (let i = 0; i < KEYS; i += 1) await world.settle(store.put(`key/${i}`, "1"));
    for (const { machine } of world.cluster.nodes) machine.clock.latenessMs = 10;
    // One of the two keys always exists, but a scan that is not atomic could miss both.
    await world.settle(store.put("first", "1"));
    let isOver = false;
    const write = async (): Promise<number> => {
      for (let round = 1;; round += 1) {
        for (const [next, former] of [["last", "first"], ["first", "last"]] as const) {
          await store.put(next, "1");
          await store.delete(former);
        }
        if (isOver) return round;
      }
    };
    const writing = write();
    for (let i = 0; i < 8; i += 1) {
      const { items } = await world.settle(store.list());
      const names = items.map(({ key }) => textOf(key)).filter((name) => !name.startsWith("key/"));
      assert.ok(names.length > 0, "a list has neither");
    }
    isOver = true;
    assert.ok(await world.settle(writing) > 1);
  });
});
