import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Worker } from "../../../../src/stores/sql/leader/service_parts.ts";
import { newStream } from "../../../../src/stores/sql/leader/streams.ts";
import { WriteLock } from "../../../../src/stores/sql/leader/write_lock.ts";

const [ONE, OTHER] = [{}, {}] as [Worker, Worker];
const STREAM = newStream({ name: "", may: "write" });
const FAILS = { code: "assertion_failed" };

describe("WriteLock", () => {
  it("lets tasks queue in one process, unless one of them can keep a transaction open", () => {
    const lock = new WriteLock();
    lock.grant(ONE, null);
    lock.taskSent(ONE);
    assert.throws(() => lock.grant(OTHER, null), FAILS);
    assert.throws(() => lock.taskSent(OTHER), FAILS);
    assert.throws(() => lock.release(STREAM), FAILS);
    lock.grant(ONE, STREAM);
    lock.taskSent(ONE);
    lock.taskReported(ONE);
    lock.taskReported(ONE);
    assert.throws(() => lock.taskReported(ONE), FAILS);
    assert.throws(() => lock.grant(ONE, null), FAILS);
    lock.release(STREAM);
    assert.equal(lock.canGrant(OTHER), true);
  });

  it("pauses only after the last task of the open transaction", () => {
    const lock = new WriteLock();
    let pauses = 0;
    lock.grant(ONE, STREAM);
    lock.pause(() => pauses += 1);
    lock.taskSent(ONE);
    lock.release(STREAM);
    assert.deepEqual([pauses, lock.canGrant(ONE)], [0, false]);
    lock.taskReported(ONE);
    assert.deepEqual([pauses, lock.canGrant(ONE)], [1, false]);
    lock.resume();
    assert.equal(lock.canGrant(ONE), true);
  });
});
