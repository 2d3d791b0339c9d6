/** Simulated clusters whose nodes have different and changing memory limits. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RefusedError } from "../../../src/base/errors.ts";
import { checkClusterHealth } from "../../../src/client/health/check_health.ts";
import { blocksDeployment } from "../../../src/client/health/finding.ts";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { acquireLock } from "../../../src/client/recipes/lock.ts";
import { toStore } from "../../../src/core/state_machine/store_adapter.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import type { SimulatedNode } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { ManualMemory, MIB } from "../../kit/manual_memory.ts";
import { SEED } from "../../kit/slice.ts";

/** With this limit, the state stops at 9.86 MiB, and the last reserve starts at 13.75 MiB. */
const LIMIT_BYTES = 77.75 * MIB;
const VALUE = new Uint8Array(MIB / 2);

class MemoryWorld extends ClusterWorld {
  readonly #stores: Map<number, KeyValueStore>;

  constructor(nodeCount: number, seed = 1) {
    const stores = new Map<number, KeyValueStore>();
    super(seed, {
      nodeCount,
      createMachine: (id) => stores.set(id, new KeyValueStore()).get(id)!,
      // Like a real allocator, this one does not return the memory of deleted keys.
      memoryOf: (id) => {
        let peakBytes = 0;
        const liveBytes = () =>
          peakBytes = Math.max(peakBytes, stores.get(id)?.quota.usedBytes ?? 0);
        return Object.assign(new ManualMemory(LIMIT_BYTES), { liveBytes });
      },
    });
    this.#stores = stores;
  }

  static async open(nodeCount = 1, seed = 1) {
    const world = new MemoryWorld(nodeCount, seed);
    await world.until(() => world.cluster.leader !== null);
    const leader = world.cluster.leader!;
    const store = new KeyValueClient(leader.running!.raft);
    const put = (key: string, value: Uint8Array = VALUE) => world.accepts(store.put(key, value));
    /** Returns the number of accepted keys, up to 12 MiB. */
    const fill = async (prefix = "key"): Promise<number> => {
      let count = 0;
      while (count < 24 && await put(`${prefix}/${count}`)) count += 1;
      return count;
    };
    return { world, leader, store, put, fill, memory: memoryOf(leader) };
  }

