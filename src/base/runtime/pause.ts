/**
 * A sleep that can be interrupted by an `AbortSignal`.
 *
 * @module
 */
import type { Clock } from "./runtime.ts";

/**
 * Waits for `delayMs`, or until `signal` is aborted. Never rejects, even if `signal` is aborted.
 */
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
