/**
 * Checks the peer's certificate after a TLS handshake, and explains a failure.
 *
 * The runtimes' error codes differ and are imprecise, so the cause is read from the certificate if
 * possible. The text names the certificate's subject, because both sides of the connection see it.
 *
 * The dates, the issuer and the revocation list are checked for every connection, because the
 * runtime skips its own verification for a resumed session.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { RefusalCode } from "../../base/reason_codes.ts";
import { ANY_NODE_HOST, isSecretAuthority } from "../../base/secret_names.ts";
import type { PeerCertificate } from "../../base/runtime/runtime.ts";
import { chainValidity, type Validity } from "./chain_validity.ts";
import {
  chainOf,
  commonNameOf,
  type DistinguishedName,
  hasExtensions,
  keyUsageAllows,
  type RawCertificate,
  readPeerCertificate,
  type TlsSide,
} from "./peer_certificate.ts";
import { recordVerification } from "./peer_trust.ts";
import { noteVerified, wasVerified, wasVerifiedBySameCas } from "./verified_certificates.ts";

export interface TlsFailure {
  readonly code: string;
  readonly reason: string;
  readonly reasonCode?: RefusalCode | undefined;
}

/** `text` completes the sentence "the certificate of NAME …". */
type CertificateProblemText = readonly [text: string, reasonCode?: RefusalCode];

const CLOCK_QUESTION = "is the clock of a machine wrong?";

/** The trusted CAs and the revoked ids at the start of a handshake. */
export interface TrustSettings {
  readonly authorities: readonly X509Certificate[];
  readonly revoked: ReadonlySet<string>;
  /**
   * True if `authorities` is empty because the CAs were not parsed. That is enough for the CAs of a
   * secret after a full handshake: they are roots that never expire, so a second verification of
   * the chain would add nothing to that of the runtime.
   */
  readonly leavesChainToRuntime?: boolean;
}

/** The outcome of a TLS handshake, as the runtime reports it. */
export interface TlsHandshakeOutcome extends TrustSettings {
  /** The peer's chain. Null or an empty object if the peer presented none. */
  readonly peerChain: Partial<RawCertificate> | null | undefined;
  /** The runtime's verification error code, or null if the runtime trusts the peer. */
  readonly verifyError: string | null;
  /** `verifyError` is meaningless for a resumed session. */
  readonly isResumed: boolean;
  /** The role of the peer. */
  readonly side: TlsSide;
  /** The dialed host name, if the peer is the listener. */
  readonly host?: string;
}

/**
 * Verifies the peer's certificate after a TLS handshake. Returns it, or the reason to reject it.
 */
export function checkHandshake(handshake: TlsHandshakeOutcome): PeerCertificate | TlsFailure {
  const { verifyError, side, isResumed, authorities } = handshake;
  const chain = chainOf(handshake.peerChain);
  const [shown] = chain;
  if (shown === undefined) {
    const reason = `the ${side === "dialer" ? "client" : side} presented no certificate`;
    return { ...certificateFailure(reason), reasonCode: "certificate_missing" };
  }
  const certificate = readPeerCertificate(shown);
  const name = certificate.commonName || certificate.hosts[0] || "?";
  const refuse = (...[problem, reasonCode]: CertificateProblemText): TlsFailure => ({
    ...certificateFailure(`the certificate of "${name}" ${problem}`),
    ...(reasonCode && { reasonCode }),
  });
  const refuseFor = (verifyError: string): TlsFailure =>
    refuse(...rejectionReason({ ...handshake, verifyError }, chain, certificate));
  if (!hasExtensions(shown.raw)) {
    return refuse(
      "has no X.509 extensions for host names and key usage: issue a version 3 certificate " +
        "with these extensions",
    );
  }
  if (verifyError !== null) return refuseFor(verifyError);
  if (certificate.ids?.some((id) => handshake.revoked.has(id))) {
    return refuse("has been revoked", "certificate_revoked");
  }
  const isChainVerified = handshake.leavesChainToRuntime === true && !isResumed;
  if (authorities.length === 0 && !isChainVerified) return refuseFor("UNABLE_TO_VERIFY");
  const nowMs = Date.now();
  const raws = chain.map(({ raw }) => raw);
  // Without known signers, a change of the secrets verifies the certificate again.
  const found = isChainVerified
    ? { ...chainValidityPeriod(chain), signers: [] }
    : chainValidity(raws, { authorities, nowMs });
  const peer = { raw: shown.raw, side, authorities };
  // Deno's crypto API cannot verify some signatures that its TLS handshake accepts, such as
  // RSA-PSS. If `chainValidity` finds no trusted chain, rely on a full handshake with the same CAs.
  const validity = found ??
    (!isResumed || wasVerifiedBySameCas(peer) ? chainValidityPeriod(chain) : null);
  if (validity === null) return refuseFor("UNABLE_TO_VERIFY");
  if (validity.expiresAtMs <= nowMs) return refuseFor("EXPIRED");
  if (validity.startsAtMs > nowMs) return refuseFor("NOT_YET_VALID");
  if (isResumed && !wasVerified(peer)) {
    return refuseFor("unknown TLS session: connect without session resumption");
  }
  noteVerified(peer);
  const verified = { ...certificate, expiresAtMs: validity.expiresAtMs };
  recordVerification(verified, { chain: raws, authorities, signers: found?.signers ?? null });
  return verified;
}

