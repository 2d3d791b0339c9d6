/** Sends calls through a simulated cluster whose service commits one command for each call. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBytes } from "../../../src/base/checks.ts";
import { UnknownOutcomeError } from "../../../src/base/errors.ts";
import { RaftClient } from "../../../src/client/raft_client.ts";
import {
  type LeaderHost,
  type LeaderService,
  START_SERVICE,
} from "../../../src/core/state_machine/leader_service.ts";
import { hasBaton, IN_TRANSACTION } from "../../../src/stores/sql/protocol/pipeline.ts";
import { decodeFailure } from "../../../src/stores/sql/protocol/sql_call.ts";
import { createCallSender, deliverCall } from "../../../src/server/sql/send_call.ts";
import { ClusterWorld } from "../node/cluster_world.ts";

const callOf = (sql: string, baton: string | null = null): Uint8Array =>
  toBytes(JSON.stringify({ baton, requests: [{ type: "execute", stmt: { sql } }] }));

const WRITE = callOf("INSERT INTO t VALUES (1)");
const READ = callOf("SELECT 1");
const CONTINUATION = callOf("SELECT 1", `1${IN_TRANSACTION}`);
const NOTHING = new Uint8Array(0);

async function setUp(route: string = "directly") {
  const service = { delayMs: 0, count: 0 };
  const createMachine = () => ({
    apply: () => NOTHING,
    query: () => NOTHING,
    takeSnapshot: () => [NOTHING].values(),
    restoreSnapshot: () => Promise.resolve(),
    [START_SERVICE]: (host: LeaderHost): LeaderService => ({
      notes: [{ code: "sql_unavailable", message: "A note" }],
      continues: hasBaton,
      close: () => Promise.resolve(),
      call: async (request) => {
        service.count += 1;
        await new Promise<void>((resolve) => host.clock.setTimer(resolve, service.delayMs));
        await host.propose(toBytes("RSQL"));
        return request;
      },
    }),
  });
  const world = new ClusterWorld(1, { nodeCount: 3, createMachine });
  const { cluster } = world;
  await world.until(() => cluster.leader !== null, "a leader");
  const leader = cluster.leader!;
  const follower = world.others(leader)[0]!;
  const runtime = world.world.addMachine("client").boot();
  if (route === "through a follower") {
    const to = world.others(follower).map(({ machine }) => machine.name);
    world.world.network.cut({ from: ["client"], to });
  }
  const client = new RaftClient(runtime, { endpoints: [cluster.addressOf(follower.id)] });
  const target = route === "from a node" ? follower.running!.raft.client : client;
  const send = async (call: Uint8Array): Promise<string> =>
    decodeFailure(await deliverCall(createCallSender(target, {}), call))?.code ?? "ok";
  assert.equal(await world.result(send(WRITE)), "ok");
  service.count = 0;
  return { world, cluster, leader, service, client, send };
}

for (const route of ["directly", "through a follower", "from a node"]) {
  describe(`deliverCall ${route}`, () => {
    for (const fault of ["killed", "paused"]) {
      it(`retries a standalone read, but not a write or an open stream, if the leader is ${fault}`, async () => {
        const { world, cluster, leader, service, send } = await setUp(route);
        service.delayMs = 100;
        const codes = Promise.all([WRITE, CONTINUATION, READ].map(send));
        await world.until(() => service.count === 3, "the calls");
        if (fault === "killed") cluster.crash(leader, "kill");
        else leader.machine.runtime!.process.pause();
        assert.deepEqual(await world.result(codes), ["OUTCOME_UNKNOWN", "STREAM_EXPIRED", "ok"]);
        assert.equal(service.count, 4);
      });
    }

    it("waits for the reply of a slow former leader", async () => {
      const { world, leader, service, send } = await setUp(route);
      service.delayMs = 3_000;
      const code = send(WRITE);
      await world.until(() => service.count === 1, "the call");
      service.delayMs = 0;
      await world.result(leader.running!.raft.transferLeadership());
      assert.equal(await world.result(code), "ok");
    });

    it("waits for an election, and for a call that outlasts the timeout", async () => {
      const { world, cluster, leader, service, send } = await setUp(route);
      const killedMs = world.nowMs;
      cluster.crash(leader, "kill");
      await world.pass(10);
      assert.equal(await world.result(send(WRITE)), "ok");
      assert.ok(world.nowMs - killedMs < 500, `${world.nowMs - killedMs} ms`);
      service.delayMs = 6_000;
      assert.deepEqual([await world.result(send(WRITE)), service.count], ["ok", 2]);
    });
  });
}

describe("a call whose reply is lost", () => {
  it("has an unknown outcome if its BEGIN may have failed, so that its write may have committed", async () => {
    const value = { type: "null" };
    const cases = [
      [{ sql: "BEGIN", args: [], named_args: [] }, "UNAVAILABLE"],
      [{ sql: "BEGIN", args: [value] }, "OUTCOME_UNKNOWN"],
      [{ sql: "BEGIN", named_args: [{ name: "a", value }] }, "OUTCOME_UNKNOWN"],
      [{ sql_id: 1 }, "OUTCOME_UNKNOWN"],
    ] as const;
    const sender = { call: () => Promise.reject(new UnknownOutcomeError("lost")) };
    for (const [stmt, code] of cases) {
      const requests = [
        { type: "store_sql", sql_id: 1, sql: "BEGIN" },
        { type: "close_sql", sql_id: 1 },
        { type: "execute", stmt },
        { type: "execute", stmt: { sql: "INSERT INTO t VALUES (1)" } },
      ];
      const reply = await deliverCall(sender, toBytes(JSON.stringify({ requests })));
      assert.equal(decodeFailure(reply)?.code, code, JSON.stringify(stmt));
    }
  });
});

describe("a node with a leader service", () => {
  it("finishes a transaction before it stops, and forwards new calls", async () => {
    const { world, leader, service, send } = await setUp();
    service.delayMs = 100;
    const transaction = send(WRITE).then(() => send(CONTINUATION));
    await world.until(() => service.count === 1, "the call");
    const { raft } = leader.running!;
    void raft.stop();
    const later = send(WRITE);
    assert.deepEqual([await world.result(transaction), raft.isLeader], ["ok", true]);
    assert.deepEqual([await world.result(later), raft.isLeader], ["ok", false]);
    assert.equal(service.count, 3);
  });

  it("is UNAVAILABLE without a quorum", async () => {
    const { world, cluster, leader, send } = await setUp();
    for (const node of world.others(leader)) cluster.crash(node, "kill");
    await world.until(() => cluster.leader === null, "the end of the term");
    assert.equal(await world.result(send(WRITE)), "UNAVAILABLE");
  });

  it("refuses commands and queries, caches no result, and includes the service's notes in its status", async () => {
    const { world, leader, client } = await setUp();
    const { raft } = leader.running!;
    const refusal = { reasonCode: "machine_kind_differs", applied: "no" };
    for (const target of [client, raft]) {
      await assert.rejects(world.result(target.propose(toBytes("RSQL"))), refusal);
      await assert.rejects(world.result(target.query(NOTHING)), refusal);
    }
    assert.ok(raft.status().noteCodes?.includes("sql_unavailable"));
    assert.equal(raft.readings().raft?.rememberedAnswers, 0);
  });
});
