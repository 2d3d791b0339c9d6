/**
 * Detects the expiry of the peer's certificate on an open connection. The wall clock is read only
 * once, when the connection starts and the certificate is verified. A monotonic timer runs from
 * then on, so a clock jump can neither close the connection early nor keep it open too long.
 *
 * @module
 */
import type { Clock, PeerCertificate } from "./runtime.ts";

export interface ExpiryOptions {
  readonly clock: Clock;
  readonly expired: () => void;
}

/**
 * Calls `expired` when the certificate of a newly opened connection expires. Returns a function
 * that cancels the timer.
 *
 * If the certificate has already expired since the handshake, `expired` is called synchronously, so
 * that no request is handled first.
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
