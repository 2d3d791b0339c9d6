import assert from "node:assert/strict";
import { test } from "node:test";
import { Prng } from "../../../../src/tools/simulator/prng.ts";
import {
  ClockSettings,
  SimulatedClock,
} from "../../../../src/tools/simulator/world/simulated_clock.ts";
import { SimulatedScheduler } from "../../../../src/tools/simulator/world/simulated_scheduler.ts";

test("scheduler runs events by time, and simultaneous ones in insertion order", async () => {
  const scheduler = new SimulatedScheduler();
  const prng = new Prng(1);
  const ran: { timeMs: number; number: number }[] = [];
  for (let number = 0; number < 2_000; number++) {
    const timeMs = prng.range(0, 100);
    scheduler.schedule(() => ran.push({ timeMs, number }), timeMs);
  }
  assert.equal(await scheduler.run(), "idle");
  const sorted = ran.toSorted((one, other) =>
    one.timeMs - other.timeMs || one.number - other.number
  );
  assert.equal(ran.length, 2_000);
  assert.deepEqual(ran, sorted);
});

test("scheduler runs microtasks before the next event", async () => {
  const scheduler = new SimulatedScheduler();
  const order: string[] = [];
  const nested = async (depth: number): Promise<number> =>
    depth === 0 ? 0 : await nested(depth - 1) + 1;
  scheduler.schedule(async () => {
    order.push("event 1");
    order.push(`depth ${await nested(20)}`);
  }, 1);
  scheduler.schedule(() => order.push("event 2"), 1);
  await scheduler.run();
  assert.deepEqual(order, ["event 1", "depth 20", "event 2"]);
});

test("scheduler stops at a time, an event count or a condition", async () => {
  const scheduler = new SimulatedScheduler();
  let count = 0;
  const again = () => {
    count++;
    scheduler.schedule(again, 1);
  };
  again();
  assert.equal(await scheduler.run({ untilMs: 10.5 }), "time");
  assert.deepEqual([count, scheduler.nowMs], [11, 10.5]);
  assert.equal(await scheduler.run({ eventsMax: 5 }), "events");
  assert.equal(count, 16);
  assert.equal(await scheduler.run({ until: () => count === 20 }), "until");
  assert.equal(count, 20);
});

test("scheduler fails if events run forever without time advancing", async () => {
  const scheduler = new SimulatedScheduler({ quietHops: 0 });
  const again = () => void scheduler.schedule(again, 0);
  again();
  await assert.rejects(scheduler.run(), /time does not advance/);
});

test("scheduler passes errors to onError and continues", async () => {
  const errors: unknown[] = [];
  const scheduler = new SimulatedScheduler({
    onError: (error, process) => errors.push([String(error), process?.name]),
  });
  const process = scheduler.createProcess("node 1");
  process.schedule(() => {
    throw new Error("Broken");
  }, 1);
  let later = false;
  process.schedule(() => later = true, 2);
  await scheduler.run();
  assert.deepEqual(errors, [["Error: Broken", "node 1"]]);
  assert.equal(later, true);
});

test("a crashed process runs no further events", async () => {
  const scheduler = new SimulatedScheduler();
  const process = scheduler.createProcess("node 1");
  const ran: string[] = [];
  const kinds: string[] = [];
  process.onCrash((kind) => kinds.push(kind));
  process.schedule(() => ran.push("before"), 1);
  process.schedule(() => ran.push("after"), 3);
  scheduler.schedule(() => process.crash("power_loss"), 2);
  scheduler.schedule(() => process.deliver(() => ran.push("delivered")), 4);
  await scheduler.run();
  process.crash("kill");
  assert.deepEqual(ran, ["before"]);
  assert.deepEqual(kinds, ["power_loss"]);
});

test("a resumed process first runs its overdue timers in order, then the completions that arrived during or after the pause", async () => {
  const scheduler = new SimulatedScheduler();
  const process = scheduler.createProcess("node 1");
  const ran: string[] = [];
  const note = (name: string) => () => ran.push(`${name} at ${scheduler.nowMs}`);
  process.schedule(note("one"), 2);
  process.schedule(note("two"), 3);
  scheduler.schedule(() => process.pause(), 1);
  scheduler.schedule(() => process.deliver(note("completion in the pause")), 4);
  scheduler.schedule(() => {
    process.resume();
    process.deliver(note("completion behind the pause"));
  }, 5);
  await scheduler.run();
  assert.deepEqual(ran, [
    "one at 5",
    "two at 5",
    "completion in the pause at 5",
    "completion behind the pause at 5",
  ]);
});

function createClock(scheduler: SimulatedScheduler) {
  const process = scheduler.createProcess("node 1");
  const settings = new ClockSettings(scheduler, 5_000);
  const clock = new SimulatedClock({ process, settings, prng: new Prng(1) });
  return { process, settings, clock };
}

test("a fast clock fires timers early in virtual time, but not in its own time", async () => {
  const scheduler = new SimulatedScheduler();
  const { settings, clock } = createClock(scheduler);
  settings.setRate(1.25);
  let firedMs = 0;
  const startMs = clock.nowMs();
  clock.setTimer(() => firedMs = clock.nowMs(), 100);
  await scheduler.run();
  assert.equal(scheduler.nowMs, 80);
  assert.ok(firedMs - startMs >= 100);
});

test("a clock that slows down does not fire its pending timers early", async () => {
  const scheduler = new SimulatedScheduler();
  const { settings, clock } = createClock(scheduler);
  let firedMs = 0;
  const startMs = clock.nowMs();
  clock.setTimer(() => firedMs = clock.nowMs(), 100);
  scheduler.schedule(() => settings.setRate(0.5), 50);
  await scheduler.run();
  assert.ok(firedMs - startMs >= 100, `fired after ${firedMs - startMs} ms`);
  assert.ok(scheduler.nowMs >= 150 && scheduler.nowMs < 151, `at ${scheduler.nowMs} ms`);
});

test("stepping the wall clock back does not affect the monotonic clock", async () => {
  const scheduler = new SimulatedScheduler();
  const { settings, clock } = createClock(scheduler);
  const wallMs = clock.wallMs();
  const nowMs = clock.nowMs();
  settings.stepWall(-60_000);
  await scheduler.run({ untilMs: 1_000 });
  assert.equal(clock.wallMs(), wallMs - 59_000);
  assert.equal(clock.nowMs(), nowMs + 1_000);
});
