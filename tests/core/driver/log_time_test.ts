import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AssertionError } from "../../../src/base/assert.ts";
import { LogTime, TickTimer } from "../../../src/core/driver/log_time.ts";
import { TICK_INTERVAL_MS_MIN, TIME_LOSS_MS_MAX } from "../../../src/base/limits.ts";
import type { Clock } from "../../../src/base/runtime/runtime.ts";
import { DriverClock, FakeDriver } from "./driver_world.ts";

class ManualClock implements Clock {
  atMs = 500_000;
  nowMs = () => this.atMs;
  wallMs = () => assert.fail("log time never looks at the time of the day");
  setTimer = () => null;
  clearTimer = () => {};
  defer = () => {};
}

describe("LogTime", () => {
  it("starts at 1 for an empty log, regardless of the system clocks", () => {
    const logTime = new LogTime(new ManualClock(), 0);
    assert.equal(logTime.now(), 1);
  });

  it("advances on a follower only with entries from the leader", () => {
    const clock = new ManualClock();
    const logTime = new LogTime(clock, 1_000);
    clock.atMs += 60_000;
    assert.equal(logTime.now(), 1_000);
    logTime.onAppended(1_200);
    assert.equal(logTime.now(), 1_200);
  });

  it("on a new leader, starts at the last entry's timestamp and advances with the clock in whole milliseconds", () => {
    const clock = new ManualClock();
    const logTime = new LogTime(clock, 1_000);
    clock.atMs += 60_000;
    logTime.onElected();
    assert.equal(logTime.now(), 1_000);
    clock.atMs += 1.75;
    assert.equal(logTime.now(), 1_001);
    clock.atMs += 250;
    assert.equal(logTime.now(), 1_251);
  });

  it("never decreases across a step-down and a new election", () => {
    const clock = new ManualClock();
    const logTime = new LogTime(clock, 1_000);
    logTime.onElected();
    clock.atMs += 500;
    logTime.onAppended(logTime.now());
    logTime.onSteppedDown();
    assert.equal(logTime.now(), 1_500);
    clock.atMs += 10_000;
    logTime.onElected();
    assert.equal(logTime.now(), 1_500, "time without a leader does not count");
    clock.atMs += 3;
    assert.equal(logTime.now(), 1_503);
  });

  it("falls back from the leader's running clock to the timestamp of the last log entry when the leader steps down", () => {
    const clock = new ManualClock();
    const logTime = new LogTime(clock, 1_000);
    logTime.onElected();
    clock.atMs += 700;
    assert.equal(logTime.now(), 1_700);
    logTime.onSteppedDown();
    assert.equal(logTime.now(), 1_000);
  });

  it("throws if elected twice without stepping down", () => {
    const logTime = new LogTime(new ManualClock(), 0);
    logTime.onElected();
    assert.throws(() => logTime.onElected(), AssertionError);
  });
});

class TickWorld {
  readonly clock = new DriverClock();
  readonly logTime = new LogTime(this.clock, 5_000);
  deadlineMs: number | null = null;
  readonly driver = new FakeDriver();
  /** The log times at which ticks were appended. */
  readonly ticks: number[] = [];
  readonly timer = new TickTimer(
    { clock: this.clock, gate: { nextDeadlineMs: () => this.deadlineMs } },
    this.driver,
    this.logTime,
  );

  constructor() {
    this.logTime.onElected();
    this.driver.push = () => {
      this.ticks.push(this.logTime.now());
      this.logTime.onAppended(this.logTime.now());
    };
  }

  watch(deadlineMs: number | null): void {
    this.deadlineMs = deadlineMs;
    this.timer.reschedule();
  }

  /** Simulates applying the last tick, after which the next deadline is `deadlineMs`. */
  applied(deadlineMs: number | null): void {
    this.deadlineMs = deadlineMs;
    this.timer.onTickApplied(this.ticks.at(-1)!);
    this.timer.reschedule();
  }
}

describe("TickTimer", () => {
  it("appends a tick only after the deadline has passed, and only on a leader", async () => {
    const world = new TickWorld();
    world.watch(6_000);
    await world.clock.pass(999);
    assert.deepEqual(world.ticks, []);
    await world.clock.pass(2);
    assert.deepEqual(world.ticks, [6_000]);
    world.applied(null);
    await world.clock.pass(10_000);
    assert.equal(world.ticks.length, 1);
    world.watch(world.logTime.now() + 100);
    world.driver.isLeader = false;
    await world.clock.pass(10_000);
    assert.equal(world.ticks.length, 1);
  });

  it("reschedules the tick if the deadline moves later or earlier", async () => {
    const world = new TickWorld();
    world.watch(5_500);
    world.watch(5_900);
    await world.clock.pass(700);
    assert.deepEqual(world.ticks, []);
    world.watch(5_800);
    await world.clock.pass(101);
    assert.deepEqual(world.ticks, [5_800]);
  });

  it("rate-limits tick entries, unless expired items are still waiting after the previous tick was applied", async () => {
    const world = new TickWorld();
    world.watch(5_001);
    await world.clock.pass(1);
    for (let i = 0; i < 5; i += 1) world.applied(5_001), await world.clock.pass(1);
    assert.equal(world.ticks.length, 6, "each tick left overdue items");
    world.applied(world.logTime.now() + 1);
    await world.clock.pass(TICK_INTERVAL_MS_MIN - 10);
    assert.equal(world.ticks.length, 6);
    await world.clock.pass(10);
    assert.equal(world.ticks.length, 7);
    // Ticks stay rate-limited while an earlier tick is neither committed nor rejected.
    await world.clock.pass(2_000);
    assert.ok(world.ticks.length <= 7 + 2_000 / TICK_INTERVAL_MS_MIN, `${world.ticks.length}`);
  });

  it("appends tick entries to record the log time, at intervals that grow from one second to one minute", async () => {
    const world = new TickWorld();
    const apartMs = () => world.ticks.map((atMs, i) => atMs - (world.ticks[i - 1] ?? 5_000));
    world.watch(25_000);
    await world.clock.pass(20_000);
    // In the second half, the interval depends on the remaining time, not on the time as leader.
    assert.deepEqual(apartMs().slice(0, 11), Array(11).fill(1_000));
    assert.ok(apartMs().every((ms) => ms <= 1_000), `${apartMs()}`);
    assert.equal(world.ticks.at(-1), 25_000);

    world.watch(5_000 + 24 * 60 * 60 * 1000);
    await world.clock.pass(60_000);
    const sinceMs = world.ticks.at(-1)! - 5_000;
    assert.ok(sinceMs > 72_000, `at most a tenth of 80 s as leader is unlogged: ${sinceMs}`);
    await world.clock.pass(60 * 60 * 1000);
    assert.equal(apartMs().at(-1), TIME_LOSS_MS_MAX);
  });

  it("appends no tick entry while other entries already record the log time, or while no expiry deadline is pending", async () => {
    const world = new TickWorld();
    world.watch(60_000);
    for (let i = 0; i < 20; i += 1) {
      await world.clock.pass(900);
      world.logTime.onAppended(world.logTime.now());
    }
    assert.deepEqual(world.ticks, []);
    world.watch(null);
    await world.clock.pass(60_000);
    assert.deepEqual(world.ticks, []);
    world.timer.close();
    assert.equal(world.clock.waiting, 0);
  });
});
