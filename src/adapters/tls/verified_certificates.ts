/**
 * Remembers the certificates that the runtime has verified in a full TLS handshake. Only these
 * certificates may resume a session.
 *
 * This works around Deno, which always issues session tickets, even to untrusted peers, and trusts
 * every peer that resumes a session. A ticket is valid on every port of the process, so the list is
 * global.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import { VERIFIED_CERTIFICATES_MAX } from "../../base/limits.ts";
import { Sha256, sha256Of } from "../../base/crypto/sha256.ts";
import type { TlsSide } from "./peer_certificate.ts";

export interface PresentedCert {
  /** DER encoding. */
  readonly raw: Uint8Array;
  readonly side: TlsSide;
  /** The CAs that were trusted at the time of the handshake. */
  readonly authorities: readonly X509Certificate[];
}

/**
 * Maps the digest of a certificate to that of the CAs at its verification. The least recently used
 * entry comes first.
 */
const verified = new Map<string, string>();

/** Remembers that the certificate was verified, and with which CAs. */
export function noteVerified(cert: PresentedCert): void {
  const key = certificateCacheKey(cert);
  verified.delete(key);
  verified.set(key, hashTrustedCas(cert));
  if (verified.size > VERIFIED_CERTIFICATES_MAX) verified.delete(verified.keys().next().value!);
}

/** True if the certificate was verified before, with any set of CAs. */
export function wasVerified(cert: PresentedCert): boolean {
  return verified.has(certificateCacheKey(cert));
}

/** True if the last verification of the certificate used the same set of CAs. */
export function wasVerifiedBySameCas(cert: PresentedCert): boolean {
  return verified.get(certificateCacheKey(cert)) === hashTrustedCas(cert);
}

function certificateCacheKey({ side, raw }: PresentedCert): string {
  return `${side} ${sha256Of(raw)}`;
}

function hashTrustedCas({ authorities }: PresentedCert): string {
  const sum = new Sha256();
  for (const { raw } of authorities) sum.update(raw);
  return sum.digest();
}
