/**
 * The rules for a certificate that works on every runtime. `raft tls check` reports each broken rule,
 * and a node does not load a renewed certificate that breaks one.
 *
 * @module
 */
import type { CertificateProfile } from "../../base/runtime/runtime.ts";

/** Some runtimes reject shorter RSA keys. */
const RSA_BITS_MIN = 2048;

/** The key types that all runtimes support, as formatted by {@linkcode describeKey}. */
const KEY_KINDS = /^(?:RSA with|ECDSA P-|Ed25519$)/;

export interface CertificateFault {
  readonly message: string;
  readonly fix: string;
}

export function certificateFaults(
  certificate: CertificateProfile,
  holder: "node" | "client",
): CertificateFault[] {
  const { hosts, isForServers, isForClients, isAuthority } = certificate;
  const isNode = holder === "node";
  const kind = describeKey(certificate);
  const { modulusLength = RSA_BITS_MIN } = certificate.keyAlgorithm;
  const purposes = isNode ? "serverAuth and clientAuth" : "clientAuth";
  /** Each rule is: true if violated, the error message, and what a reissued certificate needs. */
  const rules: readonly (readonly [boolean, string, string])[] = [
    [
      isAuthority,
      "it is a CA certificate, which cannot identify a node or client",
      "CA:FALSE in its basic constraints",
    ],
    [!certificate.isForSigning, "its key is not allowed to sign (key usage)", "digitalSignature"],
    [isNode && !isForServers, "it is for clients only (extended key usage)", purposes],
    [
      !isForClients,
      `it is for servers only${isNode ? ", but nodes also connect as clients" : ""} ` +
      "(extended key usage)",
      purposes,
    ],
    [
      isNode && hosts.length === 0,
      "it has no host name or IP address (subject alternative name)",
      "the host names and IP addresses at which the node is reached",
    ],
    [
      !KEY_KINDS.test(kind),
      `its key type is not supported by every runtime: ${kind}`,
      "ECDSA P-256",
    ],
    [
      modulusLength < RSA_BITS_MIN,
      `its key is too short: ${kind}`,
      `a key of at least ${RSA_BITS_MIN} bits`,
    ],
    [certificate.isSignedWithSha1, "it has an insecure SHA-1 signature", "SHA-256"],
  ];
  return rules.filter(([isBroken]) => isBroken)
    .map(([, message, want]) => ({ message, fix: `reissue the certificate with ${want}` }));
}

export function describeKey({ keyAlgorithm }: CertificateProfile): string {
  const { name, namedCurve, modulusLength } = keyAlgorithm;
  if (modulusLength !== undefined) return `RSA with ${modulusLength} bits`;
  return namedCurve === undefined ? name : `${name} ${namedCurve}`;
}
