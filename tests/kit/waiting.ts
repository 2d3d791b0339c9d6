/**
 * The ways to wait in a simulated world, whose time advances only while a test waits. A fixture
 * that has a method with one of these names gives it the same meaning.
 *
 * - `until` waits for a condition.
 * - `settle` waits for a promise, and throws its error.
 * - `outcomeOf` waits for a promise, and returns its error.
 * - `pass` waits for a fixed time.
 */
import assert from "node:assert/strict";
import type { SimulatedWorld } from "../../src/tools/simulator/world/simulated_runtime.ts";

const WITHIN_MS = 60_000;

/** The options of `until`, which are the same in every fixture. */
export interface Wait {
  /** The limit in simulated time. */
  readonly withinMs?: number;
  /** Describes a wait that has timed out. The default is the source of the condition. */
  readonly what?: string | (() => string);
}

interface WaitWithErrors extends Wait {
  /** Returns the errors of background work. The first one ends the wait, and is thrown. */
  readonly errors?: () => readonly unknown[];
}

/** Runs the simulation until `condition` holds after an event. Fails on a timeout. */
export async function until(
  { scheduler }: SimulatedWorld,
  condition: () => boolean,
  { withinMs = WITHIN_MS, errors, what }: WaitWithErrors = {},
): Promise<void> {
  const hasFailed = (): boolean => errors !== undefined && errors().length > 0;
  const untilMs = scheduler.nowMs + withinMs;
  const end = await scheduler.run({ untilMs, until: () => hasFailed() || condition() });
  if (hasFailed()) throw errors!()[0];
  if (end === "until" || condition()) return;
  assert.fail(`Timed out after ${withinMs} ms, waiting for ${describeWait(condition, what)}`);
}

export function describeWait(condition: () => boolean, what: Wait["what"]): string {
  return typeof what === "function" ? what() : what ?? String(condition);
}

/** Runs the simulation until the promise settles. Returns its value, or throws its error. */
export function settle<T>(
  world: SimulatedWorld,
  promise: Promise<T>,
  withinMs = WITHIN_MS,
): Promise<T> {
  return settleWith((isSettled) => until(world, isSettled, { withinMs }), promise);
}

/** Like `settle`, for a fixture whose own `until` makes further checks. */
export async function settleWith<T>(
  wait: (isSettled: () => boolean) => Promise<void>,
  promise: Promise<T>,
): Promise<T> {
  let isSettled = false;
  promise.then(() => isSettled = true, () => isSettled = true);
  await wait(() => isSettled);
  return await promise;
}

/** Like `settleWith`, but returns the promise's error. A failure of `wait` is still thrown. */
export function outcomeOf<T>(
  wait: (isSettled: () => boolean) => Promise<void>,
  promise: Promise<T>,
): Promise<T | Error> {
  return settleWith(wait, promise.catch((error: Error) => error));
}

/** Runs the simulation for a fixed time, and calls `each` after every event. */
export async function pass(
  { scheduler }: SimulatedWorld,
  durationMs: number,
  each?: () => void,
): Promise<void> {
  const afterEvent = (): boolean => {
    each?.();
    return false;
  };
  await scheduler.run({ untilMs: scheduler.nowMs + durationMs, until: afterEvent });
}
