/**
 * Parses and validates the local certificates before they are used in a handshake.
 *
 * @module
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import {
  type CertificateFacts,
  type CertificateProfile,
  NetworkError,
  type TlsFacts,
  type TlsOptions,
} from "../../base/runtime/runtime.ts";
import { chainValidity, isRoot } from "./chain_validity.ts";
import {
  isSignedWithSha1,
  keyMaySign,
  keyUsageAllows,
  readPeerCertificate,
} from "./peer_certificate.ts";
import { createTrustCheck } from "./peer_trust.ts";
import type { TrustSettings } from "./tls_reasons.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g;

/**
 * Parses this side's certificates and key, and returns facts such as their expiry and issuer.
 * Throws a `NetworkError` with the code `ERR_TLS_OPTIONS` if the certificates are unusable.
 */
export function readTlsFacts({ ca, certificate, key }: TlsOptions): TlsFacts {
  const chain = parsePemCertificates("certificate", certificate);
  const authorities = parsePemCertificates("certificate authority", ca);
  const own = chain[0]!;
  const privateKey = parsePemOrThrow("private key", () => createPrivateKey(key));
  if (!own.checkPrivateKey(privateKey)) {
    throw unusableCertificatesError(
      chain.some((one) => one.checkPrivateKey(privateKey))
        ? "the certificate that matches the private key must come first in its file"
        : "the private key does not match the certificate",
    );
  }
  // Find the CAs that issued the local chain. During a rotation the CA file also lists others. The
  // issuer may be an intermediate CA, so the certificate file may continue above it.
  const issuers = chain.map((below) => authorities.filter((one) => below.checkIssued(one)))
    .findLast(({ length }) => length > 0) ?? [];
  const path = chainValidity(chain.map(({ raw }) => raw), { authorities, nowMs: Date.now() });
  const ends = (issuers.length > 0 ? issuers : authorities).map(extractCertificateFacts);
  const facts = extractCertificateFacts(own);
  return {
    own: facts,
    profile: {
      hosts: facts.hosts,
      isForServers: facts.isForServers,
      isForClients: keyUsageAllows("dialer", own.raw),
      isForSigning: keyMaySign(own.raw),
      isAuthority: own.ca,
      keyAlgorithm: keyAlgorithmOf(privateKey),
      isSignedWithSha1: isSignedWithSha1(own.raw),
    },
    expiresAtMs: Math.min(...chain.map((one) => Date.parse(one.validTo))),
    authority: ends.reduce((last, one) => one.expiresAtMs > last.expiresAtMs ? one : last),
    isTrusted: issuers.length > 0,
    signers: (path?.signers ?? chain.slice(1)).map(extractCertificateFacts),
    trusts: createTrustCheck(authorities.filter(isCaCertificate)),
  };
}

/** Maps the names of node:crypto for key types and curves to those of the Web Crypto API. */
const WEB_NAMES: Readonly<Record<string, string>> = {
  ec: "ECDSA",
  ed25519: "Ed25519",
  prime256v1: "P-256",
  secp384r1: "P-384",
  secp521r1: "P-521",
};

function keyAlgorithmOf(key: KeyObject): CertificateProfile["keyAlgorithm"] {
  const type = key.asymmetricKeyType ?? "unknown";
  const { namedCurve, modulusLength } = key.asymmetricKeyDetails ?? {};
  return {
    name: WEB_NAMES[type] ?? type,
    namedCurve: namedCurve && (WEB_NAMES[namedCurve] ?? namedCurve),
    modulusLength,
  };
}

/** Returns the trusted CAs and the revoked ids from the TLS options. */
export function readTrust({ ca, revoked }: TlsOptions): TrustSettings {
  return { authorities: readAuthorities(ca), revoked: new Set(revoked) };
}

/**
 * Parses the CA certificates in a PEM text. Skips node and client certificates, because Deno would
 * accept them as issuers.
 */
export function readAuthorities(ca: string): X509Certificate[] {
  return parsePemCertificates("certificate authority", ca).filter(isCaCertificate);
}

/** An old root certificate may not have the CA flag. */
function isCaCertificate(certificate: X509Certificate): boolean {
  return certificate.ca || isRoot(certificate);
}

function extractCertificateFacts(certificate: X509Certificate): CertificateFacts {
  const { validFrom, validTo, raw } = certificate;
  const [subject, issuer] = [parseName(certificate.subject), parseName(certificate.issuer)];
  const parts = { subject, issuer, "valid_from": validFrom, "valid_to": validTo, raw };
  return { ...readPeerCertificate(parts), startsAtMs: Date.parse(validFrom) };
}

/** Parses a distinguished name that has one `TYPE=VALUE` on each line. */
function parseName(text: string): Record<string, string[]> {
  const names: Record<string, string[]> = {};
  for (const line of text.split("\n")) {
    const [type = "", ...name] = line.split("=");
    (names[type] ??= []).push(name.join("="));
  }
  return names;
}

function parsePemCertificates(what: string, text: string): X509Certificate[] {
  const parts = text.match(CERTIFICATE) ?? [];
  if (parts.length === 0) throw unusableCertificatesError(`the ${what} is not valid PEM`);
  return parts.map((part) => parsePemOrThrow(what, () => new X509Certificate(part)));
}

function parsePemOrThrow<Result>(what: string, parse: () => Result): Result {
  try {
    return parse();
  } catch (cause) {
    throw unusableCertificatesError(`the ${what} is not valid PEM`, cause);
  }
}

function unusableCertificatesError(reason: string, cause?: unknown): NetworkError {
  return new NetworkError("ERR_TLS_OPTIONS", `Cannot use the certificates: ${reason}`, { cause });
}
