/**
 * The validity period of the other side's certificate chain: it is vouched for while its
 * certificate is valid, and each one between that and an authority that this side trusts, and the
 * authority's own. No runtime tells the way that it has found, and Deno does not look at the dates
 * of an authority.
 *
 * There may be several ways, as where an authority was renewed: the one that lasts longest counts.
 *
 * @module
 */
import { X509Certificate } from "node:crypto";
import { orElse } from "../../or_else.ts";

/** Both in milliseconds since 1970. */
export interface Validity {
  readonly startsAtMs: number;
  readonly expiresAtMs: number;
}

/** That of a chain. */
export interface ChainValidity extends Validity {
  /** The authorities on the way that counts, from the lowest up. */
  readonly signers: readonly X509Certificate[];
}

/** What a chain is judged by. */
export interface ChainOptions {
  readonly authorities: readonly X509Certificate[];
  readonly nowMs: number;
}

/** The validity of the first of these certificates, DER; null where no authority vouches. */
export function chainValidity(
  chain: readonly Uint8Array[],
  { authorities, nowMs }: ChainOptions,
): ChainValidity | null {
  const [own] = chain.slice(0, 1).flatMap(readable);
  const between = chain.slice(1).flatMap(readable).filter(({ ca }) => ca);
  /** Null while it is looked at, so that no way goes in a circle. */
  const known = new Map<X509Certificate, ChainValidity | null>();
  const validityOf = (certificate: X509Certificate): ChainValidity | null => {
    if (known.has(certificate)) return known.get(certificate)!;
    known.set(certificate, null);
    const isTrusted = authorities.includes(certificate);
    const above = isRoot(certificate) ? [] : authorities;
    const issuers = isTrusted ? above : [...authorities, ...between];
    const ways = issuers.filter((issuer) => hasSigned(issuer, certificate)).flatMap((issuer) => {
      const way = validityOf(issuer);
      return way === null ? [] : { ...way, signers: [issuer, ...way.signers] };
    });
    const begun = ways.filter(({ startsAtMs }) => startsAtMs <= nowMs);
    const [best] = (begun.length > 0 ? begun : ways).sort((a, b) => b.expiresAtMs - a.expiresAtMs);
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

/** Whether it names itself as its issuer. */
export function isRoot({ subject, issuer }: X509Certificate): boolean {
  return subject === issuer;
}

/** These are bytes of the other side: an error here would end the process. */
function readable(raw: Uint8Array): X509Certificate[] {
  return orElse(() => [new X509Certificate(raw)], []);
}

/** Whether the key of `issuer` has signed it. */
export function hasSigned(issuer: X509Certificate, certificate: X509Certificate): boolean {
  try {
    return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  } catch {
    // A key of a kind that this runtime does not know.
    return false;
  }
}
