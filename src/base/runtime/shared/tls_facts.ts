/**
 * The facts of this side's certificates, read before anybody else sees them: whether the key is
 * theirs, whom they name, and when they end.
 *
 * @module
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { type CertificateFacts, NetworkError, type TlsFacts, type TlsOptions } from "../runtime.ts";
import { chainValidity, isRoot } from "./chain_validity.ts";
import { readPeerCertificate } from "./peer_certificate.ts";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^]*?-----END CERTIFICATE-----/g;

/**
 * What the certificates say.
 *
 * @throws {NetworkError} `ERR_TLS_OPTIONS` where they cannot be used.
 */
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
  // While an authority is replaced both are listed: the one that counts is that of this side.
  // The file may go on above it, where it is an intermediate one.
  const issuers = chain.map((below) => authorities.filter((one) => below.checkIssued(one)))
    .findLast(({ length }) => length > 0) ?? [];
  const way = chainValidity(chain.map(({ raw }) => raw), { authorities, nowMs: Date.now() });
  const ends = (issuers.length > 0 ? issuers : authorities).map(factsOf);
  return {
    own: factsOf(own),
    // Where one between ends before, so does what it vouches for.
    expiresAtMs: Math.min(...chain.map((one) => Date.parse(one.validTo))),
    authority: ends.reduce((last, one) => one.expiresAtMs > last.expiresAtMs ? one : last),
    isTrusted: issuers.length > 0,
    signers: (way?.signers ?? chain.slice(1)).map(factsOf),
  };
}

/**
 * The authorities of a PEM text; throws as {@linkcode readTlsFacts} does. The certificate of a node
 * or a client among them is left out: Deno would let it sign others.
 */
export function readAuthorities(ca: string): X509Certificate[] {
  // An old root does not say that it is an authority.
  return readAll("certificate authority", ca).filter((one) => one.ca || isRoot(one));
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
