/**
 * Helpers for yielding to the event loop and for sleeping.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

/** Resolves after the events that are already pending have been handled. */
export function nextTurn(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

export function sleep(clock: Pick<Clock, "setTimer">, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(resolve, delayMs));
}
