/** Interleaves the cluster calls of several attempts that share one queue entry. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBytes } from "../../../../../src/base/checks.ts";
import { FORMAT_MAX } from "../../../../../src/base/types.ts";
import { isInRange } from "../../../../../src/client/key_value/key_range.ts";
import { KeyValueClient } from "../../../../../src/client/key_value/key_value_client.ts";
import { lockPlaces, queueKey } from "../../../../../src/client/recipes/lock.ts";
import { KeyValueStore } from "../../../../../src/stores/key_value/key_value_store.ts";
import { LockAttempt } from "../../../../../src/server/gateways/api/routes/lock_attempt.ts";
import { Problem } from "../../../../../src/server/gateways/api/problems.ts";
import type { RouteCall } from "../../../../../src/server/gateways/api/route.ts";
import { decodeKvWatch } from "../../../../../src/wire/key_value/kv_codec.ts";
import type { KvKeys } from "../../../../../src/wire/key_value/kv_messages.ts";
import { fc } from "../../../../kit/fast_check.ts";
import { ManualClock } from "../../../../kit/manual_clock.ts";
import { valuesOf } from "../../../../kit/slice.ts";
import { drainMicrotasks } from "../../../../kit/microtask_drain.ts";

/** Returns a factory of clients for one store. Each call of a client first awaits `before`. */
function createStore(): (before?: () => Promise<unknown>) => KeyValueClient {
  const machine = new KeyValueStore();
  machine.useFormat(FORMAT_MAX);
  let index = 0;
  return (before) =>
    new KeyValueClient({
      async propose(command) {
        await before?.();
        index += 1;
        const result = machine.apply(command, { index, term: 1, logTimeMs: 1 }).slice();
        return { index, term: 1, duplicate: false, result, commandId: new Uint8Array(16) };
      },
      async query(query) {
        await before?.();
        return { result: machine.query(query).slice(), servedBy: 1, index, ageMs: 0 };
      },
    });
}

/** The watch fails at once, so that the attempt reads the queue again. */
function createCall(exchange: { state: string }): RouteCall {
  const watch = (_: unknown, listener: { failed(): void }) => {
    listener.failed();
    return { started: Promise.resolve(), cancel: () => {} };
  };
  const call = { clock: new ManualClock(), cluster: { watch } };
  return {
    ...call,
    exchange: Object.assign(exchange, { listen: () => {} }),
  } as unknown as RouteCall;
}

const value = new Uint8Array(0);

describe("LockAttempt", () => {
  it("lets at most two waiters watch each entry of a queue", async () => {
    const store = createStore()();
    const watched: KvKeys[] = [];
    const watch = (request: { watch: Uint8Array }) => {
      watched.push(decodeKvWatch(request.watch).keys);
      return { started: Promise.resolve(), cancel: () => {} };
    };
    for (let count = 0; count < 5; count += 1) {
      const { id: leaseId } = await store.grantLease(1000);
      const call = { ...createCall({ state: "pending" }), cluster: { watch } };
      const options = { store, name: "a", leaseId, value, waitMs: 1000 };
      void new LockAttempt(call as unknown as RouteCall, options).acquire();
      await drainMicrotasks();
    }
    const watchCounts = (await lockPlaces(store, "a"))
      .map(({ key }) => watched.filter((keys) => isInRange(toBytes(key), keys)).length);
    assert.deepEqual(watchCounts, [1, 2, 2, 2, 1]);
  });

  it("never deletes a queue entry after its fencing token was returned to a client", async () => {
    // The steps 0 to 2 run one call of that attempt. Step 3 ends the predecessor.
    const steps = fc.array(fc.tuple(fc.nat(3), fc.integer({ min: 1, max: 3 })), { size: "medium" });
    const property = fc.property(steps, fc.nat(6), async (schedule, connectedCalls) => {
      const clientOf = createStore();
      const store = clientOf();
      const { id: otherId } = await store.grantLease(1000);
      const { id: leaseId } = await store.grantLease(1000);
      await store.put(queueKey("a", otherId), "", {
        lifetime: { type: "lease", leaseId: otherId },
      });
      const tokens: number[] = [];
      const paused: (() => void)[][] = [[], [], []];
      // One attempt waits, one does not wait, and the client of the third disconnects.
      const attempts = [1000, 0, 1000].map(async (waitMs, at) => {
        const exchange = { state: "pending" };
        let calls = 0;
        const store = clientOf(() => {
          if (at === 2 && calls++ === connectedCalls) exchange.state = "finished";
          return new Promise<void>((resume) => paused[at]!.push(resume));
        });
        const options = { store, name: "a", leaseId, value, waitMs };
        await new LockAttempt(createCall(exchange), options).acquire().then(
          ({ token }) => tokens.push(token),
          (error) => assert.ok(error instanceof Problem, error),
        );
      });
      const step = async (at: number): Promise<void> => {
        if (at === 3) await store.delete(queueKey("a", otherId));
        else paused[at]!.pop()?.();
        await drainMicrotasks();
        const [holder] = await lockPlaces(store, "a");
        for (const token of tokens) assert.equal(holder?.token, token);
      };
      for (const [at, count] of schedule) for (let left = count; left > 0; left--) await step(at);
      await step(3);
      while (paused.flat().length > 0) for (const at of [0, 1, 2]) await step(at);
      await Promise.all(attempts);
    });
    await fc.assert(property, valuesOf({ whole: 500, slice: 40 }));
  });

  it("leaves the queue after an outage, if its client has disconnected", async () => {
    const clientOf = createStore();
    const { id: leaseId } = await clientOf().grantLease(1000);
    let calls = 0;
    const store = clientOf(() => {
      calls += 1;
      const isDown = calls > 1 && calls < 5;
      return isDown ? Promise.reject(new Problem("no_quorum", "")) : Promise.resolve();
    });
    const options = { store, name: "a", leaseId, value, waitMs: 1000 };
    await assert.rejects(new LockAttempt(createCall({ state: "finished" }), options).acquire());
    assert.deepEqual([calls, await lockPlaces(clientOf(), "a")], [5, []]);
  });
});
