import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ShutdownError } from "../../../../src/base/errors.ts";
import { type Readiness, ReadinessWaiters } from "../../../../src/server/node/status/readiness.ts";

/** The test adds stages to `reached`. `outcomes` records how each wait ended. */
function createWaiters() {
  const reached = new Set<Readiness>();
  const waiters = new ReadinessWaiters((readiness) => reached.has(readiness));
  const outcomes: string[] = [];
  const wait = (readiness: Readiness) =>
    waiters.wait(readiness).then(
      () => void outcomes.push(readiness),
      (error) => void outcomes.push(`${readiness}: ${error.message}`),
    );
  return { reached, waiters, outcomes, wait };
}

describe("ReadinessWaiters", () => {
  it("resolve when the node reaches the stage, or at once if it already has", async () => {
    const { reached, waiters, outcomes, wait } = createWaiters();
    reached.add("listening");
    const waiting = [wait("leader"), wait("joined"), wait("listening")];
    await waiting[2];
    assert.deepEqual(outcomes, ["listening"]);
    reached.add("joined");
    waiters.check();
    await waiting[1];
    assert.deepEqual(outcomes, ["listening", "joined"]);
    reached.add("leader");
    waiters.check();
    await waiting[0];
    assert.deepEqual(outcomes, ["listening", "joined", "leader"]);
  });

  it("reject pending and later waits after the node stops", async () => {
    const { reached, waiters, outcomes, wait } = createWaiters();
    const waiting = wait("leader");
    waiters.fail(new ShutdownError("The node was stopped"));
    await waiting;
    reached.add("leader");
    await wait("leader");
    assert.deepEqual(outcomes, Array(2).fill("leader: The node was stopped"));
  });

  it("evaluate the readiness condition once per added waiter, not again for all waiters each time one is added or removed", async () => {
    let looks = 0;
    const waiters = new ReadinessWaiters(() => {
      looks += 1;
      return false;
    });
    const owners = Array.from({ length: 1000 }, () => ({}));
    for (const owner of owners) void waiters.wait("leader", owner);
    for (const owner of owners) waiters.forget(owner);
    waiters.check();
    assert.equal(looks, owners.length);
  });
});
