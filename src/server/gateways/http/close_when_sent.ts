/**
 * Closes a connection after its last response has been written. A plain `close` allows only two
 * seconds for unsent data, which is too short for a large response on a slow link.
 *
 * @module
 */
import { EXPIRED_GRACE_MS } from "../../../base/limits.ts";
import type { ByteStream, Clock } from "../../../base/runtime/runtime.ts";

/** A `ByteStream` has no drain event, so the write buffer is polled. */
const CHECK_MS = 50;

export function closeWhenSent(stream: ByteStream, clock: Clock): void {
  const endMs = clock.nowMs() + EXPIRED_GRACE_MS;
  const check = (): void => {
    if (stream.writeBufferedBytes === 0 || clock.nowMs() >= endMs) return stream.close();
    const timer = clock.setTimer(check, CHECK_MS);
    clock.unref?.(timer);
  };
  check();
}
