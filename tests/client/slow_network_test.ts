/** Tests clients with high latency and clients that cannot reach every node. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { requestReportOf } from "../../src/client/pending/request_report.ts";
import { NoQuorumError } from "../../src/base/errors.ts";
import { addressOf, memberOf, membersOf, ScriptedCluster } from "./scripted_node.ts";

const COMMAND = new Uint8Array([1, 2, 3]);

/** Starts three nodes on a network with the given round-trip time. */
async function startSlow(roundTripMs: number): Promise<ScriptedCluster> {
  const cluster = await ScriptedCluster.start();
  const wayMs = roundTripMs / 2;
  cluster.world.network.faults.latency = {
    minMs: wayMs,
    typicalMs: wayMs,
    tailChance: 0,
    tailMs: wayMs,
  };
  return cluster;
}

/** Sets whether the leader, node 1, reports node 3 as reachable. */
function leaderReaches(cluster: ScriptedCluster, reachable: boolean): void {
  const members = [...membersOf(1, 2), { ...memberOf(3), reachable }];
  cluster.node(1).status = { members };
}

function cutOff(cluster: ScriptedCluster, id: number): void {
  cluster.world.network.cut({ from: ["client"], to: [`n${id}`] });
}

describe("RaftClient on a slow network", () => {
  for (const roundTripMs of [600, 1_200, 3_000]) {
    it(`needs three round trips of ${roundTripMs} ms for a first request`, async () => {
      for (const request of ["propose", "query"] as const) {
        const cluster = await startSlow(roundTripMs);
        using client = cluster.createClient();
        const startMs = cluster.nowMs;
        await cluster.settle<unknown>(client[request](COMMAND, { timeoutMs: 10_000 }));
        const trips = (cluster.nowMs - startMs) / roundTripMs;
        assert.ok(trips >= 3 && trips < 3.1, `${request}: ${trips} round trips`);
      }
    });
  }

  it("probes all members in two round trips", async () => {
    const cluster = await startSlow(1_200);
    using client = cluster.createClient();
    const startMs = cluster.nowMs;
    const all = await cluster.settle(client.statusOfAll({ patienceMs: 1_500 }));
    assert.deepEqual(all.map(({ status }) => status?.nodeId), [1, 2, 3]);
    assert.ok(cluster.nowMs - startMs < 2_500, `${cluster.nowMs - startMs} ms`);
  });

  it("keeps a connection whose round trip exceeds the usual liveness timeout", async () => {
    const cluster = await startSlow(2_500);
    using client = cluster.createClient();
    for (let sent = 0; sent < 3; sent++) {
      await cluster.settle(client.propose(COMMAND, { timeoutMs: 20_000 }));
    }
    assert.equal(cluster.node(1).hellos.length, 2, "one per attempt before the first response");
    assert.equal(cluster.received("propose").length, 3);
  });
});

describe("RaftClient.statusOfAll with a dead member", () => {
  const cases = [
    { reachable: false, options: {}, expectedMs: 250 },
    { reachable: true, options: { patienceMs: 1_500 }, expectedMs: 1_500 },
    { reachable: true, options: { timeoutMs: 4_000 }, expectedMs: 4_000 },
  ];
  for (const { reachable, options, expectedMs } of cases) {
    const name = `where the leader ${reachable ? "reaches" : "misses"} it: ${expectedMs} ms`;
    it(`waits ${name}`, async () => {
      const cluster = await ScriptedCluster.start();
      leaderReaches(cluster, reachable);
      cutOff(cluster, 3);
      using client = cluster.createClient();
      const startMs = cluster.nowMs;
      const all = await cluster.settle(client.statusOfAll(options));
      assert.deepEqual(all.map(({ status }) => status !== null), [true, true, false]);
      const tookMs = cluster.nowMs - startMs;
      assert.ok(tookMs >= expectedMs && tookMs < expectedMs + 20, `${tookMs} ms`);
    });
  }

  it("stops waiting once the leader also reports it unreachable", async () => {
    const cluster = await ScriptedCluster.start();
    leaderReaches(cluster, true);
    cutOff(cluster, 3);
    using client = cluster.createClient();
    const startMs = cluster.nowMs;
    const asked = client.statusOfAll({ timeoutMs: 60_000 });
    await cluster.run(2_500);
    leaderReaches(cluster, false);
    await cluster.settle(asked);
    assert.ok(cluster.nowMs - startMs < 3_600, `${cluster.nowMs - startMs} ms`);
  });
});

describe("RaftClient that cannot reach the leader", () => {
  it("fails with the leader's id and address", async () => {
    const cluster = await ScriptedCluster.start();
    cutOff(cluster, 1);
    using client = cluster.createClient({ endpoints: [addressOf(2)] });
    const error = await cluster.rejectionOf(client.propose(COMMAND), NoQuorumError);
    assert.match(error.message, /^Cannot reach the leader, node 1 at n1:7238: /);
    assert.match(
      requestReportOf(error)?.why[0] ?? "",
      /^2 of 3 voters responded within 5s, but this client cannot reach their leader, node 1$/,
    );
  });

  it("reconnects if the partition heals before the deadline", async () => {
    const cluster = await ScriptedCluster.start();
    cutOff(cluster, 1);
    using client = cluster.createClient();
    const proposed = client.propose(COMMAND);
    await cluster.run(3_100);
    cluster.world.network.mendAll();
    await cluster.settle(proposed);
  });
});
