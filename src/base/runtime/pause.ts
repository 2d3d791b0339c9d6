/**
 * A pause that a signal ends early.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

/** Waits for so long, or until the person stops the command. */
export function pause(
  delayMs: number,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clock.clearTimer(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = clock.setTimer(end, signal.aborted ? 0 : delayMs);
    signal.addEventListener("abort", end);
  });
}
