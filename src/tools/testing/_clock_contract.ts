/**
 * Contract tests for the clock and the random number generator of a runtime.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { Clock } from "../../base/runtime/runtime.ts";
import {
  connectPair,
  type ContractTest,
  contractTest,
  withOnePair,
  withTickTimeout,
} from "./_runtime_harness.ts";

export const clockContract: readonly ContractTest[] = [
  contractTest("nowMs never goes back", async ({ runtime }) => {
    const { clock } = runtime;
    let last = clock.nowMs();
    for (let reading = 0; reading < 10_000; reading += 1) {
      const now = clock.nowMs();
      assert.ok(now >= last, `Went from ${last} to ${now}`);
      last = now;
    }
    assert.ok(await timeAfterDelay(clock, 3) >= last + 3);
    assert.ok(clock.wallMs() > Date.UTC(2015, 0), "The wall clock is not set");
  }),

  contractTest("setTimer fires once and no earlier than asked", async ({ runtime }) => {
    const { clock } = runtime;
    let calls = 0;
    for (const delayMs of [0, 0.3, 1, 1.7, 5, 10.01, 2.5, 7.9]) {
      const startMs = clock.nowMs();
      const firedMs = await new Promise<number>((resolve) => {
        clock.setTimer(() => {
          calls += 1;
          resolve(clock.nowMs());
        }, delayMs);
      });
      assert.ok(firedMs - startMs >= delayMs, `Fired after ${firedMs - startMs} of ${delayMs} ms`);
    }
    await timeAfterDelay(clock, 20);
    assert.equal(calls, 8);
  }),

  contractTest("setTimer fires in the order of the times", async ({ runtime }) => {
    const { clock } = runtime;
    const fired: number[] = [];
    const delays = [30, 10, 20, 1, 40];
    await Promise.all(
      delays.map((delayMs) => timeAfterDelay(clock, delayMs).then(() => fired.push(delayMs))),
    );
    assert.deepEqual(fired, [1, 10, 20, 30, 40]);
  }),

  contractTest("setTimer keeps the order of equal times", async ({ runtime }) => {
    const { clock } = runtime;
    const fired: number[] = [];
    const timers = Array.from({ length: 20 }, (_, index) => index);
    await Promise.all(
      timers.map((index) => timeAfterDelay(clock, 5).then(() => fired.push(index))),
    );
    assert.deepEqual(fired, timers);
  }),

  contractTest("setTimer accepts delays beyond 32 bits", async ({ runtime }) => {
    const { clock } = runtime;
    let fired = false;
    const timer = clock.setTimer(() => fired = true, 2 ** 31 + 5);
    await timeAfterDelay(clock, 10);
    assert.equal(fired, false, "A timer of 25 days fired at once");
    clock.clearTimer(timer);
  }),

  contractTest("clearTimer cancels, also from within a timer", async ({ runtime }) => {
    const { clock } = runtime;
    const fired: string[] = [];
    const cancelled = clock.setTimer(() => fired.push("cancelled before"), 5);
    clock.clearTimer(cancelled);
    clock.clearTimer(cancelled);
    clock.setTimer(() => clock.clearTimer(later), 1);
    const later = clock.setTimer(() => fired.push("cancelled by a timer"), 15);
    await timeAfterDelay(clock, 30);
    assert.deepEqual(fired, []);
  }),

  contractTest("clearTimer ignores a timer that has fired", async ({ runtime }) => {
    const { clock } = runtime;
    let calls = 0;
    const timer = clock.setTimer(() => {
      calls += 1;
      clock.clearTimer(timer);
    }, 1);
    await timeAfterDelay(clock, 10);
    clock.clearTimer(timer);
    assert.equal(calls, 1);
  }),

  contractTest("defer runs after this turn, in order", async ({ runtime }) => {
    const { clock } = runtime;
    const order: string[] = [];
    await new Promise<void>((resolve) => {
      clock.defer(() => order.push("first"));
      clock.defer(() => {
        order.push("second");
        clock.defer(() => {
          order.push("nested");
          resolve();
        });
      });
      Promise.resolve().then(() => order.push("promise"));
      order.push("caller");
    });
    assert.deepEqual(order, ["caller", "promise", "first", "second", "nested"]);
  }),

  contractTest("defer runs after the events that are ready", async (harness) => {
    const { clock } = harness.runtime;
    const pairs = await Promise.all(Array.from({ length: 8 }, () => connectPair(harness)));
    // Deno may report the first data of a new socket in an iteration of its own.
    for (const { client } of pairs) client.stream.write(new Uint8Array(10));
    await Promise.all(pairs.map(({ server }) => server.waitForBytes(10)));
    let events = 0;
    let deferred = 0;
    for (const { server } of pairs) {
      server.onData = () => {
        events += 1;
        // Like the Raft driver, process the events of one event loop iteration as a batch.
        if (events % pairs.length === 1) clock.defer(() => deferred = events);
      };
    }
    // Write in one callback, so that all messages are in the kernel before the next I/O poll.
    clock.defer(() => {
      for (const { client } of pairs) client.stream.write(new Uint8Array(10));
    });
    await Promise.all(pairs.map(({ server }) => server.waitForBytes(20)));
    while (deferred === 0) await new Promise<void>((resolve) => clock.defer(resolve));
    assert.equal(deferred, pairs.length, "defer ran between events that were ready together");
    for (const { client, server, listener } of pairs) {
      client.stream.destroy();
      server.stream.destroy();
      await listener.close();
    }
  }),

  contractTest("defer waits for no timer", async ({ runtime }) => {
    const { clock } = runtime;
    const chain = new Promise<void>((resolve) => {
      let left = 2000;
      const next = (): void => {
        left -= 1;
        if (left === 0) resolve();
        else clock.defer(next);
      };
      clock.defer(next);
    });
    await withTickTimeout(clock, chain);
  }),

  contractTest("defer starves neither timers nor the network", (harness) => {
    const { clock } = harness.runtime;
    return withOnePair(harness, async ({ client, server }) => {
      let running = true;
      const again = (): void => {
        if (running) clock.defer(again);
      };
      again();
      client.stream.write(new Uint8Array(10));
      try {
        await Promise.all([server.waitForBytes(10), timeAfterDelay(clock, 5)]);
      } finally {
        running = false;
      }
    });
  }),
];

function timeAfterDelay(clock: Clock, delayMs: number): Promise<number> {
  return new Promise((resolve) => clock.setTimer(() => resolve(clock.nowMs()), delayMs));
}

export const randomContract: readonly ContractTest[] = [
  contractTest("uint32 spreads over the whole range", async ({ runtime }) => {
    const drawn = Array.from({ length: 4000 }, () => runtime.random.uint32());
    for (const value of drawn) {
      assert.ok(Number.isInteger(value) && value >= 0 && value < 2 ** 32, `Drew ${value}`);
    }
    // Each bucket expects 125 values, so an empty one is practically impossible.
    const slices = new Set(drawn.map((value) => Math.floor(value / 2 ** 27)));
    assert.equal(slices.size, 32);
  }),
  contractTest("fill fills the given bytes and no others", async ({ runtime }) => {
    const memory = new Uint8Array(200_000);
    const target = memory.subarray(1000, 199_000);
    assert.equal(runtime.random.fill(target), target);
    assert.deepEqual(memory.subarray(0, 1000), new Uint8Array(1000));
    assert.deepEqual(memory.subarray(199_000), new Uint8Array(1000));
    // A run of 64 zero bytes means that the range was not filled.
    for (let start = 1000; start < 199_000 - 64; start += 64) {
      assert.ok(memory.subarray(start, start + 64).some((byte) => byte !== 0), `At ${start}`);
    }
    assert.equal(runtime.random.fill(new Uint8Array(0)).length, 0);
  }),
];
