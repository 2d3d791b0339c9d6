/** Detects how to drain microtasks: exactly if the runtime can, otherwise by repeated awaits. */
import { detectMicrotaskDrain } from "../../src/adapters/detect.ts";

/** Pass this as an option to `SimulatedWorld`. */
export const drain = await detectMicrotaskDrain();

/** Runs all pending microtasks, including those that they queue. */
export function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => {
    if (drain === undefined) setTimeout(resolve, 0);
    else drain.enter(() => resolve(drain.drain()));
  });
}
