import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyValueClient } from "../../../../src/client/key_value/key_value_client.ts";
import { type LogFields, silentLogger } from "../../../../src/base/logger.ts";
import { encodeOperatorCall } from "../../../../src/wire/messages/operator_call.ts";
import { AuditLog } from "../../../../src/server/node/clients/audit_log.ts";
import type { LeaderRequests } from "../../../../src/server/node/clients/forwarder.ts";
import { PORTS, TlsWorld } from "./tls_world.ts";

/** Returns the audit lines since the last call, without port numbers. */
function takeLines(world: TlsWorld): string[] {
  return world.logged.splice(0).filter(({ event }) => event === "audit").map((line) => {
    const { on, action, outcome, client, address, forwardedBy } = line;
    const origin = forwardedBy === undefined ? `at ${address}` : `through ${forwardedBy}`;
    return `${on}: ${action} ${outcome} by ${client} ${origin}`.replace(/:\d+$/, "");
  });
}

describe("the audit log", () => {
  it("names the client of a forwarded action on the follower and on the leader", async () => {
    const world = await TlsWorld.open();
    const { leader, follower } = world;
    const client = world.clientAt(follower, "alice", "operator");
    const store = new KeyValueClient(client);
    const both = (action: string) => [
      `${leader}: ${action} done by alice through node-${follower}`,
      `${follower}: ${action} done by alice at alice`,
    ];
    takeLines(world);
    const rules = [{ name: "web", may: "write", prefix: "hidden/" }] as const;
    await world.settle(store.setAccess({ rules, revision: 0 }));
    assert.equal(world.logged.find(({ event }) => event === "audit")!.changedFor, "web");
    assert.doesNotMatch(JSON.stringify(world.logged), /hidden/);
    assert.deepEqual(takeLines(world), both("set_access_rules"));

    await assert.rejects(world.settle(store.setAccess({ rules, revision: 0 })));
    const { revision } = await world.settle(store.put("a", "1"));
    assert.deepEqual(takeLines(world), []);

    const alice = world.client("alice", "operator");
    const compact = {
      port: PORTS.etcd,
      line: "POST /v3/kv/compaction",
      body: `{"revision":${revision}}`,
    };
    await world.settle(world.http(alice, follower, compact));
    assert.deepEqual(takeLines(world), both("compact_history"));

    await world.settle(client.transferLeadership({ target: follower }));
    assert.deepEqual(takeLines(world), both("transfer_leadership"));
  });

  it("records a kill as done only if the leader has carried it out", async () => {
    const outcomesAfter = async (reply: unknown) => {
      const outcomes: unknown[] = [];
      const logger = {
        ...silentLogger,
        info: (_: string, fields?: LogFields) => outcomes.push(fields!.outcome),
      };
      const call = () => Promise.resolve(new TextEncoder().encode(JSON.stringify(reply)));
      await new AuditLog(logger, null, { caller: null, address: "alice:1" })
        .watch({ call } as unknown as LeaderRequests)
        .call(encodeOperatorCall({ action: "kill_sql", id: "1" }), null);
      return outcomes;
    };
    assert.deepEqual(await outcomesAfter(true), ["done"]);
    // The request may still commit.
    assert.deepEqual(await outcomesAfter(false), ["unknown"]);
  });

  it("records administrative actions from every port", async () => {
    const world = await TlsWorld.open();
    const { leader, follower } = world;
    const bob = world.client("bob", "operator");
    const { clusterId } = world.node(leader);
    const changes = [{
      action: "addLearner",
      id: 7,
      address: "node-7:7238",
      instanceId: "",
    }] as const;
    takeLines(world);
    for (
      const request of [
        { type: "triggerSnapshot" },
        { type: "openSnapshot", consistency: "stale" },
        { type: "openRecording", version: 1 },
        { type: "changeMembership", changes, force: true },
      ] as const
    ) {
      assert.equal(
        await world.settle(world.send(bob, leader, { ...request, correlationId: 0 })),
        "ok",
      );
    }
    await world.settle(world.store.setQuota(1_000_000));
    const line = "POST /v3/maintenance/transfer-leadership";
    const body = `{"targetID":${follower}}`;
    await world.settle(world.http(bob, leader, { port: PORTS.etcd, line, body }));
    await world.settle(world.send(bob, leader, { type: "retire", correlationId: 0, clusterId }));
    assert.deepEqual(takeLines(world), [
      `${leader}: trigger_snapshot done by bob at bob`,
      `${leader}: download_snapshot done by bob at bob`,
      `${leader}: download_log done by bob at bob`,
      `${leader}: change_membership done by bob at bob`,
      `${leader}: set_quota done by  at this process`,
      `${leader}: transfer_leadership done by bob at bob`,
      `${leader}: retire done by bob at bob`,
    ]);
  });

  it("records a change of the access rules whose outcome is unknown", async () => {
    const world = await TlsWorld.open();
    const { leader, follower } = world;
    const store = new KeyValueClient(world.clientAt(leader, "alice", "operator"));
    await world.settle(store.access());
    takeLines(world);
    world.kill(follower, 3);
    await assert.rejects(world.settle(store.setAccess({ rules: [], revision: 0 })));
    assert.deepEqual(takeLines(world), [`${leader}: set_access_rules unknown by alice at alice`]);
  });
});
