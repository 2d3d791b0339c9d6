/** Tests what clients see while a node has dropped its keys to restore a snapshot. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import { SEGMENT_BYTES_MIN } from "../../../src/base/limits.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { NodeId } from "../../../src/base/types.ts";
import { encodeKvCommand, encodeKvWatch } from "../../../src/wire/key_value/kv_codec.ts";
import {
  bytes,
  EVERYTHING,
  put,
  Replica,
  TestReader,
  textOf,
} from "../../stores/key_value/watched_replica.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

/** A store whose restore blocks until the test releases it. */
class HeldStore extends KeyValueStore {
  override dropsState = true;
  held: { readonly resume: () => void; readonly fail: (error: Error) => void } | null = null;

  override async restoreSnapshot(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await new Promise<void>((resume, fail) => this.held = { resume, fail });
    await super.restoreSnapshot(chunks);
  }
}

/** Three nodes, with a helper that makes one follower need a snapshot. */
class BehindWorld extends ClusterWorld {
  constructor(createMachine?: (id: NodeId) => KeyValueStore) {
    const often = { snapshotEvery: 10, trailingEntries: 2, segmentBytes: SEGMENT_BYTES_MIN };
    super(1, { nodeCount: 3, ...often, ...createMachine && { createMachine, mustAgree: true } });
  }

  /** A follower that has the key "first". */
  async follower(): Promise<SimulatedNode> {
    await this.propose(encodeKvCommand(put("first", "old")));
    const node = this.cluster.nodes.find((one) => one !== this.cluster.leader)!;
    await this.until(() => node.running?.readings().keys === 1, {
      what: "the follower has the key",
    });
    return node;
  }

  /** Partitions a node and writes enough that it needs a snapshot to catch up. */
  async leaveBehind(node: SimulatedNode): Promise<void> {
    const [own, others] = [
      [node.machine.name],
      this.others(node).map(({ machine }) => machine.name),
    ];
    const ways = [{ from: own, to: others }, { from: others, to: own }];
    for (const way of ways) this.world.network.cut(way);
    const { raft } = this.cluster.leader!.running!;
    const isMissed = () => raft.status().members.some(({ reachable }) => !reachable);
    await this.until(isMissed, { what: "the leader goes on without it" });
    await this.propose(encodeKvCommand(put("first", "new")));
    for (let at = 0; at < 30; at += 1) {
      await this.propose(encodeKvCommand(put("large", "v".repeat(8192))));
    }
    for (const way of ways) this.world.network.mend(way);
  }
}

/** Returns a follower that is blocked in a restore, and its metrics from before the restore. */
async function restoring() {
  const stores = new Map([1, 2, 3].map((id) => [id, new HeldStore()]));
  const world = new BehindWorld((id) => stores.get(id)!);
  const node = await world.follower();
  const store = stores.get(node.id)!;
  const client = world.storeAt(node);
  const watch = client.watch("first", { consistency: "stale" });
  await world.settle(watch.ready());
  const figures = () => {
    const { keys, quota, raft } = node.running!.readings();
    const { lastRevision, keptFrom } = store.history;
    const { hasNeverHadKey, snapshotBytes } = store;
    const answers = raft!.rememberedAnswers;
    return { keys, quota, answers, lastRevision, keptFrom, hasNeverHadKey, snapshotBytes };
  };
  const before = figures();
  await world.leaveBehind(node);
  await world.until(() => store.held !== null, { what: "the follower restores" });
  assert.throws(() => store.stateHash(), AssertionError);
  return { world, node, store, client, watch, figures, before };
}

/** Reads a snapshot to its end. */
function readAll(snapshot: Iterator<Uint8Array, void>): number[] {
  return [...{ [Symbol.iterator]: () => snapshot }].flatMap((chunk) => [...chunk]);
}

describe("a node that restores a snapshot from the leader", () => {
  it("discards the old state before the restore if it uses the built-in store, but not if the application supplied the store", async () => {
    const { prototype } = KeyValueStore;
    const { dropState } = prototype;
    let count = 0;
    prototype.dropState = function (this: KeyValueStore): void {
      count += 1;
      dropState.call(this);
    };
    try {
      for (const createMachine of [undefined, () => new KeyValueStore()]) {
        const world = new BehindWorld(createMachine);
        const node = await world.follower();
        await world.leaveBehind(node);
        await world.until(() => node.running!.readings().keys === 2, { what: "it has caught up" });
        assert.equal(node.running!.readings().raft!.snapshots.received, 1);
        assert.equal(count, 1);
      }
    } finally {
      prototype.dropState = dropState;
    }
  });

  it("reports its previous metrics, and blocks reads and watches, until the restore is complete", async () => {
    const { world, store, client, watch, figures, before } = await restoring();
    const asked = [client.get("first", { consistency: "stale" }), watch.next()] as const;
    let isAnswered = false;
    void Promise.race(asked).then(() => isAnswered = true);
    await world.pass(1_500);
    assert.equal(isAnswered, false);
    assert.deepEqual(figures(), before);
    store.held!.resume();
    const [item, change] = await world.settle(Promise.all(asked));
    assert.deepEqual([textOf(item!.value), textOf(change.value!.value)], ["new", "new"]);
    assert.equal(figures().keys, 2);
    assert.equal(store.watches.count, 1);
    assert.ok(figures().answers > before.answers);
  });

  it("stops if the restore fails", async () => {
    const { world, node, store } = await restoring();
    store.held!.fail(new Error("No such bytes"));
    await world.world.scheduler.run({ untilMs: world.world.scheduler.nowMs + 100 });
    assert.equal(node.running, null);
    assert.match(String(node.lastError), /cannot restore the snapshot: No such bytes/);
  });
});

describe("KeyValueStore.dropState", () => {
  it("clears the history and throws on any key read", () => {
    const replica = new Replica();
    const { store } = replica;
    const open = () => store.watches.open(encodeKvWatch(EVERYTHING), new TestReader(), 1);
    open();
    replica.apply(put("a"), put("a", "w"));
    store.dropState();
    assert.equal(store.history.end - store.history.start, 0);
    const reads = [
      ...[() => store.query(bytes("")), () => store.leaseOf(bytes("a"))],
      ...[() => store.stateHash(), () => store.takeSnapshot()],
      ...[open, () => store.watches.follow(), () => store.watches.catchUp()],
    ];
    for (const read of reads) assert.throws(read, /read while a snapshot replaces it/);
  });

  it("still enforces the access rules and the quota, and still knows the leases, after the keys are dropped", () => {
    const replica = new Replica();
    const { store } = replica;
    replica.apply({ type: "leaseGrant", ttlMs: 60_000 });
    const leaseId = replica.index;
    replica.apply(
      put("a", "v".repeat(1_000_000)),
      { type: "setQuota", quotaBytes: 1_000_000 },
      { type: "setAccess", rules: [{ name: "app", may: "write", prefix: bytes("") }], revision: 0 },
    );
    store.dropState();
    const command = encodeKvCommand(put("b"));
    assert.match(store.shortage(command)!.message, /the store is full/);
    assert.equal(store.access.judgeOf(null).command(command)?.may, "write");
    assert.ok(store.hasLease(leaseId));
  });

  it("does not affect a snapshot in progress", () => {
    const replica = new Replica();
    const { store } = replica;
    replica.apply(put("a"), put("b"), put("a", "w"));
    const wanted = readAll(store.takeSnapshot());
    const begun = store.takeSnapshot();
    store.dropState();
    assert.deepEqual(readAll(begun), wanted);
  });
});
