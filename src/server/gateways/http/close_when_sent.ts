/**
 * The end of a connection whose last answer must arrive. `close` alone gives what is unsent two
 * seconds, which is too little for a large answer on a slow line.
 *
 * @module
 */
import { EXPIRED_PATIENCE_MS } from "../../../base/limits.ts";
import type { ByteStream, Clock } from "../../../base/runtime/runtime.ts";

/** A stream does not say when it drained: so often it is looked at, in milliseconds. */
const CHECK_MS = 50;

/** Closes once the system has taken all that was written, or after EXPIRED_PATIENCE_MS. */
export function closeWhenSent(stream: ByteStream, clock: Clock): void {
  const endMs = clock.nowMs() + EXPIRED_PATIENCE_MS;
  const look = (): void => {
    if (stream.writeBufferedBytes === 0 || clock.nowMs() >= endMs) return stream.close();
    const timer = clock.setTimer(look, CHECK_MS);
    clock.unref?.(timer);
  };
  look();
}