  get hashes(): unknown[] {
    return [...this.#stores.values()].map((store) => store.stateHash().value);
  }

  stateBytesOf({ id }: SimulatedNode): number {
    return toStore(this.#stores.get(id)!).memory!.bytes()!;
  }

  async accepts(request: Promise<unknown>): Promise<boolean> {
    const outcome = await this.outcomeOf(request);
    if (!(outcome instanceof Error)) return true;
    assert.ok(outcome instanceof RefusedError && outcome.lacks === "room", String(outcome));
    return false;
  }

  /** Returns the code, the severity and the effect on a deployment of each finding about a store. */
  async findings(): Promise<unknown[]> {
    await this.pass(1_500);
    const { running, machine } = this.cluster.leader!;
    const options = { clock: machine.runtime!.clock, timeoutMs: 5_000 };
    const { findings } = await this.settle(checkClusterHealth(running!.raft.client, options));
    return findings.filter(({ code }) => code !== "single_voter")
      .map((one) => [one.code, one.severity, blocksDeployment(one)]);
  }
}

function memoryOf({ machine }: SimulatedNode): ManualMemory {
  return machine.memory as ManualMemory;
}

/** Delays the opening of snapshot files until the returned function is called. */
function holdSnapshotFiles({ machine }: SimulatedNode): () => void {
  const { files } = machine.runtime!;
  const open = files.open.bind(files);
  const { promise, resolve } = Promise.withResolvers<void>();
  files.open = async (path, ...rest) => {
    if (path.includes("snapshot")) await promise;
    return await open(path, ...rest);
  };
  return resolve;
}

/** Overwrites 8 MiB of values while a follower with little memory writes a snapshot. */
async function overwriteDuringSnapshot() {
  const { world, leader, put, memory } = await MemoryWorld.open(3);
  memory.limitBytes = 1024 * MIB;
  const putAll = async () => {
    for (let number = 0; number < 16; number += 1) assert.ok(await put(`key/${number}`));
    await world.pass(1_000);
  };
  await putAll();
  const follower = world.others(leader)[0]!;
  memoryOf(follower).otherProcessBytes = 50 * MIB;
  const resumeSnapshot = holdSnapshotFiles(follower);
  const snapshot = follower.running!.raft.client.triggerSnapshot({ timeoutMs: 60_000 });
  await world.pass(100);
  const bytesBefore = world.stateBytesOf(follower);
  await putAll();
  const endSnapshot = () => {
    resumeSnapshot();
    return world.settle(snapshot);
  };
  const grownBytes = world.stateBytesOf(follower) - bytesBefore;
  return { world, leader, follower, grownBytes, endSnapshot };
}

describe("A leader near its memory limit", () => {
  it("refuses new keys, and accepts as many again after a deletion", async () => {
    const { world, store, fill } = await MemoryWorld.open();
    assert.equal(await fill(), 20);
    const error = await world.outcomeOf(store.put("more", VALUE)) as RefusedError;
    assert.match(error.message, /77.8MiB/);
    assert.deepEqual(await world.findings(), [["memory_low", "warning", false]]);
    for (const key of ["key/0", "key/1", "key/2", "key/3"]) await world.settle(store.delete(key));
    assert.equal(await fill("new"), 4);
  });

  it("grants and renews a lock after small keys have used their part of the budget", async () => {
    const { world, leader, store, put, fill } = await MemoryWorld.open();
    await fill();
    // Each size class needs a page of its own.
    let valueBytes = 100;
    while (await put(`small/${valueBytes}`, new Uint8Array(valueBytes))) valueBytes += 16;
    assert.ok(valueBytes > 100 && valueBytes < 400, `${valueBytes} bytes`);
    assert.equal(await world.accepts(store.increment("c".repeat(900))), false);
    const runtime = leader.machine.runtime!;
    const lock = await world.settle(acquireLock(store, "lock", { ttlMs: 3_000, runtime }));
    const lifetime = { type: "lease", leaseId: lock.leaseId } as const;
    await world.pass(10_000);
    assert.equal(await world.accepts(store.put("leased", VALUE, { lifetime })), false);
    assert.equal(lock.lost.aborted, false);
    await world.settle(lock.release());
  });

  it("reuses free slots inside the last reserve, but not the memory of a large value", async () => {
    const { world, store, put, fill, memory } = await MemoryWorld.open();
    const record = new Uint8Array(4_000);
    await put("record/0", record);
    await fill();
    await world.settle(store.delete("key/0"));
    const { id: leaseId } = await world.settle(store.grantLease(60_000));
    memory.otherProcessBytes = 30 * MIB;
    await world.pass(3_000);
    const outcomes = [await put("key/0"), await put("key/1"), await put("record/1", record)];
    assert.deepEqual(outcomes, [false, true, true]);
    assert.equal(await world.accepts(store.keepLeaseAlive(leaseId)), true);
    assert.equal(await world.accepts(store.delete("key/1")), true);
  });

  it("collects garbage before it refuses a key", async () => {
    const { put, fill, memory, world } = await MemoryWorld.open();
    await fill();
    memory.limitBytes += 4 * MIB;
    await world.pass(1_000);
    memory.garbageBytes = 20 * MIB;
    assert.deepEqual([await put("more"), memory.garbageBytes], [true, 0]);
  });

  it("collects garbage while it restores its keys and its history", async () => {
    const { world, leader, put, fill, memory } = await MemoryWorld.open();
    assert.equal(await fill(), 20);
    memory.limitBytes *= 2;
    await world.pass(1_000);
    for (let number = 0; number < 10; number += 1) assert.ok(await put(`key/${number}`));
    await world.settle(leader.running!.raft.client.triggerSnapshot());
    let collectionCount = 0;
    memory.collectGarbage = () => collectionCount += 1;
    world.cluster.crash(leader, "kill");
    memory.limitBytes = LIMIT_BYTES;
    world.cluster.start(leader);
    await world.until(() => leader.running !== null);
    // One is due after each MiB. The 5 MiB of history are read before the 10 MiB of keys, and are
    // restored after them.
    assert.ok(collectionCount > 15, `${collectionCount} collections`);
  });

  it("lets a small write pass a burst of transactions with large results", async () => {
    const { world, store, put } = await MemoryWorld.open();
    await put("large");
    const read = () => store.transaction({ then: [{ put: "other", value: "" }, { get: "large" }] });
    const burst = Promise.all(Array.from({ length: 40 }, read));
    const { revision } = await world.settle(store.put("small", ""));
    const earlier = (await world.settle(burst)).filter((one) => one.revision < revision);
    assert.ok(earlier.length < 20, `${earlier.length} transactions came first`);
  });

  it("delays a transaction until its large result fits", async () => {
    const { world, store, put, memory } = await MemoryWorld.open();
    await put("large");
    memory.otherProcessBytes = 56 * MIB;
    let hasEnded = false;
    const read = store.transaction({ then: [{ put: "large", value: "" }, { get: "large" }] })
      .finally(() => hasEnded = true);
    await world.pass(1_000);
    assert.equal(hasEnded, false);
    memory.otherProcessBytes = 0;
    assert.equal((await world.settle(read)).succeeded, true);
  });

  it("needs memory only for the part of a result that a transaction can return", async () => {
    const { world, store, put } = await MemoryWorld.open();
    await put("large");
    const gets = Array.from({ length: 40 }, () => ({ get: "large" }));
    const result = await world.settle(store.transaction({
      compare: [{ key: "large", exists: true }],
      then: [{ delete: "large" }],
      else: gets,
    }));
    assert.equal(result.succeeded, true);
  });

  it("collects the garbage of large results on a follower", async () => {
    const { world, leader, store, put } = await MemoryWorld.open(3);
    await put("large");
    const memory = memoryOf(world.others(leader)[0]!);
    memory.limitBytes = 200 * MIB;
    const read = () => store.transaction({ then: [{ put: "other", value: "" }, { get: "large" }] });
    await world.settle(read());
    await world.pass(100);
    memory.garbageBytes = 110 * MIB;
    for (let count = 0; count < 32; count += 1) await world.settle(read());
    assert.equal(memory.garbageBytes, 0);
  });

  it("accepts keys again after the limit is raised", async () => {
    const { world, put, fill, memory } = await MemoryWorld.open();
    await fill();
    memory.limitBytes *= 2;
    assert.equal(await put("more"), true);
    await world.pass(10_000);
    assert.deepEqual(await world.findings(), []);
  });

  it("neither refuses nor collects beside a large program that leaves it room", async () => {
    const { world, fill, memory } = await MemoryWorld.open();
    Object.assign(memory, { limitBytes: 2048 * MIB, otherProcessBytes: 1780 * MIB });
    memory.garbageBytes = MIB;
    assert.equal(await fill(), 24);
    assert.deepEqual(await world.findings(), [["memory_low", "info", false]]);
    assert.equal(memory.garbageBytes, MIB);
  });

  it("collects no garbage while it is full and idle", async () => {
    const { world, fill, memory } = await MemoryWorld.open();
    await fill();
    await world.pass(3_000);
    memory.garbageBytes = MIB;
    await world.pass(3_000);
    assert.equal(memory.garbageBytes, MIB);
  });

  it("does not blame a small store", async () => {
    const { put, memory } = await MemoryWorld.open();
    memory.liveBytes = () => 50 * MIB;
    assert.deepEqual([await put("key"), await put("other")], [true, true]);
  });
});

describe("A cluster with memory limits", () => {
  it("reads no gauge for each write far from the limit", async () => {
    const { world, store, memory } = await MemoryWorld.open();
    memory.limitBytes = 1024 * MIB;
    await world.pass(2_000);
    const { readCount } = memory;
    await world.settle(Promise.all(Array.from({ length: 200 }, (_, at) => store.put(`${at}`, ""))));
    assert.ok(memory.readCount - readCount <= 1);
  });

  it("applies every write on a smaller follower", async () => {
    const { world, leader, fill, memory } = await MemoryWorld.open(3);
    memory.limitBytes = 1024 * MIB;
    for (const node of world.others(leader)) memoryOf(node).limitBytes = 16 * MIB;
    assert.equal(await fill(), 24);
    const note = ["memory_low", "info", false];
    assert.deepEqual(await world.findings(), [note, note]);
    assert.equal(new Set(world.hashes).size, 1);
  });

  it("stops applying on a follower whose snapshot retains too many old values", async () => {
    const { world, leader, follower, grownBytes, endSnapshot } = await overwriteDuringSnapshot();
    assert.ok(grownBytes > 0 && grownBytes < 4 * MIB, `${grownBytes} bytes`);
    assert.equal(follower.running!.status().commitIndex, leader.running!.status().commitIndex);
    await endSnapshot();
    await world.pass(1_000);
    assert.equal(new Set(world.hashes).size, 1);
  });

  it("aborts that snapshot and accepts a deletion, if such a follower is elected", async () => {
    const { world, leader, follower, endSnapshot } = await overwriteDuringSnapshot();
    // Only the follower has the last entry, so the third node cannot be elected.
    const [third] = world.others(leader, follower);
    world.cluster.crash(third!, "kill");
    await world.settle(world.storeAt(leader).delete("key/0"));
    world.cluster.crash(leader, "kill");
    world.cluster.start(third!);
    await world.until(() => world.cluster.leader === follower);
    assert.equal(await world.accepts(world.storeAt(follower).delete("key/1")), true);
    // The keys and their history need 16 MiB, and the snapshot would retain another 8 MiB.
    assert.ok(world.stateBytesOf(follower) < 20 * MIB, `${world.stateBytesOf(follower)} bytes`);
    // The client requests another snapshot.
    await endSnapshot();
    assert.equal(follower.running!.raft.readings().raft!.snapshots.failed, 1);
  });

  it("frees deleted values on a follower, even while it may not collect garbage", async () => {
    const { world, leader, store, put, fill, memory } = await MemoryWorld.open(3);
    memory.limitBytes = 1024 * MIB;
    await world.settle(store.keepHistory({ changesMax: 1, bytesMax: MIB }));
    const follower = world.others(leader)[0]!;
    await fill();
    memoryOf(follower).otherProcessBytes = 56 * MIB;
    await world.pass(2_000);
    // This write causes a collection, so the next one is not due for half a second.
    await put("small", new Uint8Array(1));
    await world.pass(50);
    await world.settle(store.deletePrefix("key/"));
    await put("small", new Uint8Array(1));
    await world.pass(200);
    assert.ok(world.stateBytesOf(follower) < MIB, `${world.stateBytesOf(follower)} bytes`);
  });

  it("moves leadership to a server that has room, and does not move it back", async () => {
    const { world, leader } = await MemoryWorld.open(3);
    for (const other of world.others(leader)) memoryOf(other).limitBytes = 1024 * MIB;
    const store = world.storeAt(leader);
    await world.pass(2_000);
    for (let count = 0; count < 24; count += 1) await world.settle(store.put(`${count}`, VALUE));
    const roomy = world.cluster.leader!;
    assert.notEqual(roomy, leader);
    memoryOf(leader).limitBytes = 1024 * MIB;
    memoryOf(roomy).limitBytes = LIMIT_BYTES;
    await world.pass(2_000);
    assert.equal(await world.accepts(store.put("more", VALUE)), false);
    assert.equal(world.cluster.leader, roomy);
  });

  it("keeps its leader if only a minority of the servers has room", async () => {
    const { world, leader, fill } = await MemoryWorld.open(3);
    memoryOf(world.others(leader)[0]!).limitBytes = 1024 * MIB;
    const { term } = leader.running!.status();
    await world.pass(2_000);
    assert.equal(await fill(), 20);
    await world.pass(2_000);
    assert.equal(leader.running!.status().term, term);
  });

  it("keeps equal state hashes while the limits, the leader and the keys change", async () => {
    const { world } = await MemoryWorld.open(3, SEED);
    const prng = new Prng(SEED);
    const store = world.storeAt(world.node(1));
    const outcomes = new Set<boolean>();
    for (let step = 0; step < 120; step += 1) {
      const node = prng.pick(world.cluster.nodes);
      memoryOf(node).limitBytes = prng.pick([16, 24, 78, 78, 1024]) * MIB;
      if (step % 30 === 29) {
        await world.outcomeOf(node.running!.raft.transferLeadership({ target: node.id }));
      }
      // Without a history, the servers free deleted entries early, each at its own time.
      if (step === 60) await world.settle(store.keepHistory({ changesMax: 1, bytesMax: MIB }));
      const key = `key/${prng.range(0, 40)}`;
      // A node without free memory would delay a larger request, instead of passing it to the gate.
      const value = VALUE.subarray(0, 250_000 - prng.range(0, 9_000));
      if (prng.chance(0.2)) await world.settle(store.delete(key));
      else outcomes.add(await world.accepts(store.put(key, value)));
      await world.pass(prng.range(0, 200));
    }
    await world.pass(2_000);
    assert.equal(outcomes.size, 2);
    assert.equal(new Set(world.hashes).size, 1);
    assert.deepEqual(world.cluster.alarms, []);
  });
});
