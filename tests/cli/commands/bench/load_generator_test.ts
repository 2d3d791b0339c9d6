import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KeyPicker } from "../../../../src/cli/commands/bench/bench_keys.ts";
import {
  generateLoad,
  type LoadReport,
} from "../../../../src/cli/commands/bench/load_generator.ts";
import type { Clock } from "../../../../src/base/runtime/runtime.ts";
import { ManualClock } from "../../../kit/manual_clock.ts";

type Done = (error: Error | null) => void;

interface Load {
  readonly inFlight: number;
  readonly rate: number | null;
  readonly warmUpMs?: number;
  readonly operationsMax?: number;
  readonly onWarmedUp?: () => void;
  readonly respond: (clock: Clock, done: Done) => void;
}

/** Makes every operation succeed after `delayMs`. */
function after(delayMs: number): Load["respond"] {
  return (clock, done) => clock.setTimer(() => done(null), delayMs);
}

async function measure({ respond, ...load }: Load): Promise<LoadReport & { peak: number }> {
  const clock = new ManualClock();
  let pending = 0;
  let peak = 0;
  const report = generateLoad({
    clock,
    ...load,
    durationMs: 1000,
    startOperation: (slot) => {
      pending += 1;
      peak = Math.max(peak, pending);
      respond(clock, (error) => {
        pending -= 1;
        if (error === null) slot.succeeded();
        else slot.failed(error);
      });
    },
  });
  for (const callback of clock.dueUntil(Infinity)) {
    callback();
    await Promise.resolve();
  }
  return { ...await report, peak };
}

describe("generateLoad", () => {
  it("keeps exactly inFlight operations pending in a closed loop", async () => {
    const report = await measure({ inFlight: 5, rate: null, respond: after(10) });
    assert.equal(report.peak, 5);
    assert.equal(report.seconds, 1);
    // The last five finish exactly at the deadline, so they may or may not be counted.
    assert.ok(report.operations >= 495 && report.operations <= 500, `${report.operations}`);
    const median = report.histogram.percentile(50);
    assert.ok(median >= 10_000 && median <= 10_100, `${median}`);
  });

  it("starts operations at a fixed rate in an open loop", async () => {
    const report = await measure({ inFlight: 50, rate: 200, respond: after(1) });
    assert.ok(Math.abs(report.operations - 200) <= 2, `${report.operations}`);
  });

  it("counts latency from the intended start, so that a stall is not hidden", async () => {
    let count = 0;
    const report = await measure({
      inFlight: 1,
      rate: 100,
      // The tenth response takes 500 ms and delays the operations scheduled in that time.
      respond: (clock, done) => clock.setTimer(() => done(null), ++count === 10 ? 500 : 1),
    });
    assert.ok(report.histogram.percentile(75) > 200_000, "the waiting operations are counted");
    assert.ok(report.histogram.percentile(20) < 5_000);
  });

  it("counts errors separately, keeps the first, and backs off after each", async () => {
    let count = 0;
    const report = await measure({
      inFlight: 1,
      rate: null,
      respond: (clock, done) =>
        clock.setTimer(() => done(++count % 2 === 0 ? new Error(`E${count}`) : null), 10),
    });
    assert.equal(report.firstError?.message, "E2");
    // Each response takes 10 ms, and each error adds a 10 ms backoff.
    assert.ok(Math.abs(report.operations - 33) <= 1, `${report.operations}`);
    assert.ok(Math.abs(report.errors - 33) <= 1, `${report.errors}`);
  });

  it("waits for operations that finish after a closed-loop run has ended, but counts them neither as operations nor as errors", async () => {
    const report = await measure({ inFlight: 3, rate: null, respond: after(5000) });
    assert.deepEqual([report.operations, report.errors], [0, 0]);
  });

  it("records a latency for every scheduled operation of an open loop, even for those that never started", async () => {
    const report = await measure({ inFlight: 10, rate: 100, respond: after(5000) });
    assert.equal(report.operations, 10);
    assert.equal(report.unstarted, 90);
    // An unstarted operation's latency runs from its intended start to the end of the run.
    assert.equal(report.histogram.count, 100);
    assert.ok(Math.abs(report.histogram.percentile(45) - 450_000) < 20_000);
    assert.ok(report.histogram.percentile(95) >= 5_000_000);
  });

  it("measures nothing during the warm-up, and reports when it ends", async () => {
    let count = 0;
    let countAtStart = 0;
    const report = await measure({
      inFlight: 1,
      rate: null,
      warmUpMs: 500,
      onWarmedUp: () => countAtStart = count,
      // The first responses are slow, so the histogram would reveal them if they were measured.
      respond: (clock, done) => clock.setTimer(() => done(null), ++count <= 5 ? 99 : 10),
    });
    assert.equal(report.seconds, 1);
    assert.ok(countAtStart === 5 || countAtStart === 6, `${countAtStart}`);
    assert.ok(report.histogram.maxMicros <= 10_100, `${report.histogram.maxMicros}`);
    assert.ok(report.operations >= 99 && report.operations <= 101, `${report.operations}`);
  });

  it("stops after operationsMax responses", async () => {
    const report = await measure({
      inFlight: 4,
      rate: null,
      operationsMax: 40,
      respond: after(10),
    });
    assert.equal(report.operations, 40);
    assert.ok(Math.abs(report.seconds - 0.1) < 0.001, `${report.seconds}`);
  });
});

describe("KeyPicker", () => {
  it("picks every number below the bound and no other", () => {
    const picker = new KeyPicker(10, 42);
    const seen = new Set(Array.from({ length: 1000 }, () => picker.next()));
    assert.deepEqual([...seen].sort((a, b) => a - b), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });
});
