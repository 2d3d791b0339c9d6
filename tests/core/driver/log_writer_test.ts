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
  it("trap 50: tells of a sync that does not complete, again and again", async () => {
    const watched = new Watched();
    watched.started();
    await watched.clock.pass(STALL_MS - 1);
    assert.equal(watched.stalls, 0);
    await watched.clock.pass(1);
    assert.equal(watched.stalls, 1);
    await watched.clock.pass(STALL_MS);
    assert.equal(watched.stalls, 2);
  });

  it("says that it is stalled while it is, and how long each sync took", async () => {
    const watched = new Watched();
    const { clock, writer } = watched;
    watched.started();
    await clock.pass(STALL_MS - 1);
    assert.equal(writer.isStalled, false);
    await clock.pass(1);
    assert.equal(writer.isStalled, true);
    watched.started();
    watched.completed();
    assert.equal(writer.isStalled, false, "one is under way, and one completed just now");
    await clock.pass(3);
    watched.completed();
    await clock.pass(2 * STALL_MS);
    assert.equal(writer.isStalled, false, "none is under way");
    const { count, totalSeconds, buckets } = writer.durations.read();
    assert.deepEqual([count, totalSeconds], [2, (STALL_MS + 3) / 1000]);
    assert.deepEqual(buckets.filter((bucket) => bucket.count === 1).map(({ seconds }) => seconds), [
      ...[0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1],
    ]);
  });

  it("is calm while syncs complete, however many are under way", async () => {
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

  it("counts a sync from its own start, and idles without a timer", async () => {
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

  it("trap 13: does not take its own pause for a stall", async () => {
    const watched = new Watched();
    watched.started();
    watched.clock.atMs += 10 * STALL_MS;
    await watched.clock.pass(0);
    assert.equal(watched.stalls, 0, "the completion may wait to be read");
    await watched.clock.pass(STALL_MS);
    assert.equal(watched.stalls, 1);
  });

  it("does not fire for ever at a moment that no subtraction finds", async () => {
    const watched = new Watched();
    const startMs = 1_000 + 1 / 7;
    assert.ok(startMs + STALL_MS - startMs < STALL_MS, "the span is not rounded down");
    watched.clock.atMs = startMs;
    watched.started();
    await watched.clock.pass(STALL_MS + 1);
    assert.equal(watched.stalls, 1);
  });

  it("ends the node where a sync fails, and calls nothing durable", () => {
    const watched = new Watched();
    watched.started();
    watched.completed(new Error("The disk is gone"));
    assert.deepEqual(watched.failures.map(({ message }) => message), ["The disk is gone"]);
    assert.deepEqual(watched.inputs, []);
  });

  it("leaves no timer behind", () => {
    const watched = new Watched();
    watched.started();
    watched.writer.close();
    assert.equal(watched.clock.waiting, 0);
  });
});
