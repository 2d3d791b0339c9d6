/** `sqlFetch(raft)` reads directly, and `sqlFetch(raft.client)` uses the client protocol. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { sendCall } from "../../../../src/client/proposer.ts";
import type { RaftClient } from "../../../../src/client/raft_client.ts";
import type { FollowerService } from "../../../../src/core/state_machine/leader_service.ts";
import type { Raft } from "../../../../src/server/library/raft.ts";
import { sqlFetch } from "../../../../src/server/sql/sql_fetch.ts";
import { SqlWithKeys } from "../../../../src/server/sql/sql_with_keys.ts";
import { FollowerReads } from "../../../../src/stores/sql/follower/follower_reads.ts";
import { encodeFailure } from "../../../../src/stores/sql/protocol/sql_call.ts";
import {
  CALLS_PENDING_BYTES_MAX,
  DEFAULT_SQL_LIMITS,
} from "../../../../src/stores/sql/protocol/sql_limits.ts";
import { ClusterWorld } from "../../../kit/cluster_world.ts";
import { pipelineOf, type Reply, StandIn } from "./stand_in.ts";

const CONSISTENCIES = ["linearizable", "lease", "stale"] as const;

/** A real `Request` would deliver its body outside virtual time. */
function send(
  target: Raft | RaftClient,
  sql: string,
  consistency: typeof CONSISTENCIES[number] = "linearizable",
): Promise<Response> {
  const arrayBuffer = () => Promise.resolve(pipelineOf([sql, "close"]).buffer);
  const request = { method: "POST", url: "http://raft/v2/pipeline", arrayBuffer };
  return sqlFetch(target, { consistency })(request as Request);
}

/** The database has the list `[1]`. `raft` has the role, and has served one read. */
async function started(role: "leader" | "follower") {
  const createMachine = (id: number): SqlWithKeys => {
    let standIn: StandIn | undefined;
    return new SqlWithKeys((path, listener) => {
      standIn ??= new StandIn(world.node(id).machine.runtime!);
      return standIn.start(path, listener);
    }, DEFAULT_SQL_LIMITS);
  };
  const world = new ClusterWorld(1, { nodeCount: 3, createMachine });
  await world.until(() => world.cluster.leader !== null, { what: "a leader" });
  await world.pass(2_000);
  const leader = world.cluster.leader!;
  const followers = world.others(leader);
  const node = role === "leader" ? leader : followers[0]!;
  const { raft } = node.running!;
  const other = followers[1]!.running!.raft;
  /** Returns the list as a text, or the code of the failure. */
  const outcomeOf = async (response: Promise<Response>): Promise<string> => {
    const { code, results } = await (await world.settle(response)).json() as Reply;
    return code ?? results![0]!.list.join();
  };
  await outcomeOf(send(other, "INSERT 1"));
  await outcomeOf(send(raft, "SELECT"));
  await world.pass(500);
  const isolate = (): void => {
    const [own, others] = [[node.machine.name], world.others(node).map((one) => one.machine.name)];
    world.world.network.cut({ from: own, to: others });
    world.world.network.cut({ from: others, to: own });
  };
  return { world, node, raft, other, outcomeOf, isolate };
}

async function withFollowerRead(
  read: FollowerService["read"],
  body: () => Promise<void>,
): Promise<void> {
  const original = FollowerReads.prototype.read;
  FollowerReads.prototype.read = read;
  await body().finally(() => FollowerReads.prototype.read = original);
}

