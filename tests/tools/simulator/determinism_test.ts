import assert from "node:assert/strict";
import { test } from "node:test";
import type { ByteStream } from "../../../src/base/runtime/runtime.ts";
import {
  type SimulatedRuntime,
  SimulatedWorld,
  type SimulatedWorldOptions,
} from "../../../src/tools/simulator/world/simulated_runtime.ts";
import { drain } from "../../kit/microtask_drain.ts";

const NAMES = ["one", "two", "three"];

/** Appends received bytes to a file and syncs it, like a node. It uses promises. */
class Program {
  readonly #runtime: SimulatedRuntime;
  #position = 0;
  #queue: Promise<void> = Promise.resolve();

  constructor(runtime: SimulatedRuntime) {
    this.#runtime = runtime;
  }

  async start(): Promise<void> {
    const { files, network, clock } = this.#runtime;
    await files.makeDirectory("/data");
    const file = await files.open("/data/log", "write");
    this.#position = await file.size();
    const onConnection = (stream: ByteStream) => {
      stream.start({
        data: (chunk) => {
          this.#queue = this.#queue.then(async () => {
            file.write([chunk], this.#position);
            this.#position += chunk.length;
            await new Promise<void>((resolve) => file.sync(() => resolve()));
            stream.write(chunk.subarray(0, 1));
          });
        },
        closed: () => {},
      });
    };
    await network.listen({ host: "0.0.0.0", port: 1, onConnection });
    const tick = () => {
      clock.setTimer(tick, 20 + this.#runtime.random.uint32() % 20);
      void this.#ping();
    };
    tick();
  }

  async #ping(): Promise<void> {
    const { network, random } = this.#runtime;
    const host = NAMES[random.uint32() % NAMES.length] as string;
    try {
      const stream = await network.connect({ host, port: 1, timeoutMs: 50 });
      const answered = new Promise<void>((resolve) => {
        stream.start({ data: () => resolve(), closed: () => resolve() });
      });
      stream.write(random.fill(new Uint8Array(random.uint32() % 5000)));
      await answered;
      stream.close();
    } catch {
      // The connection was refused or timed out. The next tick retries.
    }
  }
}

async function runSeed(
  seed: number,
  options: Partial<SimulatedWorldOptions> = {},
): Promise<string> {
  const world = new SimulatedWorld({ seed, network: { resetChance: 0.005 }, ...options });
  const { scheduler, network, prng } = world;
  for (const name of NAMES) void new Program(world.addMachine(name).boot()).start();
  const disturb = () => {
    const machine = prng.pick(world.machines);
    const kind = prng.range(0, 5);
    if (kind === 0) network.cut({ from: [machine.name], to: NAMES, bothWays: prng.chance(0.5) });
    if (kind === 1) network.mendAll();
    if (kind === 2) machine.crash(prng.pick(["kill", "power_loss"]));
    if (kind === 3) machine.runtime?.process.pause();
    if (kind === 4) machine.runtime?.process.resume();
    if (kind === 5) machine.clock.setRate(1 + prng.range(-10, 10) / 1000);
    if (machine.runtime === null) void new Program(machine.boot()).start();
    scheduler.schedule(disturb, prng.range(1, 100));
  };
  disturb();
  await scheduler.run({ untilMs: 3_000 });
  for (const { disk } of world.machines) {
    world.trace.addBytes(disk.content("/data/log") ?? new Uint8Array(0));
  }
  return `${scheduler.eventCount} events ${world.trace.digest()}`;
}

const realLoop = () => new Promise<void>((resolve) => setImmediate(resolve));

test("the same seed gives the same trace twice", async () => {
  assert.equal(await runSeed(1), await runSeed(1));
  assert.notEqual(await runSeed(1), await runSeed(2));
});

// Changing the simulator changes this digest. A difference between runtimes is a bug.
test("a seed gives the same trace on every runtime", async () => {
  assert.equal(await runSeed(7), "3485 events 109e342721a941ab");
});

test("yielding to the real event loop does not change the trace", async () => {
  for (const seed of [1, 2, 3]) {
    const hopped = await runSeed(seed);
    assert.equal(await runSeed(seed, { settle: realLoop }), hopped);
    assert.equal(await runSeed(seed, { settle: realLoop, quietHops: 0 }), hopped);
  }
});

test("a long promise chain finishes before the next event on every runtime", async () => {
  const { scheduler } = new SimulatedWorld({ seed: 1, drain });
  const order: string[] = [];
  scheduler.schedule(async () => {
    for (let step = 0; step < 5_000; step++) await undefined;
    order.push("chain");
  }, 1);
  scheduler.schedule(() => order.push("next event"), 2);
  await scheduler.run();
  assert.deepEqual(order, ["chain", "next event"]);
});
