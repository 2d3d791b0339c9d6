import assert from "node:assert/strict";
import type { SimulatedWorld } from "../../src/tools/simulator/world/simulated_runtime.ts";

/** Runs the simulation until the promise settles. Virtual time does not advance otherwise. */
export async function settle<T>(
  world: SimulatedWorld,
  promise: Promise<T>,
  withinMs = 60_000,
): Promise<T> {
  let isSettled = false;
  promise.then(() => isSettled = true, () => isSettled = true);
  const untilMs = world.scheduler.nowMs + withinMs;
  await world.scheduler.run({ untilMs, until: () => isSettled });
  assert.ok(isSettled, `not settled after ${withinMs} ms`);
  return await promise;
}
