/**
 * A timeout for the input of a paced stream. A busy node may not have read that input yet.
 *
 * @module
 */
import type { ByteStream, Clock } from "./runtime.ts";

export const INPUT_RECHECK_MS = 100;

interface InputTimeoutOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly onTimeout: () => void;
}

/**
 * Calls `onTimeout` after `timeoutMs`. If the pacing has delayed the stream meanwhile, the call waits
 * for a period of `INPUT_RECHECK_MS` without such a delay. Returns a function that cancels the timeout.
 */
export function startInputTimeout(
  stream: Pick<ByteStream, "heldTurnCount">,
  { clock, timeoutMs, onTimeout }: InputTimeoutOptions,
): () => void {
  let { heldTurnCount = 0 } = stream;
  const check = (): void => {
    const countBefore = heldTurnCount;
    heldTurnCount = stream.heldTurnCount ?? 0;
    if (heldTurnCount === countBefore) onTimeout();
    else timer = clock.setTimer(check, INPUT_RECHECK_MS);
  };
  let timer = clock.setTimer(check, timeoutMs);
  return () => clock.clearTimer(timer);
}
