/** A node that stops must report the true outcome of each write that it has sent to the leader. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { STOP_TIMEOUT_MS } from "../../../src/base/limits.ts";
import { SQL_ROUTES } from "../../../src/server/gateways/api/sql_requests.ts";
import { preloadApiPort } from "../../../src/server/library/gateways.ts";
import { serveHrana } from "../../../src/server/sql/hrana_routes.ts";
import { createCallSender, deliverCall } from "../../../src/server/sql/send_call.ts";
import { SqlWithKeys } from "../../../src/server/sql/sql_with_keys.ts";
import { DEFAULT_SQL_LIMITS } from "../../../src/stores/sql/protocol/sql_limits.ts";
import {
  API_PORT,
  type SimulatedNode,
} from "../../../src/tools/simulator/cluster/simulated_cluster.ts";
import { pipelineOf, type Reply, replyOf, StandIn } from "../../stores/sql/simulation/stand_in.ts";
import { parseAnswer, requestBytes } from "../gateways/api/api_messages.ts";
import { ClusterWorld } from "../../kit/cluster_world.ts";

await preloadApiPort();

type Send = (node: SimulatedNode, statements: string[], previous?: Reply) => Promise<Reply>;

class ServedSql extends SqlWithKeys {
  readonly [SQL_ROUTES] = serveHrana;
}

const sendEmbedded: Send = async (node, statements, previous) => {
  const sender = createCallSender(node.running!.raft.client, {});
  return replyOf(await deliverCall(sender, pipelineOf(statements, previous?.baton)));
};

/** Returns a client on a new machine, which opens a connection for each request. */
function httpClient({ world }: ClusterWorld, name: string): Send {
  const { network } = world.addMachine(name).boot();
  return async ({ machine }, statements, previous) => {
    const stream = await network.connect({ host: machine.name, port: API_PORT, timeoutMs: 1_000 });
    const body = new TextDecoder().decode(pipelineOf(statements, previous?.baton));
    const received: number[] = [];
    await new Promise((closed) => {
      stream.start({ data: (chunk) => void received.push(...chunk), closed });
      stream.write(requestBytes("POST /v2/pipeline", { body }));
    });
    return parseAnswer(Uint8Array.from(received))!.json;
  };
}

async function startCluster() {
  const createMachine = (id: number): ServedSql => {
    let standIn: StandIn | undefined;
    return new ServedSql((...args) => {
      standIn ??= new StandIn(world.node(id).machine.runtime!);
      return standIn.start(...args);
    }, DEFAULT_SQL_LIMITS);
  };
  const world = new ClusterWorld(1, { nodeCount: 3, answersApi: true, createMachine });
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  await world.pass(1_000);
  const leader = world.cluster.leader!;
  const follower = world.others(leader)[0]!;
  const storedList = async (): Promise<number[]> =>
    (await world.settle(sendEmbedded(leader, ["SELECT", "close"]))).results![0]!.list;
  return { world, leader, follower, storedList };
}

describe("a stopping SQL follower", () => {
  for (const transport of ["HTTP", "embedded"]) {
    it(`cancels an ${transport} write that still waits for the write lock`, async () => {
      const { world, leader, follower, storedList } = await startCluster();
      const send = transport === "HTTP" ? httpClient(world, "client") : sendEmbedded;
      const holder = await world.settle(sendEmbedded(leader, ["BEGIN", "INSERT 1"]));
      const queued = send(follower, ["INSERT 2", "close"]);
      await world.pass(200);
      await world.settle(follower.running!.raft.stop());
      assert.equal((await world.settle(queued)).code, "UNAVAILABLE");
      await world.settle(sendEmbedded(leader, ["COMMIT", "close"], holder));
      assert.deepEqual(await storedList(), [1]);
    });
  }

  it("finishes an embedded write, and reports the true outcome of later ones", async () => {
    const { world, follower, storedList } = await startCluster();
    const acknowledged: number[] = [];
    async function writeUntilFailure(): Promise<string> {
      for (let number = 1;; number += 1) {
        const { code } = await sendEmbedded(follower, [`INSERT ${number}`, "close"]);
        if (code !== undefined) return code;
        acknowledged.push(number);
      }
    }
    const failure = writeUntilFailure();
    await world.settle(follower.running!.raft.stop());
    assert.equal(await world.settle(failure), "UNAVAILABLE");
    assert.equal(acknowledged[0], 1);
    assert.deepEqual(await storedList(), acknowledged);
  });

  it("waits for the transaction of a direct client, but not for those of a balancer", async () => {
    const { world, leader, follower, storedList } = await startCluster();
    const balancer = httpClient(world, "balancer");
    for (const [first, second] of [[follower, leader], [leader, follower]] as const) {
      const begun = await world.settle(balancer(first, ["BEGIN"]));
      await world.settle(balancer(second, ["COMMIT", "close"], begun));
    }
    const direct = httpClient(world, "direct");
    const open = await world.settle(direct(follower, ["BEGIN", "INSERT 1"]));
    const startMs = world.nowMs;
    const stopped = follower.running!.raft.stop();
    await world.pass(STOP_TIMEOUT_MS / 3);
    await world.settle(direct(follower, ["COMMIT", "close"], open));
    await world.settle(stopped);
    assert.ok(world.nowMs - startMs < STOP_TIMEOUT_MS * 2 / 3, "the stop used its whole wait");
    assert.deepEqual(await storedList(), [1]);
  });
});
