/** Simulates syncs of more than a second beside a lease, whose ticks also need syncs. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../src/client/key_value/key_value_client.ts";
import { KeyValueStore } from "../../../src/stores/key_value/key_value_store.ts";
import { Prng } from "../../../src/tools/simulator/prng.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { seedsOf, SLOW_SYNC_SEEDS } from "../../kit/slice.ts";

/** The running sync, and the command's own. */
const SYNCS_MAX = 2;
const NETWORK_MS = 200;

describe("a command beside a lease, on disks with slow syncs", () => {
  for (const seed of seedsOf(SLOW_SYNC_SEEDS)) {
    it(`waits for at most one other sync with seed ${seed}`, async () => {
      const prng = new Prng(seed);
      const nodeCount = prng.pick([1, 3]);
      const createMachine = () => new KeyValueStore();
      const world = new ClusterWorld(seed, { nodeCount, createMachine, electionTimeoutMs: 5_000 });
      await world.until(() => world.cluster.hasFormed && world.cluster.leader !== null);
      const store = new KeyValueClient(world.cluster.leader!.running!.raft);
      const { id } = await world.settle(store.grantLease(10_000));
      // The ticks for an expired lease are overdue until the first of them is applied.
      for (let count = 0; count < 4; count += 1) {
        await world.settle(store.grantLease(prng.range(1_000, 30_000)));
      }
      const syncMs = prng.range(1_100, 2_000);
      for (const { machine: { disk } } of world.cluster.nodes) {
        disk.faults.syncLatency = { minMs: syncMs, typicalMs: syncMs, tailChance: 0, tailMs: 0 };
      }
      for (let renewal = 0; renewal < 8; renewal += 1) {
        await world.pass(prng.range(0, 2_500));
        const sentMs = world.nowMs;
        await world.settle(store.keepLeaseAlive(id, { timeoutMs: 25_000 }));
        const tookMs = world.nowMs - sentMs;
        assert.ok(
          tookMs < SYNCS_MAX * syncMs + NETWORK_MS,
          `${tookMs} ms, with syncs of ${syncMs}`,
        );
      }
    });
  }
});
