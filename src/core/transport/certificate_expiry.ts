/**
 * The expiry of certificates, in words for people, and the time at which to renew them.
 *
 * @module
 */
import type { PeerCertificate, TlsFacts } from "../../base/runtime/runtime.ts";

const HOUR_MS = 60 * 60 * 1000;
const DAY_MS = 24 * HOUR_MS;

/**
 * People are told so long before a certificate ends; and before a fifth of its time is left, as
 * some are made for hours. Whoever renews by a timer does so before: at a third as a rule.
 */
const WARN_MS_MAX = 21 * DAY_MS;
const WARN_SHARE = 1 / 5;
/** An authority takes longer to replace: everybody has to get the new one first. */
const AUTHORITY_WARN_MS_MAX = 90 * DAY_MS;

/** Whether a certificate, or that of an authority, ends so soon that somebody must act. */
export function isRenewalDue(
  { startsAtMs, expiresAtMs }: { readonly startsAtMs: number; readonly expiresAtMs: number },
  { nowMs, isAuthority }: { readonly nowMs: number; readonly isAuthority: boolean },
): boolean {
  const warnMsMax = isAuthority ? AUTHORITY_WARN_MS_MAX : WARN_MS_MAX;
  return expiresAtMs - nowMs < Math.min(warnMsMax, (expiresAtMs - startsAtMs) * WARN_SHARE);
}

/** Why the certificate of this side is not valid at some moment. */
export interface DateObjection {
  readonly reason: string;
  /** Whether a renewal mends it; else time does. */
  readonly hasExpired: boolean;
  /** Whether that is so of an authority above it. */
  readonly isOfAuthority: boolean;
}

/** What dates say against the certificate of this side, or one above it; null for nothing. */
export function dateObjection(facts: TlsFacts, nowMs: number): DateObjection | null {
  const { own, signers = [] } = facts;
  // What stands in its file counts also where no way leads through it.
  for (const one of [own, ...signers, { ...own, expiresAtMs: facts.expiresAtMs }]) {
    const hasExpired = one.expiresAtMs <= nowMs;
    if (!hasExpired && one.startsAtMs <= nowMs) continue;
    const who = one === own
      ? "it"
      : signers.includes(one)
      ? `its CA certificate "${one.commonName}"`
      : "a CA certificate in its chain file";
    const reason = hasExpired
      ? `${who} expired on ${dayOf(one.expiresAtMs)}`
      : `${who} is not valid before ${new Date(one.startsAtMs).toISOString()}`;
    return { reason, hasExpired, isOfAuthority: one !== own };
  }
  return null;
}

/** How long a certificate is still valid: `364 days`, `5 hours`. */
export function formatTimeLeft(leftMs: number): string {
  const days = Math.floor(leftMs / DAY_MS);
  const hours = Math.floor(leftMs / HOUR_MS);
  return days > 1 ? `${days} days` : hours > 1 ? `${hours} hours` : "an hour or less";
}

/** Why a connection ends that has outlived this certificate. */
export function expiryReason(
  { commonName, expiresAtMs }: Pick<PeerCertificate, "commonName" | "expiresAtMs">,
): string {
  const time = `${new Date(expiresAtMs).toISOString().slice(0, -5)}Z`;
  return `the certificate of "${commonName}", or of its CA, expired at ${time}`;
}

/** The day of a moment, as people write it everywhere. */
export function dayOf(wallMs: number): string {
  return new Date(wallMs).toISOString().slice(0, 10);
}
