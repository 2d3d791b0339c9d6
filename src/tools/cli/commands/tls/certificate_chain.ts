/**
 * The chain from a certificate to an authority that is trusted, as both sides of a connection look
 * for it.
 *
 * @module
 */
import { counted } from "../../../../base/counted.ts";
import type { Certificate } from "./certificate.ts";

/** Where a certificate leads. */
export interface Chain {
  /** From the certificate itself up to the last that was found. */
  readonly certificates: readonly Certificate[];
  /** Why it leads to no authority that is trusted; null where it does. */
  readonly gap: string | null;
}

/** What a chain is built of. */
export interface ChainParts {
  /** The certificate, and those that are shown with it. */
  readonly shown: readonly Certificate[];
  readonly trusted: readonly Certificate[];
}

/** Goes from one certificate to the one that has signed it, until a root or the last trusted. */
export async function findChain({ shown, trusted }: ChainParts): Promise<Chain> {
  const certificates = [shown[0]!];
  const pool = [...trusted, ...shown.slice(1)];
  for (;;) {
    const last = certificates.at(-1)!;
    if (last.isRoot) {
      const isTrusted = trusted.some((one) => one.hasKey(last.publicKey));
      const gap = isTrusted
        ? null
        : `the root CA "${last.commonName}" is not in the list of trusted CAs`;
      return { certificates, gap };
    }
    const named = pool.filter((one) => one.subject === last.issuer && !certificates.includes(one));
    const signers = await Promise.all(named.map((one) => last.isSignedBy(one)));
    const next = named.find((_, position) => signers[position]);
    const isTop = trusted.includes(last) && (next === undefined || !trusted.includes(next));
    if (isTop) return { certificates, gap: null };
    if (next === undefined) {
      const gap = named.length === 0
        ? `the certificate of "${last.issuer}", which issued ${nameOf(last)}, is missing`
        : `${nameOf(last)} was signed by a different key than that of the available CA ` +
          `"${last.issuer}"`;
      return { certificates, gap };
    }
    certificates.push(next);
  }
}

function nameOf({ commonName, subject }: Certificate): string {
  return `"${commonName || subject}"`;
}

/** What is wrong with the authorities of a chain, from the lowest up. */
export function authorityFaults({ certificates }: Chain): string[] {
  return certificates.slice(1).flatMap((one, below) => {
    if (!one.isAuthority) return [`${nameOf(one)} signed a certificate, but is not a CA`];
    if (!one.isForCertificates) {
      return [`${nameOf(one)} is not allowed to sign certificates (key usage)`];
    }
    if (one.pathLengthMax < below) {
      const allowed = counted(one.pathLengthMax, "intermediate CA");
      return [
        `${nameOf(one)} allows ${allowed} below it (path length), but the chain has ${below}`,
      ];
    }
    return [];
  });
}
