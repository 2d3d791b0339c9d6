import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Input } from "../../../src/core/consensus/input.ts";
import type { DriverOptions } from "../../../src/core/driver/driver_options.ts";
import { LogTime } from "../../../src/core/driver/log_time.ts";
import { LogWriter } from "../../../src/core/driver/log_writer.ts";
import { Proposals } from "../../../src/core/driver/requests/proposals.ts";
import { TailCache } from "../../../src/core/driver/tail_cache.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { DriverClock, FakeDriver } from "./driver_world.ts";

const STALL_MS = 2_000;

/** A log writer whose syncs stay pending until the test completes them. */
class WriterWorld {
  readonly clock = new DriverClock();
  readonly consensus = { isLeader: true };
  readonly database = { bulkWriteAtMs: -Infinity };
  readonly #driver = new FakeDriver();
  readonly #syncs: ((error: Error | null) => void)[] = [];
  readonly writer = new LogWriter(
    {
      clock: this.clock,
      electionTimeoutMs: STALL_MS / 2,
      logger: silentLogger,
      consensus: this.consensus,
      gate: { store: { database: this.database } },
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

  started(): this {
    this.writer.sync(1);
    return this;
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
  it("repeatedly reports a sync that does not complete (bug: leader with a stalled disk)", async () => {
    const world = new WriterWorld().started();
    await world.clock.pass(STALL_MS - 1);
    assert.equal(world.stalls, 0);
    await world.clock.pass(1);
    assert.equal(world.stalls, 1);
    await world.clock.pass(STALL_MS);
    assert.equal(world.stalls, 2);
  });

  it("allows a leader ten election timeouts if a bulk write has ended during the sync", async () => {
    const world = new WriterWorld().started();
    world.database.bulkWriteAtMs = world.clock.nowMs() + 1;
    await world.clock.pass(STALL_MS);
    assert.equal(world.writer.isStalled, true, "the health finding does not wait");
    await world.clock.pass(4 * STALL_MS - 1);
    assert.equal(world.stalls, 0);
    await world.clock.pass(1);
    assert.equal(world.stalls, 1);
  });

  it("stops waiting for a bulk write after the node has become a follower", async () => {
    const world = new WriterWorld().started();
    world.database.bulkWriteAtMs = world.clock.nowMs();
    await world.clock.pass(STALL_MS);
    world.consensus.isLeader = false;
    await world.clock.pass(STALL_MS);
    assert.equal(world.stalls, 1);
  });

  it("exposes whether it is stalled and how long each sync took", async () => {
    const world = new WriterWorld();
    const { clock, writer } = world;
    world.started();
    await clock.pass(STALL_MS - 1);
    assert.equal(writer.isStalled, false);
    await clock.pass(1);
    assert.equal(writer.isStalled, true);
    world.started();
    world.completed();
    assert.equal(writer.isStalled, false, "one is pending, but one just completed");
    await clock.pass(3);
    world.completed();
    await clock.pass(2 * STALL_MS);
    assert.equal(writer.isStalled, false, "no sync is pending");
    const { count, totalSeconds, buckets } = writer.syncDurations.read();
    assert.deepEqual([count, totalSeconds], [2, (STALL_MS + 3) / 1000]);
    assert.deepEqual(buckets.filter((bucket) => bucket.count === 1).map(({ seconds }) => seconds), [
      ...[0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1],
    ]);
  });

  it("reports no stall while overlapping syncs keep completing", async () => {
    const world = new WriterWorld().started();
    for (let i = 0; i < 20; i += 1) {
      await world.clock.pass(STALL_MS - 100);
      world.started();
      world.completed();
      assert.equal(world.writer.isSyncing, true);
    }
    assert.equal(world.stalls, 0);
    await world.clock.pass(STALL_MS);
    assert.equal(world.stalls, 1);
  });

  it("times each sync from its own start, and has no timer when idle", async () => {
    const world = new WriterWorld().started();
    world.completed();
    await world.clock.pass(STALL_MS - 100);
    world.started();
    await world.clock.pass(STALL_MS - 100);
    assert.equal(world.stalls, 0);
    world.completed();
    await world.clock.pass(2 * STALL_MS);
    assert.deepEqual([world.stalls, world.clock.waiting], [0, 0]);
  });

  it("does not report a process pause as a stall (bug: pause mistaken for a failure)", async () => {
    const world = new WriterWorld().started();
    world.clock.atMs += 10 * STALL_MS;
    await world.clock.pass(0);
    assert.equal(world.stalls, 0, "the completion may still be queued");
    await world.clock.pass(STALL_MS);
    assert.equal(world.stalls, 1);
  });

  it("reports a stall once, without a busy loop, if floating-point rounding makes the elapsed time just less than the stall timeout", async () => {
    const world = new WriterWorld();
    const startMs = 1_000 + 1 / 7;
    assert.ok(startMs + STALL_MS - startMs < STALL_MS, "the span is not rounded down");
    world.clock.atMs = startMs;
    world.started();
    await world.clock.pass(STALL_MS + 1);
    assert.equal(world.stalls, 1);
  });

  it("fails the node and reports nothing as durable if a sync fails", () => {
    const world = new WriterWorld().started();
    world.completed(new Error("The disk is gone"));
    assert.deepEqual(world.failures.map(({ message }) => message), ["The disk is gone"]);
    assert.deepEqual(world.inputs, []);
  });

  it("cancels its timer when closed", () => {
    const world = new WriterWorld().started();
    world.writer.close();
    assert.equal(world.clock.waiting, 0);
  });
});
