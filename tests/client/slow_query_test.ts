/** A query that blocks its node must not be retried on others, unless that node has died. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftClient } from "../../src/client/raft_client.ts";
import { OverloadedError } from "../../src/base/errors.ts";
import { queryNotice } from "../../src/wire/messages/query_notice.ts";
import { addressOf, type Exchange, ScriptedCluster, sendMessage } from "./scripted_node.ts";

const SLOW = Uint8Array.of(1);
const FAST = Uint8Array.of(2);

/** The timeout for an unresponsive connection, plus a margin. */
const FAILOVER_MS = 2_200;

/** Connects a client to the leader, node 1. A slow query blocks any node that receives it. */
async function start({ sendsNotice = true } = {}): Promise<{
  readonly cluster: ScriptedCluster;
  readonly client: RaftClient;
  readonly blocking: Exchange[];
  readonly unblock: () => void;
}> {
  const { cluster, client } = await ScriptedCluster.withClient();
  await cluster.settle(client.propose(FAST));
  const blocking: Exchange[] = [];
  for (const node of cluster.nodes) {
    node.script = (exchange) => {
      const { request, stream } = exchange;
      if (request.type !== "query" || request.query[0] !== SLOW[0]) return false;
      if (!sendsNotice && node.id !== 1) return false;
      if (sendsNotice) sendMessage(stream, queryNotice(node.id));
      blocking.push(exchange);
      node.machine.runtime!.process.pause();
      return true;
    };
  }
  const unblock = (): void => {
    cluster.node(1).machine.runtime!.process.resume();
    blocking[0]!.reply({ type: "queryAnswer", servedBy: 1, index: 1, ageMs: 0, result: SLOW });
  };
  return { cluster, client, blocking, unblock };
}

function electNode2(cluster: ScriptedCluster): void {
  cluster.leaderId = 2;
  cluster.term += 1;
}

describe("a query that blocks its node", () => {
  for (const options of [{}, { endpoint: addressOf(1) }]) {
    it(`runs once and succeeds with options ${JSON.stringify(options)}`, async () => {
      const { cluster, client, blocking, unblock } = await start();
      const slow = client.query(SLOW, { ...options, timeoutMs: 20_000 });
      await cluster.run(1_100);
      electNode2(cluster);
      await cluster.run(7_000);
      unblock();
      assert.equal((await cluster.settle(slow)).servedBy, 1);
      await cluster.run(2_000);
      assert.equal(blocking.length, 1);
      assert.ok(!cluster.node(1).streams.has(blocking[0]!.stream), "the old connection is closed");
      client.close();
    });
  }

  it("does not block the client's later queries and commands", async () => {
    const { cluster, client } = await start();
    const slow = client.query(SLOW).catch(() => null);
    await cluster.run(100);
    const later = Promise.all([client.query(FAST), client.propose(FAST)]);
    electNode2(cluster);
    await cluster.settle(later, FAILOVER_MS);
    client.close();
    await cluster.settle(slow);
  });

  it("does not block later queries, which go to another node, even if the blocked node remains the leader", async () => {
    const { cluster, client } = await start();
    const slow = client.query(SLOW).catch(() => null);
    await cluster.run(100);
    assert.notEqual((await cluster.settle(client.query(FAST), FAILOVER_MS)).servedBy, 1);
    client.close();
    await cluster.settle(slow);
  });

  it("fails with OverloadedError at its deadline", async () => {
    const { cluster, client, blocking } = await start();
    const error = await cluster.rejection(client.query(SLOW, { timeoutMs: 8_000 }));
    assert.ok(error instanceof OverloadedError, error.name);
    assert.equal(blocking.length, 1);
    client.close();
  });

  const faults: Record<string, (cluster: ScriptedCluster) => void> = {
    "is killed": (cluster) => cluster.node(1).kill(),
    "loses power": (cluster) => cluster.node(1).machine.crash("power_loss"),
    "is partitioned": (cluster) => cluster.world.network.cut({ from: ["client"], to: ["n1"] }),
  };
  for (const [name, inject] of Object.entries(faults)) {
    for (const afterMs of [50, 4_500]) {
      it(`goes to another node if its node ${name} after ${afterMs} ms`, async () => {
        const { cluster, client } = await start();
        const slow = client.query(SLOW, { timeoutMs: 20_000 });
        await cluster.run(afterMs);
        for (const node of cluster.nodes) node.script = null;
        inject(cluster);
        assert.notEqual((await cluster.settle(slow, FAILOVER_MS)).servedBy, 1);
        client.close();
      });
    }
  }
});

describe("a query that a paused node has not started", () => {
  it("is retried on another node", async () => {
    const { cluster, client } = await start({ sendsNotice: false });
    assert.notEqual((await cluster.settle(client.query(SLOW), FAILOVER_MS)).servedBy, 1);
    client.close();
  });

  it("is retried on another node, even if the paused node had reported the start of an earlier blocking query", async () => {
    const { cluster, client, unblock } = await start();
    const slow = client.query(SLOW);
    await cluster.run(50);
    const next = client.query(FAST);
    cluster.node(1).script = () => true;
    unblock();
    await cluster.settle(slow);
    assert.notEqual((await cluster.settle(next, FAILOVER_MS)).servedBy, 1);
    client.close();
  });
});
