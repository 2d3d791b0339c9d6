import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ConnectionRequest } from "../../../src/client/connections/client_connection.ts";
import { RequestWindow } from "../../../src/base/collections/request_window.ts";

function request(): ConnectionRequest {
  return {
    message: { type: "status", correlationId: 0 },
    deadlineMs: 0,
    responded: () => {},
    failed: () => {},
  };
}

describe("RequestWindow", () => {
  it("assigns correlation ids starting at 1, and take returns each request only once", () => {
    const window = new RequestWindow<ConnectionRequest>();
    const [first, second] = [request(), request()];
    assert.equal(window.nextId, 1);
    window.add(first);
    window.add(second);
    assert.equal(window.nextId, 3);
    assert.equal(window.get(2), second);
    assert.equal(window.take(2), second);
    assert.equal(window.take(2), null);
    assert.equal(window.get(1), first);
    assert.equal(window.size, 1);
    assert.deepEqual(window.correlationIds(), [1]);
  });

  it("returns null for an id that has not been assigned", () => {
    const window = new RequestWindow<ConnectionRequest>();
    window.add(request());
    for (const correlationId of [0, 2, 65, 129]) assert.equal(window.take(correlationId), null);
    assert.equal(window.size, 1);
  });

  it("finds each of many requests if they are taken out of order", () => {
    const window = new RequestWindow<ConnectionRequest>();
    const requests = Array.from({ length: 1_000 }, request);
    for (const each of requests) window.add(each);
    assert.deepEqual(window.correlationIds(), requests.map((_, i) => i + 1));
    for (const step of [7, 3, 2, 1]) {
      for (let i = 0; i < requests.length; i += step) {
        const taken = window.take(i + 1);
        assert.ok(taken === null || taken === requests[i], `request ${i + 1}`);
      }
    }
    assert.equal(window.size, 0);
    assert.deepEqual(window.correlationIds(), []);
  });

  it("still finds old pending requests by id after thousands of later requests have been added and taken", () => {
    const window = new RequestWindow<ConnectionRequest>();
    const slow = [request(), request()];
    window.add(slow[0]!);
    for (let i = 0; i < 10_000; i += 1) {
      if (i === 5_000) window.add(slow[1]!);
      const quick = request();
      window.add(quick);
      assert.equal(window.take(window.nextId - 1), quick);
    }
    const slowIds = [1, 5_002];
    assert.deepEqual(window.correlationIds(), slowIds);
    assert.equal(window.size, 2);
    assert.deepEqual(slowIds.map((correlationId) => window.get(correlationId)), slow);
    assert.deepEqual(slowIds.map((correlationId) => window.take(correlationId)), slow);
    assert.deepEqual(slowIds.map((correlationId) => window.take(correlationId)), [null, null]);
    assert.equal(window.size, 0);
  });

  it("matches a Map under random additions and removals", () => {
    const window = new RequestWindow<ConnectionRequest>();
    const model = new Map<number, ConnectionRequest>();
    let state = 1;
    const draw = (below: number): number => {
      state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
      return (state >>> 8) % below;
    };
    for (let step = 0; step < 20_000; step += 1) {
      if (draw(100) < (step % 2_000 < 1_000 ? 60 : 45)) {
        const added = request();
        if (draw(50) === 0) window.skipTo(window.nextId + draw(1_000_000));
        model.set(window.nextId, added);
        window.add(added);
      } else {
        // Usually take one of the oldest requests, and sometimes a random one.
        const [oldest = 1] = model.keys();
        const correlationId = draw(10) < 7 ? oldest + draw(3) : 1 + draw(window.nextId);
        assert.equal(window.take(correlationId), model.get(correlationId) ?? null);
        model.delete(correlationId);
      }
      assert.equal(window.size, model.size);
    }
    assert.deepEqual(window.correlationIds(), [...model.keys()]);
  });
});
