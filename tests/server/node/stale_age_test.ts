/** Tests the age that stale reads report, with paused processes and partitioned leaders. */
import assert from "node:assert/strict";
import { it } from "node:test";
import {
  machineName,
  type SimulatedNode,
} from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { encodePut } from "../../kit/plain_put.ts";

const HEARTBEAT_MS = 100;
const KEY = new TextEncoder().encode("k");
const QUERY = encodeKvQuery({ type: "get", key: KEY });

class AgeWorld extends ClusterWorld {
  constructor(nodeCount: number) {
    super("ages", { nodeCount, heartbeatMs: HEARTBEAT_MS, electionTimeoutMs: 1_000 });
  }

  /** Lets the cluster become idle, and returns its leader. */
  async settled(): Promise<SimulatedNode> {
    await this.pass(5_000);
    assert.ok(this.cluster.leader !== null);
    return this.cluster.leader;
  }

  /** Writes at a leader; returns the index once it is acknowledged. */
  async put(leader: SimulatedNode): Promise<number> {
    const command = encodePut(KEY, KEY);
    let index = 0;
    leader.running!.raft.propose(command).then((outcome) => index = outcome.index);
    while (index === 0) await this.pass(1);
    return index;
  }

  /** Returns the age and index of a stale read, or null if the read is rejected. */
  async read(node: SimulatedNode): Promise<{ ageMs: number; index: number } | null> {
    const freshness = { consistency: "stale", maxAgeMs: 0 } as const;
    try {
      return await node.running!.raft.query(QUERY, freshness);
    } catch {
      return null;
    }
  }
}

for (const [nodeCount, downCount] of [[3, 0], [2, 0], [4, 0], [5, 1]] as const) {
  const title = "an idle leader is at most one heartbeat stale, and a follower at most four";
  it(`stale reads: ${title}, with ${downCount} of ${nodeCount} nodes down`, async () => {
    const ages = new AgeWorld(nodeCount);
    const leader = await ages.settled();
    const others = ages.others(leader);
    for (const node of others.splice(0, downCount)) ages.cluster.crash(node, "kill");
    await ages.pass(5_000);
    for (let count = 0; count < 50; count += 1) {
      await ages.pass(7);
      for (const node of [leader, ...others]) {
        const read = await ages.read(node);
        const boundMs = (node === leader ? 1 : 4) * HEARTBEAT_MS + 30;
        assert.ok(read !== null && read.ageMs <= boundMs, `node ${node.id}: ${read?.ageMs} ms`);
      }
    }
  });
}

it("a stale read on a single voter reports a data age of 0", async () => {
  const ages = new AgeWorld(1);
  assert.equal((await ages.read(await ages.settled()))?.ageMs, 0);
});

it("a follower that resumes after a pause does not treat queued messages as proof that its data is fresh", async () => {
  const ages = new AgeWorld(3);
  const leader = await ages.settled();
  const [follower] = ages.others(leader) as [SimulatedNode];
  await ages.put(leader);
  await ages.pass(1_000);
  const pausedAtMs = ages.world.scheduler.nowMs;
  follower.machine.runtime!.process.pause();
  // Slow syncs keep the queued entries from being applied immediately after the resume.
  const syncLatency = { minMs: 10, typicalMs: 10, tailChance: 0, tailMs: 10 };
  Object.assign(follower.machine.disk.faults, { syncLatency });
  const written: { readonly index: number; readonly atMs: number }[] = [];
  for (let count = 0; count < 5; count += 1) {
    await ages.pass(100);
    written.push({ index: await ages.put(leader), atMs: ages.world.scheduler.nowMs });
  }
  await ages.pass(200);
  follower.machine.runtime!.process.resume();
  let olderCount = 0;
  for (let count = 0; count < 100; count += 1) {
    await ages.pass(0.25);
    const askedAtMs = ages.world.scheduler.nowMs;
    const read = await ages.read(follower);
    assert.ok(read !== null);
    const missing = written.findLast(({ index }) => index > read.index);
    if (missing === undefined) continue;
    olderCount += 1;
    assert.ok(
      askedAtMs - read.ageMs <= missing.atMs && read.ageMs > askedAtMs - pausedAtMs - 350,
      `${read.ageMs} ms old at ${askedAtMs}, without what was written at ${missing.atMs}`,
    );
  }
  assert.ok(olderCount > 0, "the follower caught up too quickly");
  await ages.pass(5 * HEARTBEAT_MS);
  const read = await ages.read(follower);
  assert.ok(read !== null && read.ageMs <= 4 * HEARTBEAT_MS + 30, `${read?.ageMs} ms`);
});

it("stale reads on a partitioned leader and its follower never underreport the age of the data", async () => {
  const ages = new AgeWorld(5);
  const leader = await ages.settled();
  const [follower] = ages.others(leader) as [SimulatedNode];
  const rest = ages.others(leader, follower).map(({ id }) => machineName(id));
  const cutOff = [leader, follower].map(({ id }) => machineName(id));
  ages.world.network.cut({ from: cutOff, to: rest, bothWays: true });
  await ages.pass(60);
  const cutAtMs = ages.world.scheduler.nowMs;
  for (let count = 0; count < 8; count += 1) {
    await ages.pass(HEARTBEAT_MS);
    for (const node of [leader, follower]) {
      const read = await ages.read(node);
      const sinceMs = ages.world.scheduler.nowMs - cutAtMs;
      assert.ok(read === null || read.ageMs >= sinceMs, `${read?.ageMs} ms, cut for ${sinceMs}`);
    }
  }
});
