import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Input } from "../../../src/core/consensus/input.ts";
import type { DriverOptions } from "../../../src/core/driver/driver_options.ts";
import { LogTime } from "../../../src/core/driver/log_time.ts";
import { LogWriter } from "../../../src/core/driver/log_writer.ts";
import { Proposals } from "../../../src/core/driver/requests/proposals.ts";
import { TailCache } from "../../../src/core/driver/tail_cache.ts";
import { silentLogger } from "../../../src/core/observability/logger.ts";
import { DriverClock, NotingDriver } from "./driver_world.ts";

const STALL_MS = 2_000;

/** A log writer whose syncs stay pending until the test completes them. */
class Watched {
  readonly clock = new DriverClock();
  readonly #driver = new NotingDriver();
  readonly #syncs: ((error: Error | null) => void)[] = [];
  readonly writer = new LogWriter(
    {
      clock: this.clock,
      electionTimeoutMs: STALL_MS / 2,
      logger: silentLogger,
      log: { sync: (done: () => void) => this.#syncs.push(done) },
      hardState: { state: { currentTerm: 1, votedFor: 0 } },
    } as unknown as DriverOptions,
    this.#driver,
    {
      cache: new TailCache(1),
      logTime: new LogTime(this.clock, 0),
      proposals: new Proposals(),
    },
  );

  started(): void {
    this.writer.sync(1);
  }

  completed(error: Error | null = null): void {
    this.#syncs.shift()!(error);
  }

  get inputs(): readonly Input[] {
    return this.#driver.inputs;
  }

  get failures(): readonly Error[] {
    return this.#driver.failures;
  }

  get stalls(): number {
    return this.#driver.inputs.filter(({ type }) => type === "storageStalled").length;
  }
}

describe("LogWriter", () => {
  it("trap 50: repeatedly reports a sync that does not complete", async () => {
    const watched = new Watched();
    watched.started();
    await watched.clock.pass(STALL_MS - 1);
    assert.equal(watched.stalls, 0);
    await watched.clock.pass(1);
    assert.equal(watched.stalls, 1);
    await watched.clock.pass(STALL_MS);
    assert.equal(watched.stalls, 2);
  });

  it("exposes whether it is stalled and how long each sync took", async () => {
    const watched = new Watched();
    const { clock, writer } = watched;
    watched.started();
    await clock.pass(STALL_MS - 1);
    assert.equal(writer.isStalled, false);
    await clock.pass(1);
    assert.equal(writer.isStalled, true);
    watched.started();
    watched.completed();
    assert.equal(writer.isStalled, false, "one is pending, but one just completed");
    await clock.pass(3);
    watched.completed();
    await clock.pass(2 * STALL_MS);
    assert.equal(writer.isStalled, false, "no sync is pending");
    const { count, totalSeconds, buckets } = writer.durations.read();
    assert.deepEqual([count, totalSeconds], [2, (STALL_MS + 3) / 1000]);
    assert.deepEqual(buckets.filter((bucket) => bucket.count === 1).map(({ seconds }) => seconds), [
      ...[0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1],
    ]);
  });

  it("reports no stall while overlapping syncs keep completing", async () => {
    const watched = new Watched();
    watched.started();
    for (let i = 0; i < 20; i += 1) {
      await watched.clock.pass(STALL_MS - 100);
      watched.started();
      watched.completed();
      assert.equal(watched.writer.isSyncing, true);
    }
    assert.equal(watched.stalls, 0);
    await watched.clock.pass(STALL_MS);
    assert.equal(watched.stalls, 1);
  });

  it("times each sync from its own start, and has no timer when idle", async () => {
    const watched = new Watched();
    watched.started();
    watched.completed();
    await watched.clock.pass(STALL_MS - 100);
    watched.started();
    await watched.clock.pass(STALL_MS - 100);
    assert.equal(watched.stalls, 0);
    watched.completed();
    await watched.clock.pass(2 * STALL_MS);
    assert.deepEqual([watched.stalls, watched.clock.waiting], [0, 0]);
  });

  it("trap 13: does not report a process pause as a stall", async () => {
    const watched = new Watched();
    watched.started();
    watched.clock.atMs += 10 * STALL_MS;
    await watched.clock.pass(0);
    assert.equal(watched.stalls, 0, "the completion may still be queued");
    await watched.clock.pass(STALL_MS);
    assert.equal(watched.stalls, 1);
  });

  it("does not spin if floating-point rounding shortens the elapsed time", async () => {
    const watched = new Watched();
    const startMs = 1_000 + 1 / 7;
    assert.ok(startMs + STALL_MS - startMs < STALL_MS, "the span is not rounded down");
    watched.clock.atMs = startMs;
    watched.started();
    await watched.clock.pass(STALL_MS + 1);
    assert.equal(watched.stalls, 1);
  });

  it("fails the node and reports nothing as durable if a sync fails", () => {
    const watched = new Watched();
    watched.started();
    watched.completed(new Error("The disk is gone"));
    assert.deepEqual(watched.failures.map(({ message }) => message), ["The disk is gone"]);
    assert.deepEqual(watched.inputs, []);
  });

  it("cancels its timer when closed", () => {
    const watched = new Watched();
    watched.started();
    watched.writer.close();
    assert.equal(watched.clock.waiting, 0);
  });
});