/**
 * Returns the host that a server's certificate must list. If a cluster secret has signed it, the
 * name that all nodes share replaces the dialed host, so balancers and published ports work. This is
 * safe, because only the holders of the secret have server certificates from its CA.
 */
export function expectedHost(dialed: string, issuer: DistinguishedName): string {
  return isSecretAuthority(commonNameOf(issuer)) ? ANY_NODE_HOST : dialed;
}

export function isFailure(result: PeerCertificate | TlsFailure): result is TlsFailure {
  return "reason" in result;
}

function chainValidityPeriod(chain: readonly RawCertificate[]): Validity {
  return {
    startsAtMs: Math.max(...chain.map((one) => Date.parse(one.valid_from))),
    expiresAtMs: Math.min(...chain.map((one) => Date.parse(one.valid_to))),
  };
}

function certificateFailure(reason: string): TlsFailure {
  return { code: "ETLSCERTIFICATE", reason };
}

function rejectionReason(
  { verifyError, side, host, authorities }: TlsHandshakeOutcome & { readonly verifyError: string },
  chain: readonly RawCertificate[],
  { hosts, expiresAtMs }: PeerCertificate,
): CertificateProblemText {
  const shown = chain[0]!;
  const nowMs = Date.now();
  const startsAtMs = Date.parse(shown.valid_from);
  if (expiresAtMs <= nowMs) {
    return [`expired at ${formatIsoTime(expiresAtMs)}`, "certificate_expired"];
  }
  if (startsAtMs > nowMs) {
    return [
      `is not valid before ${formatIsoTime(startsAtMs)}: ${CLOCK_QUESTION}`,
      "certificate_not_yet_valid",
    ];
  }
  if (!keyUsageAllows(side, shown.raw)) {
    const use = side === "dialer" ? "clientAuth" : "serverAuth";
    return [
      `is not valid for a ${side === "dialer" ? "client" : side}: its extended key usage ` +
      `lacks ${use}`,
    ];
  }
  if (/ALTNAME|HOSTNAME/.test(verifyError)) {
    return [`is not valid for "${host}": it lists ${hosts.join(", ") || "no host"}`];
  }
  // A runtime may report an expired or not yet valid CA as unknown, so check the dates.
  const path = chainValidity(chain.map(({ raw }) => raw), { authorities, nowMs });
  if (path === null ? /EXPIRED/.test(verifyError) : path.expiresAtMs <= nowMs) {
    return ["comes from an authority whose own certificate has expired", "authority_expired"];
  }
  if (path === null ? /NOT_YET_VALID/.test(verifyError) : path.startsAtMs > nowMs) {
    return [
      `comes from an authority that is not valid yet: ${CLOCK_QUESTION}`,
      "certificate_not_yet_valid",
    ];
  }
  if (/ISSUER|SELF_SIGNED|UNABLE_TO_VERIFY|SIGNATURE/.test(verifyError)) {
    const issuer = commonNameOf(shown.issuer);
    const trusted = authorities.map(({ subject }) => /^CN=(.*)$/m.exec(subject)?.[1] ?? subject);
    if ([issuer, ...trusted].some(isSecretAuthority)) {
      const expected = trusted.map((name) => `"${name}"`).join(" or ");
      return [`comes from "${issuer}", but the other side expects ${expected}`, "wrong_secret"];
    }
    const text = `comes from "${issuer}", which is none of the trusted authorities; ` +
      issuerAdvice(chain, authorities);
    return [text, "untrusted_authority"];
  }
  const text = `was rejected (${verifyError})`;
  return verifyError === "CERT_NOT_YET_VALID" ? [text, "certificate_not_yet_valid"] : [text];
}

/** Suggests appending the intermediate CA only if that could complete a trusted chain. */
function issuerAdvice(
  chain: readonly RawCertificate[],
  trusted: TlsHandshakeOutcome["authorities"],
): string {
  const [lowest, top] = [chain[0]!, chain.at(-1)!].map(({ issuer }) => commonNameOf(issuer));
  return lowest === top || trusted.some(({ subject }) => subject.split("\n").includes(`CN=${top}`))
    ? "if that is an intermediate CA, append its certificate to the certificate file"
    : `its root CA "${top}" is not trusted either: to trust the certificate, append one of the ` +
      "two CAs to ca.crt";
}

function formatIsoTime(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, -5)}Z`;
}
