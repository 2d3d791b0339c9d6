/** Builds and checks the chain from a certificate to a trusted CA, as a TLS peer does. */
import { counted } from "../../../base/text/counted.ts";
import type { Certificate } from "../../../server/x509/certificate.ts";

export interface Chain {
  /** The leaf certificate, followed by each issuer that was found. */
  readonly certificates: readonly Certificate[];
  /** The reason why the chain does not reach a trusted CA, or null if it does. */
  readonly untrustedReason: string | null;
}

export interface ChainParts {
  /** The leaf certificate, followed by the intermediates that are sent with it. */
  readonly presented: readonly Certificate[];
  readonly trusted: readonly Certificate[];
}

/**
 * Follows the issuers of the presented certificate, and determines whether the chain is trusted. It
 * stops at a root CA, at the highest trusted CA, or at a missing issuer.
 */
export async function findChain({ presented, trusted }: ChainParts): Promise<Chain> {
  const certificates = [presented[0]!];
  const pool = [...trusted, ...presented.slice(1)];
  for (;;) {
    const last = certificates.at(-1)!;
    if (last.isRoot) {
      const isTrusted = trusted.some((one) => one.hasKey(last.publicKey));
      const untrustedReason = isTrusted
        ? null
        : `the root CA "${last.commonName}" is not in the list of trusted CAs`;
      return { certificates, untrustedReason };
    }
    const named = pool.filter((one) => one.subject === last.issuer && !certificates.includes(one));
    const signers = await Promise.all(named.map((one) => last.isSignedBy(one)));
    const next = named.find((_, position) => signers[position]);
    const isTop = trusted.includes(last) && (next === undefined || !trusted.includes(next));
    if (isTop) return { certificates, untrustedReason: null };
    if (next === undefined) {
      const untrustedReason = named.length === 0
        ? `the certificate of "${last.issuer}", which issued ${quotedSubjectName(last)}, is missing`
        : `${
          quotedSubjectName(last)
        } was signed by a different key than that of the available CA ` +
          `"${last.issuer}"`;
      return { certificates, untrustedReason };
    }
    certificates.push(next);
  }
}

function quotedSubjectName({ commonName, subject }: Certificate): string {
  return `"${commonName || subject}"`;
}

/** Returns a message for each issuer in the chain that was not allowed to sign. */
export function authorityFaults({ certificates }: Chain): string[] {
  return certificates.slice(1).flatMap((one, below) => {
    if (!one.isAuthority) {
      return [`${quotedSubjectName(one)} signed a certificate, but is not a CA`];
    }
    if (!one.canSignCertificates) {
      return [`${quotedSubjectName(one)} is not allowed to sign certificates (key usage)`];
    }
    if (one.pathLengthMax < below) {
      const allowed = counted(one.pathLengthMax, "intermediate CA");
      const subjectText = quotedSubjectName(one);
      return [
        `${subjectText} allows ${allowed} below it (path length), but the chain has ${below}`,
      ];
    }
    return [];
  });
}
