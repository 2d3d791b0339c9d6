import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HEALTH_CALLS } from "../../../../../src/server/gateways/etcd/services/health_service.ts";
import { StoreClient, TestResponses } from "../store_client.ts";

describe("Health/Watch", () => {
  it("sends the current status and later changes, ignoring brief elections", async () => {
    const client = new StoreClient();
    const responses = new TestResponses<{ status: number }>();
    const stream = HEALTH_CALLS.streams!["grpc.health.v1.Health/Watch"]!.open(client, responses);
    stream.message({ service: "" });
    stream.ended();
    const after = async (ms: number, leader: object | null): Promise<unknown[]> => {
      Object.assign(client.node, { leader });
      await client.clock.pass(ms);
      return responses.sent.splice(0).map(({ status }) => status);
    };
    assert.deepEqual(await after(0, null), [2]);
    assert.deepEqual(await after(5_000, { id: 1 }), [1]);
    assert.deepEqual(await after(2_000, null), []);
    assert.deepEqual(await after(1_000, { id: 2 }), []);
    assert.deepEqual(await after(5_000, null), [2]);
    stream.cancelled();
    assert.equal(client.clock.waiting, 0);
  });
});
