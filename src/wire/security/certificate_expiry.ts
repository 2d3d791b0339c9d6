/**
 * Decides when a certificate is due for renewal, and formats messages about certificate expiry.
 *
 * @module
 */
import type { PeerCertificate, TlsFacts } from "../../base/runtime/runtime.ts";

const HOUR_MS = 60 * 60 * 1000;
const DAY_MS = 24 * HOUR_MS;

/**
 * Renewal is due if the remaining validity is below both `WARN_MS_MAX` and `WARN_SHARE` of the
 * lifetime. The share matters for short-lived certificates. Automatic renewal usually happens
 * earlier, when a third of the lifetime is left.
 */
const WARN_MS_MAX = 21 * DAY_MS;
const WARN_SHARE = 1 / 5;
/** Warn earlier for a CA certificate, because every node and client must get the new CA first. */
const AUTHORITY_WARN_MS_MAX = 90 * DAY_MS;

/** True if a certificate expires soon enough for a warning. */
export function isRenewalDue(
  { startsAtMs, expiresAtMs }: { readonly startsAtMs: number; readonly expiresAtMs: number },
  { nowMs, isAuthority }: { readonly nowMs: number; readonly isAuthority: boolean },
): boolean {
  const warnMsMax = isAuthority ? AUTHORITY_WARN_MS_MAX : WARN_MS_MAX;
  return expiresAtMs - nowMs < Math.min(warnMsMax, (expiresAtMs - startsAtMs) * WARN_SHARE);
}

export interface ValidityProblem {
  readonly reason: string;
  /** True if the certificate has expired. False if it is not valid yet. */
  readonly hasExpired: boolean;
  /** True if the problem is in a CA certificate of the chain, not in the local certificate. */
  readonly isOfAuthority: boolean;
}

/**
 * Returns which certificate has expired or is not yet valid, and its date. Returns null if the
 * local certificate and its CA chain are all valid at `nowMs`.
 */
export function validityProblem(facts: TlsFacts, nowMs: number): ValidityProblem | null {
  const { own, signers = [] } = facts;
  // The last item covers CA certificates that are in the chain file but not on the path to the
  // trusted CA.
  for (const one of [own, ...signers, { ...own, expiresAtMs: facts.expiresAtMs }]) {
    const hasExpired = one.expiresAtMs <= nowMs;
    if (!hasExpired && one.startsAtMs <= nowMs) continue;
    const subject = one === own
      ? "it"
      : signers.includes(one)
      ? `its CA certificate "${one.commonName}"`
      : "a CA certificate in its chain file";
    const reason = hasExpired
      ? `${subject} expired on ${formatUtcDate(one.expiresAtMs)}`
      : `${subject} is not valid before ${new Date(one.startsAtMs).toISOString()}`;
    return { reason, hasExpired, isOfAuthority: one !== own };
  }
  return null;
}

/** Formats the remaining validity of a certificate, such as `364 days` or `5 hours`. */
export function formatTimeLeft(leftMs: number): string {
  const days = Math.floor(leftMs / DAY_MS);
  const hours = Math.floor(leftMs / HOUR_MS);
  return days > 1 ? `${days} days` : hours > 1 ? `${hours} hours` : "an hour or less";
}

/** Returns the message that a peer's certificate or its CA has expired. */
export function expiryReason(
  { commonName, expiresAtMs }: Pick<PeerCertificate, "commonName" | "expiresAtMs">,
): string {
  const time = `${new Date(expiresAtMs).toISOString().slice(0, -5)}Z`;
  return `the certificate of "${commonName}", or of its CA, expired at ${time}`;
}

/** Formats a timestamp as a UTC date, YYYY-MM-DD. */
export function formatUtcDate(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 10);
}
