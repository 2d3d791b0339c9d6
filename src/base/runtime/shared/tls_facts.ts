/**
 * Parses and validates the local certificates before they are used in a handshake.
 *
 * @module
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { type CertificateFacts, NetworkError, type TlsFacts, type TlsOptions } from "../runtime.ts";
import { chainValidity, isRoot } from "./chain_validity.ts";
import { readPeerCertificate } from "./peer_certificate.ts";
import { trustIn } from "./peer_trust.ts";
import type { Trust } from "./tls_reasons.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g;

/** Throws a `NetworkError` with the code `ERR_TLS_OPTIONS` if the certificates are unusable. */
export function readTlsFacts({ ca, certificate, key }: TlsOptions): TlsFacts {
  const chain = readAll("certificate", certificate);
  const authorities = readAll("certificate authority", ca);
  const own = chain[0]!;
  const privateKey = read("private key", () => createPrivateKey(key));
  if (!own.checkPrivateKey(privateKey)) {
    throw unusable(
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
  const ends = (issuers.length > 0 ? issuers : authorities).map(factsOf);
  return {
    own: factsOf(own),
    expiresAtMs: Math.min(...chain.map((one) => Date.parse(one.validTo))),
    authority: ends.reduce((last, one) => one.expiresAtMs > last.expiresAtMs ? one : last),
    isTrusted: issuers.length > 0,
    signers: (path?.signers ?? chain.slice(1)).map(factsOf),
    trusts: trustIn(authorities.filter(isAuthority)),
  };
}

export function readTrust({ ca, revoked }: TlsOptions): Trust {
  return { authorities: readAuthorities(ca), revoked: new Set(revoked) };
}

/** Skips node and client certificates, because Deno would accept them as issuers. */
export function readAuthorities(ca: string): X509Certificate[] {
  return readAll("certificate authority", ca).filter(isAuthority);
}

/** An old root certificate may not have the CA flag. */
function isAuthority(certificate: X509Certificate): boolean {
  return certificate.ca || isRoot(certificate);
}

function factsOf(certificate: X509Certificate): CertificateFacts {
  const { subject, validFrom, validTo, raw } = certificate;
  const names: Record<string, string[]> = {};
  for (const line of subject.split("\n")) {
    const [type = "", ...name] = line.split("=");
    (names[type] ??= []).push(name.join("="));
  }
  const parts = { subject: names, "valid_from": validFrom, "valid_to": validTo, raw };
  return { ...readPeerCertificate(parts), startsAtMs: Date.parse(validFrom) };
}

function readAll(what: string, text: string): X509Certificate[] {
  const parts = text.match(CERTIFICATE) ?? [];
  if (parts.length === 0) throw unusable(`the ${what} is not valid PEM`);
  return parts.map((part) => read(what, () => new X509Certificate(part)));
}

function read<Result>(what: string, parse: () => Result): Result {
  try {
    return parse();
  } catch (cause) {
    throw unusable(`the ${what} is not valid PEM`, cause);
  }
}

function unusable(reason: string, cause?: unknown): NetworkError {
  return new NetworkError("ERR_TLS_OPTIONS", `Cannot use the certificates: ${reason}`, { cause });
}
