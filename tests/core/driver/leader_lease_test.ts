import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LeaderLease, leaseDurationMs } from "../../../src/core/driver/leader_lease.ts";
import { LEASE_DRIFT_MS, LEASE_DRIFT_SHARE, LEASE_ROUNDS_MAX } from "../../../src/base/limits.ts";
import type { Clock } from "../../../src/base/runtime/runtime.ts";

const PROMISE_MS = 1_000;

/** A clock with its own rate. Its methods use `this`, as those of a real runtime may. */
class TestClock implements Clock {
  trueMs = 0;
  wallOffsetMs = 0;
  readonly #rate: number;

  constructor(rate = 1) {
    this.#rate = rate;
  }

  nowMs(): number {
    return 5_000 + this.trueMs * this.#rate;
  }

  wallMs(): number {
    return this.trueMs + this.wallOffsetMs;
  }

  setTimer = () => null;
  clearTimer = () => {};
  defer = () => {};
}

/** Returns a lease for term 3 whose first round was sent at time 0 and acknowledged. */
function heldLease(clock: TestClock, promiseMs = PROMISE_MS): LeaderLease {
  const lease = new LeaderLease(clock);
  lease.roundStarted({ term: 3, readSequence: 1 });
  lease.onQuorumAck({ term: 3, readSequence: 1, promiseMs });
  return lease;
}

describe("LeaderLease", () => {
  it("becomes valid when a quorum acknowledges a heartbeat round, but its duration counts from when the round was sent", () => {
    const clock = new TestClock();
    const lease = new LeaderLease(clock);
    lease.roundStarted({ term: 3, readSequence: 1 });
    clock.trueMs = 300;
    assert.equal(lease.isHeldIn(3), false);
    lease.onQuorumAck({ term: 3, readSequence: 1, promiseMs: PROMISE_MS });
    assert.equal(lease.isHeldIn(3), true);
    assert.equal(lease.isHeldIn(4), false);
    clock.trueMs = leaseDurationMs(PROMISE_MS) - 1;
    assert.equal(lease.isHeldIn(3), true);
    clock.trueMs += 1;
    assert.equal(lease.isHeldIn(3), false, "it counts from the send, not the response");
  });

  it("is renewed when a later heartbeat round is acknowledged, not when that round starts", () => {
    const clock = new TestClock();
    const lease = heldLease(clock);
    clock.trueMs = 500;
    lease.roundStarted({ term: 3, readSequence: 2 });
    clock.trueMs = 900;
    assert.equal(lease.isHeldIn(3), false);
    lease.onQuorumAck({ term: 3, readSequence: 2, promiseMs: PROMISE_MS });
    assert.equal(lease.isHeldIn(3), true);
  });

  it("ignores rounds and promises from another term", () => {
    const clock = new TestClock();
    const lease = heldLease(clock);
    lease.roundStarted({ term: 4, readSequence: 1 });
    assert.equal(lease.isHeldIn(4), false);
    lease.onQuorumAck({ term: 3, readSequence: 1, promiseMs: PROMISE_MS });
    assert.deepEqual([lease.isHeldIn(3), lease.isHeldIn(4)], [false, false]);
  });

  it("expires before the promise if clock drift is within the margin (bug: stale lease read)", () => {
    for (const [leaderRate, followerRate] of [[1, 1], [0.95, 1.05], [1, 1.11], [0.9, 1]] as const) {
      assert.ok(followerRate / leaderRate <= 1 / (1 - LEASE_DRIFT_SHARE));
      const clock = new TestClock(leaderRate);
      // Set the wall clock back, so that only the monotonic clock can end the lease.
      clock.wallOffsetMs = -10 * PROMISE_MS;
      const lease = heldLease(clock);
      clock.wallOffsetMs = -20 * PROMISE_MS;
      // Worst case: the follower receives the round at once and its timer fires slightly early.
      for (let trueMs = 0; trueMs < 2 * PROMISE_MS; trueMs += 1) {
        clock.trueMs = trueMs;
        const isPromised = trueMs * followerRate < PROMISE_MS - 1;
        const rates = `${leaderRate} and ${followerRate}`;
        assert.ok(isPromised || !lease.isHeldIn(3), `held after ${trueMs} ms with ${rates}`);
      }
    }
  });

  it("the leader still holds its lease after the followers' promises expire if its clock drifts more than assumed (bug: stale lease read)", () => {
    const clock = new TestClock(0.5);
    clock.wallOffsetMs = -10 * PROMISE_MS;
    const lease = heldLease(clock);
    clock.wallOffsetMs = -20 * PROMISE_MS;
    clock.trueMs = PROMISE_MS + 1;
    assert.equal(lease.isHeldIn(3), true);
  });

  it("expires during a pause, even if only the wall clock advances (bug: stale lease read)", () => {
    const stopped = new TestClock();
    const paused = heldLease(stopped);
    stopped.trueMs = 60_000;
    assert.equal(paused.isHeldIn(3), false);
    const suspended = new TestClock();
    const lease = heldLease(suspended);
    suspended.wallOffsetMs = 60_000;
    assert.equal(lease.isHeldIn(3), false);
  });

  it("is not granted if the followers' promise is not longer than the clock drift margin", () => {
    assert.equal(leaseDurationMs(LEASE_DRIFT_MS), 0);
    assert.equal(heldLease(new TestClock(), LEASE_DRIFT_MS).isHeldIn(3), false);
  });

  it("remembers the send times of a limited number of heartbeat rounds, and ignores acknowledgements of rounds that it has forgotten", () => {
    const clock = new TestClock();
    const lease = new LeaderLease(clock);
    for (let readSequence = 1; readSequence <= LEASE_ROUNDS_MAX + 1; readSequence += 1) {
      clock.trueMs = readSequence;
      lease.roundStarted({ term: 3, readSequence });
    }
    lease.onQuorumAck({ term: 3, readSequence: 1, promiseMs: PROMISE_MS });
    assert.equal(lease.isHeldIn(3), false, "the time of round 1 was forgotten");
    lease.onQuorumAck({ term: 3, readSequence: 2, promiseMs: 9 * PROMISE_MS });
    assert.equal(lease.isHeldIn(3), true);
  });
});
