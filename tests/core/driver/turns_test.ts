import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { BatchDelay, TurnSchedule } from "../../../src/core/driver/turns.ts";
import type { Clock, TimerHandle } from "../../../src/base/runtime/runtime.ts";
import { DriverClock } from "./driver_world.ts";

/** Simulates clients that send their next commands in groups after each batch completes. */
class GatheringWorld {
  readonly batches: number[] = [];
  timersFired = 0;
  #timer: (() => void) | null = null;
  #waitingCount = 0;
  #inLogCount = 0;
  readonly #gathering: BatchDelay;

  constructor() {
    const clock: Clock = {
      nowMs: () => 0,
      wallMs: () => 0,
      defer: () => assert.fail("nothing is deferred"),
      setTimer: (callback, delayMs) => {
        assert.equal(delayMs, 1);
        assert.equal(this.#timer, null, "one timer at a time");
        this.#timer = callback;
        return {} as TimerHandle;
      },
      clearTimer: () => this.#timer = null,
    };
    this.#gathering = new BatchDelay(clock, { wake: () => this.#consider() });
  }

  arrive(count: number): void {
    this.#waitingCount += count;
    this.#consider();
  }

  /** Completes all commands that are in the log. */
  complete(): void {
    this.#inLogCount = 0;
  }

  /** Fires the pending timer, if there is one. */
  pass(): void {
    const timer = this.#timer;
    this.#timer = null;
    if (timer === null) return;
    this.timersFired += 1;
    timer();
  }

  #consider(): void {
    const [waitingCount, inLogCount] = [this.#waitingCount, this.#inLogCount];
    if (
      this.#gathering.shouldWaitForMore({ waitingCount, pendingCount: waitingCount + inLogCount })
    ) return;
    this.batches.push(waitingCount);
    this.#inLogCount += waitingCount;
    this.#waitingCount = 0;
  }
}

describe("BatchDelay", () => {
  it("puts the next commands of several clients into one batch if their previous commands completed together", () => {
    const world = new GatheringWorld();
    world.arrive(8);
    world.arrive(56);
    world.complete();
    world.arrive(8);
    world.complete();
    for (let round = 0; round < 3; round += 1) {
      for (let group = 0; group < 8; group += 1) world.arrive(8);
      world.complete();
    }
    assert.deepEqual(world.batches, [8, 64, 64, 64, 64]);
    assert.equal(world.timersFired, 0);
  });

  it("delays a batch by at most 1 ms to gather more proposals, and delays less often if waiting did not make the batch larger", () => {
    const world = new GatheringWorld();
    const seen: number[] = [];
    for (let round = 0; round < 20; round += 1) {
      world.arrive(10);
      world.complete();
      // Only half of the clients return in time, so waiting for the rest is useless.
      world.arrive(5);
      const before = world.timersFired;
      world.pass();
      if (world.timersFired > before) seen.push(round);
      world.complete();
    }
    assert.equal(world.batches.reduce((sum, size) => sum + size), 20 * 15);
    assert.ok(seen.length >= 2 && seen.length <= 5, `it timed out in rounds ${seen}`);
  });

  it("does not delay a batch that is very small or already large", () => {
    const world = new GatheringWorld();
    for (const count of [1, 2, 1, 1]) {
      world.arrive(count);
      world.complete();
    }
    world.arrive(2_000);
    world.complete();
    world.arrive(300);
    assert.deepEqual(world.batches, [1, 2, 1, 1, 2_000, 300]);
  });
});

/** Returns a schedule, and records for each turn whether requests were still being batched. */
function createSchedule() {
  const clock = new DriverClock();
  const turns: boolean[] = [];
  const schedule = new TurnSchedule(clock, () => void turns.push(schedule.isBatching));
  return { clock, turns, schedule };
}

describe("the driver's turn schedule", () => {
  it("runs one iteration of the driver loop for several wake-ups, and only after the current event loop task has finished", async () => {
    const { clock, turns, schedule } = createSchedule();
    schedule.wake();
    schedule.wake();
    await Promise.resolve();
    assert.deepEqual(turns, [], "no turn during the current task");
    await clock.runUntilIdle();
    assert.deepEqual(turns, [false]);
  });

  it("merges repeated wakeNow() calls into one turn in a microtask, and still runs the turn scheduled by wake() afterwards", async () => {
    const { clock, turns, schedule } = createSchedule();
    schedule.wake();
    schedule.wakeNow();
    schedule.wakeNow();
    assert.deepEqual(turns, []);
    await Promise.resolve();
    assert.deepEqual(turns, [true]);
    await clock.runUntilIdle();
    assert.deepEqual(turns, [true, false]);
  });

  it("runs one driver turn for each wake() or wakeNow() call made after the previous turn has finished", async () => {
    const { clock, turns, schedule } = createSchedule();
    for (const turnsSoFar of [1, 2]) {
      schedule.wakeNow();
      await Promise.resolve();
      assert.equal(turns.length, turnsSoFar);
    }
    for (const turnsSoFar of [3, 4]) {
      schedule.wake();
      await clock.runUntilIdle();
      assert.equal(turns.length, turnsSoFar);
    }
  });
});
