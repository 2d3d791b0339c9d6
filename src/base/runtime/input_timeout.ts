/**
 * A timeout for the input of a paced stream. A busy node may not have read that input yet.
 *
 * @module
 */
import type { ByteStream, Clock } from "./runtime.ts";

interface InputTimeoutOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly onTimeout: () => void;
}

/**
 * Calls `onTimeout` after the first period of `timeoutMs` in which the stream was never held.
 * Returns a function that cancels the timeout.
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
    else timer = clock.setTimer(check, timeoutMs);
  };
  let timer = clock.setTimer(check, timeoutMs);
  return () => clock.clearTimer(timer);
}
