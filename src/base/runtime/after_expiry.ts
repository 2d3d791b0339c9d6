/**
 * Detects the expiry of the peer's certificate on an open connection. The wall clock is read only
 * once, so a later clock jump has no effect.
 *
 * @module
 */
import type { Clock, PeerCertificate } from "./runtime.ts";

export interface ExpiryOptions {
  readonly clock: Clock;
  readonly expired: () => void;
}

/**
 * Returns a function that cancels the timer. If the certificate has already expired, `expired` is
 * called synchronously, so that no request is handled first.
 */
export function afterExpiry(
  { expiresAtMs }: Pick<PeerCertificate, "expiresAtMs">,
  { clock, expired }: ExpiryOptions,
): () => void {
  const leftMs = expiresAtMs - clock.wallMs();
  if (leftMs <= 0) expired();
  if (leftMs <= 0 || leftMs === Infinity) return () => {};
  const timer = clock.setTimer(expired, leftMs);
  clock.unref?.(timer);
  return () => clock.clearTimer(timer);
}