for (const role of ["leader", "follower"] as const) {
  describe(`an embedded request on a ${role}`, () => {
    it("bypasses the client only if it cannot write", async () => {
      const { raft, raft: { client }, outcomeOf } = await started(role);
      client[sendCall] = () => Promise.resolve(encodeFailure({ code: "DENIED", message: "" }));
      for (const consistency of CONSISTENCIES) {
        assert.equal(await outcomeOf(send(raft, "SELECT", consistency)), "1");
        for (const sql of ["INSERT 2", "SELECT * FROM pragma_optimize"]) {
          assert.equal(await outcomeOf(send(raft, sql, consistency)), "DENIED", sql);
        }
      }
    });

    it("waits if too many bytes are pending", async () => {
      const { raft, outcomeOf } = await started(role);
      const sql = `SELECT '${"x".repeat(250_000)}'`;
      const length = Math.ceil(1.1 * CALLS_PENDING_BYTES_MAX / sql.length);
      // A forwarded read counts twice, and must not wait for itself.
      await withFollowerRead(() => Promise.resolve(null), async () => {
        const reads = Array.from({ length }, () => send(raft, sql));
        for (const read of reads) assert.equal(await outcomeOf(read), "1");
      });
    });

    for (const path of ["directly", "through the client"]) {
      const targetOf = (raft: Raft) => path === "directly" ? raft : raft.client;

      it(`reads ${path}, and only stale data without a quorum`, async () => {
        const { world, node, raft, other, outcomeOf, isolate } = await started(role);
        isolate();
        const early = send(targetOf(raft), "SELECT");
        await world.until(() => (world.cluster.leader ?? node) !== node, {
          what: "another leader",
        });
        assert.equal(await outcomeOf(early), "UNAVAILABLE");
        await outcomeOf(send(other, "INSERT 2"));
        for (const consistency of CONSISTENCIES) {
          const expected = consistency === "stale" ? "1" : "UNAVAILABLE";
          assert.equal(await outcomeOf(send(targetOf(raft), "SELECT", consistency)), expected);
        }
        const waiting = send(targetOf(raft), "SELECT");
        world.world.network.mendAll();
        assert.equal(await outcomeOf(waiting), "1,2");
      });

      it(`reads ${path}, and fails if the client is closed meanwhile`, async () => {
        const { world, raft, outcomeOf } = await started(role);
        const read = send(targetOf(raft), "SELECT slow 500");
        await world.pass(50);
        raft.client.close();
        assert.equal(await outcomeOf(read), "UNAVAILABLE");
        assert.equal(await outcomeOf(send(targetOf(raft), "SELECT")), "1");
      });

      it(`reads ${path}, and finishes only if the stop is graceful`, async () => {
        for (const handOver of [true, false]) {
          const { world, raft, outcomeOf } = await started(role);
          const read = send(targetOf(raft), "SELECT slow 500");
          await world.pass(50);
          await world.settle(raft.stop({ handOver }));
          assert.equal(await outcomeOf(read), handOver ? "1" : "UNAVAILABLE");
          assert.equal(await outcomeOf(send(targetOf(raft), "SELECT", "stale")), "UNAVAILABLE");
        }
      });
    }
  });
}

describe("a direct read on a follower", () => {
  it("is not tried there again after the follower has declined it", async () => {
    const { raft, outcomeOf } = await started("follower");
    let attempts = 0;
    const decline = (): null => {
      attempts += 1;
      return null;
    };
    await withFollowerRead(decline, async () => {
      for (const consistency of CONSISTENCIES) {
        assert.equal(await outcomeOf(send(raft, "SELECT", consistency)), "1");
      }
    });
    assert.equal(attempts, CONSISTENCIES.length);
  });

  it("keeps its late attempt while the leader's reply is delayed", async () => {
    const { world, raft, outcomeOf, isolate } = await started("follower");
    let forwarded: AbortSignal | undefined;
    raft.client[sendCall] = (_, { signal }) => new Promise(() => forwarded = signal);
    isolate();
    const read = send(raft, "SELECT");
    await world.until(() => forwarded !== undefined, { what: "the read to be late" });
    world.world.network.mendAll();
    assert.equal(await outcomeOf(read), "1");
    assert.equal(forwarded!.aborted, true);
  });

  it("lets the client learn the other members, which it needs during a restart", async () => {
    const { raft } = await started("follower");
    const error = await raft.client.leader({ signal: AbortSignal.abort() }).catch((error) => error);
    assert.equal(error.cause.observations.length, 3);
  });

  it("yields to the event loop before it reports a refusal", async () => {
    const { raft, outcomeOf } = await started("follower");
    const refusal = encodeFailure({ code: "OVERLOADED", message: "" });
    await withFollowerRead(() => Promise.resolve(refusal), async () => {
      let isSettled = false;
      const read = send(raft, "SELECT").finally(() => isSettled = true);
      // This runs all microtasks, but no simulated event.
      await setImmediate();
      assert.equal(isSettled, false);
      assert.equal(await outcomeOf(read), "OVERLOADED");
    });
  });
});
