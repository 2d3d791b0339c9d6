import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  ChangeInProgressError,
  LeadershipLostError,
  NotFoundError,
  NotLeaderError,
  type RaftError,
  RefusedError,
  SessionExpiredError,
} from "../../../../src/base/errors.ts";
import { CLIENT_REQUESTS_MAX } from "../../../../src/base/limits.ts";
import type { ClientMessage } from "../../../../src/wire/messages/client_messages.ts";
import { ServiceWorld } from "./client_service_world.ts";

const change = { action: "add", id: 4, address: "n4:7238", instanceId: "" } as const;
const requests: readonly ClientMessage[] = [
  { type: "changeMembership", correlationId: 1, changes: [change], force: true },
  { type: "transferLeadership", correlationId: 2, target: 3 },
  { type: "transferLeadership", correlationId: 3, target: 0 },
  { type: "triggerSnapshot", correlationId: 4 },
];

describe("ClientService: admin requests", () => {
  it("are passed to the backend, and its results are returned", async () => {
    const { world, client } = await ServiceWorld.withClient();
    client.send(...requests);
    await world.run(10);
    assert.deepEqual(world.backend.administered, [
      ["change", [change], true],
      ["transfer", 3],
      ["transfer", null],
      ["snapshot"],
    ]);
    assert.deepEqual(client.received.slice(1), [
      { type: "membershipAnswer", correlationId: 1, configurationIndex: 51 },
      { type: "transferAnswer", correlationId: 2, leaderId: 3, term: 8 },
      { type: "transferAnswer", correlationId: 3, leaderId: 3, term: 8 },
      { type: "snapshotAnswer", correlationId: 4, index: 50 },
    ]);
  });

  it("report backend errors with protocol error codes", async () => {
    const cases: readonly (readonly [RaftError, string, string])[] = [
      [new RefusedError("x", ["1 of 2 up"]), "refused", "no"],
      [new ChangeInProgressError("x"), "changeInProgress", "no"],
      [new NotFoundError("x"), "notFound", "no"],
      [new LeadershipLostError("x"), "leadershipLost", "unknown"],
      [new SessionExpiredError("x", "unknown"), "sessionExpired", "unknown"],
      [new NotLeaderError(2, "n2:7238"), "notLeader", "no"],
    ];
    for (const [error, code, applied] of cases) {
      const { world, client } = await ServiceWorld.withClient();
      world.backend.adminError = error;
      client.send(...requests);
      await world.run(10);
      assert.equal(client.received.length, 5, error.name);
      const [, answer] = client.received;
      assert.ok(answer?.type === "errorAnswer");
      assert.deepEqual([answer.code, answer.applied], [code, applied]);
      assert.deepEqual(answer.why, error instanceof RefusedError ? ["1 of 2 up"] : []);
    }
  });

  it("count toward the request limit, and may complete after a disconnect", async () => {
    const { world, client } = await ServiceWorld.withClient();
    let open: () => void = () => {};
    world.backend.adminGate = new Promise((resolve) => open = resolve);
    for (let correlationId = 1; correlationId <= CLIENT_REQUESTS_MAX + 1; correlationId += 1) {
      client.send({ type: "triggerSnapshot", correlationId });
    }
    await world.run(50);
    assert.deepEqual(client.responses, [`errorAnswer ${CLIENT_REQUESTS_MAX + 1}`]);
    const gone = await world.connect();
    gone.send({ type: "triggerSnapshot", correlationId: 1 });
    await world.run(10);
    gone.stream.destroy();
    await world.run(10);
    assert.equal(world.service.connectionCount, 1);
    open();
    await world.run(50);
    assert.equal(client.responses.length, CLIENT_REQUESTS_MAX + 1);
    client.send({ type: "triggerSnapshot", correlationId: 1 });
    await world.run(10);
    assert.equal(client.responses.at(-1), "snapshotAnswer 1");
  });
});
