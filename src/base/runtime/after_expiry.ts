/**
 * Detects the expiry of the peer's certificate on an open connection. The wall clock is read only
 * once, so a later clock jump has no effect.
 *
 * @module
 */
import type { Clock, PeerCertificate } from "./runtime.ts";

export interface ExpiryOptions {
  readonly clock: Clock;
  readonly onExpired: () => void;
}

/**
 * Calls `onExpired` when the certificate expires. Returns a function that cancels the timer. If the
 * certificate has already expired, `onExpired` is called synchronously, so that no request is
 * handled first.
 */
export function afterExpiry(
  { expiresAtMs }: Pick<PeerCertificate, "expiresAtMs">,
  { clock, onExpired }: ExpiryOptions,
): () => void {
  const leftMs = expiresAtMs - clock.wallMs();
  if (leftMs <= 0) onExpired();
  if (leftMs <= 0 || leftMs === Infinity) return () => {};
  const timer = clock.setTimer(onExpired, leftMs);
  clock.unref?.(timer);
  return () => clock.clearTimer(timer);
}
