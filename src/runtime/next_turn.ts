/**
 * The yield to the event loop, by which long work leaves time for everything else.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

/** Resolves behind the events that are ready now. */
export function nextTurn(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}
