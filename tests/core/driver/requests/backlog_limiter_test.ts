import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PROPOSALS_BATCH_MAX } from "../../../../src/base/limits.ts";
import type { Clock } from "../../../../src/base/runtime/runtime.ts";
import { BacklogLimiter } from "../../../../src/core/driver/requests/backlog_limiter.ts";

function setUp() {
  const state = { nowMs: 0, inLogCount: 0, index: 0, applyMs: 0 };
  const limiter = new BacklogLimiter({ nowMs: () => state.nowMs } as Clock, state);
  /** Reports each command as a batch of its own. */
  const apply = (count: number, eachMs: number): void => {
    for (let at = 0; at < count; at += 1) {
      state.index += 1;
      state.applyMs += eachMs;
      limiter.applied(state);
    }
  };
  return { state, limiter, apply };
}

describe("BacklogLimiter", () => {
  it("admits costly commands for 100 ms of apply time, and holds the others", () => {
    const { state, limiter, apply } = setUp();
    apply(40, 5);
    assert.equal(limiter.batchCountMax, 20);
    state.inLogCount = 19;
    assert.deepEqual([limiter.shouldHoldProposals(true), limiter.batchCountMax], [false, 1]);
    state.inLogCount = 20;
    assert.equal(limiter.shouldHoldProposals(true), true);
  });

  it("adds the commands that the state machine applies during a commit", () => {
    const { state, limiter, apply } = setUp();
    const limits = [0, 3_000, 0, 200, 200, 0].map((latencyMs) => {
      limiter.onAppended(state.index + 40);
      state.nowMs += latencyMs;
      limiter.onCommitted(state.index + 40);
      // The wait behind the backlog is no latency, or the backlog would sustain itself.
      state.nowMs += 1_000;
      apply(40, 5);
      return limiter.batchCountMax;
    });
    // A single long commit may be a pause of the process.
    assert.deepEqual(limits, [20, 20, 20, 20, 60, 20]);
  });

  it("admits a command whatever it costs", () => {
    const { limiter, apply } = setUp();
    apply(20, 10_000);
    assert.equal(limiter.shouldHoldProposals(true), false);
    assert.ok(limiter.batchCountMax >= 1);
  });

  it("does not take a pause of the process for a costly command", () => {
    const { limiter, apply } = setUp();
    apply(1, 5_000);
    assert.equal(limiter.batchCountMax, PROPOSALS_BATCH_MAX);
  });

  it("raises the limit again while commands are cheap", () => {
    const { limiter, apply } = setUp();
    apply(40, 5);
    apply(PROPOSALS_BATCH_MAX, 0.001);
    assert.equal(limiter.batchCountMax, PROPOSALS_BATCH_MAX);
  });
});
