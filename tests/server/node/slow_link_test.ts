/** Large values on a slow link must not block small messages or cause an election. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PROPOSALS_BATCH_MAX } from "../../../src/base/limits.ts";
import { machineName } from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { encodeKvQuery } from "../../../src/wire/key_value/kv_codec.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";
import { encodePut } from "../../kit/plain_put.ts";

const ELECTION_TIMEOUT_MS = 1_000;

/** 20 Mbit/s. */
const BYTES_PER_MS = 2_500;

const GET = encodeKvQuery({ type: "get", key: new TextEncoder().encode("before") });

/** Three nodes with slow links between them. */
class SlowLinkWorld extends ClusterWorld {
  constructor(seed: number) {
    super(seed, { nodeCount: 3, electionTimeoutMs: ELECTION_TIMEOUT_MS });
  }

  /** Slows the links down after a leader is elected. */
  async slowed(): Promise<void> {
    await this.propose(put("before", 1));
    const names = this.cluster.nodes.map(({ id }) => machineName(id));
    for (const from of names) {
      for (const to of names.filter((name) => name !== from)) {
        this.world.network.link(from, to).bytesPerMs = BYTES_PER_MS;
      }
    }
  }
}

function put(key: string, bytes: number): Uint8Array {
  return encodePut(key, new Uint8Array(bytes));
}

describe("a slow link", () => {
  it("carries an 8 MB value while the leader keeps its term and serves reads", async () => {
    const world = new SlowLinkWorld(1);
    await world.slowed();
    const leader = world.cluster.leader!.running!.raft;
    const { term } = leader.status();
    const startMs = world.world.scheduler.nowMs;
    let isWritten = false;
    const written = leader.propose(put("large", 8_000_000)).then(() => void (isWritten = true));
    let reads = 0;
    let slowestMs = 0;
    while (!isWritten) {
      const askedMs = world.world.scheduler.nowMs;
      const answer = await world.outcomeOf(leader.query(GET));
      slowestMs = Math.max(slowestMs, world.world.scheduler.nowMs - askedMs);
      assert.ok(!(answer instanceof Error), String(answer));
      reads += 1;
    }
    await world.outcomeOf(written);
    const tookMs = world.world.scheduler.nowMs - startMs;
    assert.ok(tookMs > 3_000, `the link was fast: ${tookMs} ms`);
    assert.ok(reads > 10, `${reads} reads`);
    assert.ok(slowestMs < ELECTION_TIMEOUT_MS / 2, `a read took ${slowestMs} ms`);
    assert.equal(leader.status().term, term);
  });
});

describe("a high-latency link", () => {
  it("pipelines several batches of commands", async () => {
    const world = new ClusterWorld(2, {
      nodeCount: 3,
      electionTimeoutMs: 3_000,
      // Use one connection, because dialing another takes two round trips.
      unreceivedBytesMax: Infinity,
    });
    world.world.network.faults.latency = { minMs: 100, typicalMs: 100, tailChance: 0, tailMs: 100 };
    await world.propose(put("first", 1));
    const { raft } = world.cluster.leader!.running!;
    const startMs = world.world.scheduler.nowMs;
    const all = Array.from({ length: 8 * PROPOSALS_BATCH_MAX }, () => raft.propose(put("k", 1)));
    const outcome = await world.outcomeOf(Promise.all(all));
    assert.ok(!(outcome instanceof Error), String(outcome));
    const tookMs = world.world.scheduler.nowMs - startMs;
    assert.ok(tookMs < 1_000, `8 batches took ${tookMs} ms, and a round trip takes 200`);
  });
});
