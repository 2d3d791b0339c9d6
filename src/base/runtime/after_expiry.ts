/**
 * The moment when a connection outlives the certificate that it began with. The time of day is read
 * once, at the beginning, when the certificate was judged by it; from then on the time counts that
 * passes. So a clock that jumps cuts nobody off, and keeps nobody in.
 *
 * @module
 */
import type { Clock, PeerCertificate } from "./runtime.ts";

/** Who is told. */
export interface ExpiryOptions {
  readonly clock: Clock;
  readonly expired: () => void;
}

/**
 * Calls `expired` then, for a connection that begins now; returns what takes that back. Where the
 * time is over since the handshake, it does so before it returns: no request gets in before.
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
