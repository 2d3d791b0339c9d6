/**
 * Computes the period in which a peer's whole certificate chain is valid. The chain is rebuilt here
 * because no runtime exposes the path that it verified, and Deno ignores the dates of CA
 * certificates. If there are several paths, the one that expires last is used.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import { orElse } from "../../base/or_else.ts";
import { nodeCrypto } from "../../base/runtime/lazy_builtins.ts";

/** In milliseconds since the Unix epoch. */
export interface Validity {
  readonly startsAtMs: number;
  readonly expiresAtMs: number;
}

export interface ChainValidity extends Validity {
  /** The CA certificates of the selected path, from the direct issuer up to the root. */
  readonly signers: readonly X509Certificate[];
}

export interface ChainOptions {
  readonly authorities: readonly X509Certificate[];
  readonly nowMs: number;
}

/**
 * Returns the period in which a certificate chain is valid. `chain` holds DER certificates, leaf
 * first. Returns null if it reaches no trusted CA.
 */
export function chainValidity(
  chain: readonly Uint8Array[],
  { authorities, nowMs }: ChainOptions,
): ChainValidity | null {
  const [own] = chain.slice(0, 1).flatMap(tryParseCertificate);
  const between = chain.slice(1).flatMap(tryParseCertificate).filter(({ ca }) => ca);
  /** Memoized results. An entry is null while it is being computed, which breaks cycles. */
  const known = new Map<X509Certificate, ChainValidity | null>();
  const validityOf = (certificate: X509Certificate): ChainValidity | null => {
    if (known.has(certificate)) return known.get(certificate)!;
    known.set(certificate, null);
    const isTrusted = authorities.includes(certificate);
    const above = isRoot(certificate) ? [] : authorities;
    const issuers = isTrusted ? above : [...authorities, ...between];
    const paths = issuers.filter((issuer) => hasSigned(issuer, certificate)).flatMap((issuer) => {
      const path = validityOf(issuer);
      return path === null ? [] : { ...path, signers: [issuer, ...path.signers] };
    });
    const begun = paths.filter(({ startsAtMs }) => startsAtMs <= nowMs);
    const [best] = (begun.length > 0 ? begun : paths).sort((a, b) => b.expiresAtMs - a.expiresAtMs);
    if (best === undefined && !isTrusted) return null;
    const validity = {
      startsAtMs: Math.max(Date.parse(certificate.validFrom), best?.startsAtMs ?? -Infinity),
      expiresAtMs: Math.min(Date.parse(certificate.validTo), best?.expiresAtMs ?? Infinity),
      signers: best?.signers ?? [],
    };
    known.set(certificate, validity);
    return validity;
  };
  return own === undefined ? null : validityOf(own);
}

/** True if the certificate is its own issuer. */
export function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

/** Returns an empty array instead of throwing, because the bytes come from the peer. */
function tryParseCertificate(raw: Uint8Array): X509Certificate[] {
  return orElse(() => [new nodeCrypto.X509Certificate(raw)], []);
}

export function hasSigned(issuer: X509Certificate, certificate: X509Certificate): boolean {
  // The check throws if this runtime does not support the key type.
  return orElse(
    () => certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey),
    false,
  );
}
