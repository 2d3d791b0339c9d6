/**
 * The yield to the event loop, by which long work leaves time for everything else, and the wait for
 * a timer.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

/** Resolves behind the events that are ready now. */
export function nextTurn(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

/** Resolves after so many milliseconds. */
export function sleep(clock: Pick<Clock, "setTimer">, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(resolve, delayMs));
}
