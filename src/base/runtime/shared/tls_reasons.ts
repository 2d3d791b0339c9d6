/**
 * The reasons for a failed TLS handshake, in words. Runtimes tell them by codes of their own,
 * several of them for one cause, and not all tell an expired certificate from a foreign one. So
 * what can be seen in the certificate is read there. The words name its holder, for both sides read
 * them.
 *
 * That a runtime trusts the other side is not enough: it looks at nothing where a session is
 * resumed. So dates and issuer are judged here, whenever a connection begins.
 *
 * @module
 */
import type { X509Certificate } from "node:crypto";
import type { RefusalCode } from "../../reason_codes.ts";
import type { PeerCertificate } from "../runtime.ts";
import { chainValidity, type Validity } from "./chain_validity.ts";
import {
  chainOf,
  commonNameOf,
  hasExtensions,
  isFor,
  type RawCertificate,
  readPeerCertificate,
  type Side,
} from "./peer_certificate.ts";
import { noteVerified, wasVerified, wasVerifiedAlike } from "./verified_certificates.ts";

/** Why there is no connection: the code of a NetworkError, and the reason behind it. */
export interface TlsFailure {
  readonly code: string;
  readonly reason: string;
  readonly reasonCode?: RefusalCode | undefined;
}

/** What is wrong with a certificate: the end of a sentence about it, and the code if it has one. */
type Problem = readonly [text: string, reasonCode?: RefusalCode];

const CLOCK_QUESTION = "is the clock of a machine wrong?";

/** What a runtime says at the end of a handshake. */
export interface Handshake {
  /** The certificate of the other side, with its chain; null or an empty object for none. */
  readonly shown: Partial<RawCertificate> | null | undefined;
  /** The runtime's word for what is wrong; null where it trusts the other side. */
  readonly verdict: string | null;
  /** Whether a session of before was resumed: the verdict says nothing then. */
  readonly isResumed: boolean;
  /** Those that this side trusts now. */
  readonly authorities: readonly X509Certificate[];
  /** The side that the other one is on. */
  readonly side: Side;
  /** The name that a listener was dialed by. */
  readonly host?: string;
}

/** Who the other side is, or why it is not let in. */
export function judgeHandshake(handshake: Handshake): PeerCertificate | TlsFailure {
  const { verdict, side, isResumed, authorities } = handshake;
  const chain = chainOf(handshake.shown);
  const [shown] = chain;
  if (shown === undefined) {
    return refusal(`the ${side === "dialer" ? "client" : side} presented no certificate`);
  }
  const certificate = readPeerCertificate(shown);
  const name = certificate.commonName || certificate.hosts[0] || "?";
  const refuse = (...[problem, reasonCode]: Problem): TlsFailure => ({
    ...refusal(`the certificate of "${name}" ${problem}`),
    ...(reasonCode && { reasonCode }),
  });
  const refuseFor = (verdict: string): TlsFailure =>
    refuse(...whyRefused({ ...handshake, verdict }, chain, certificate));
  if (!hasExtensions(shown.raw)) {
    return refuse(
      "has no X.509 extensions for host names and key usage: issue a version 3 certificate " +
        "with these extensions",
    );
  }
  if (verdict !== null) return refuseFor(verdict);
  if (authorities.length === 0) return refuseFor("UNABLE_TO_VERIFY");
  const nowMs = Date.now();
  const found = chainValidity(chain.map(({ raw }) => raw), { authorities, nowMs });
  const showing = { raw: shown.raw, side, authorities };
  // A handshake knows more kinds of signatures than Deno checks for a program, such as RSA-PSS.
  const validity = found ?? (!isResumed || wasVerifiedAlike(showing) ? validityOfAll(chain) : null);
  if (validity === null) return refuseFor("UNABLE_TO_VERIFY");
  if (validity.expiresAtMs <= nowMs) return refuseFor("EXPIRED");
  if (validity.startsAtMs > nowMs) return refuseFor("NOT_YET_VALID");
  if (isResumed && !wasVerified(showing)) {
    return refuseFor("unknown TLS session: connect without session resumption");
  }
  noteVerified(showing);
  return { ...certificate, expiresAtMs: validity.expiresAtMs };
}

/** Whether a judgement lets nobody in. */
export function isFailure(judgement: PeerCertificate | TlsFailure): judgement is TlsFailure {
  return "reason" in judgement;
}

function validityOfAll(chain: readonly RawCertificate[]): Validity {
  return {
    startsAtMs: Math.max(...chain.map((one) => Date.parse(one.valid_from))),
    expiresAtMs: Math.min(...chain.map((one) => Date.parse(one.valid_to))),
  };
}

function refusal(reason: string): TlsFailure {
  return { code: "ETLSCERTIFICATE", reason };
}

/** What is wrong with a certificate that is not trusted. */
function whyRefused(
  { verdict, side, host, authorities }: Handshake & { readonly verdict: string },
  chain: readonly RawCertificate[],
  { hosts, expiresAtMs }: PeerCertificate,
): Problem {
  const shown = chain[0]!;
  const nowMs = Date.now();
  const startsAtMs = Date.parse(shown.valid_from);
  if (expiresAtMs <= nowMs) return [`expired at ${timeOf(expiresAtMs)}`, "certificate_expired"];
  if (startsAtMs > nowMs) {
    return [
      `is not valid before ${timeOf(startsAtMs)}: ${CLOCK_QUESTION}`,
      "certificate_not_yet_valid",
    ];
  }
  if (!isFor(side, shown.raw)) {
    const use = side === "dialer" ? "clientAuth" : "serverAuth";
    return [
      `is not valid for a ${side === "dialer" ? "client" : side}: its extended key usage ` +
      `lacks ${use}`,
    ];
  }
  if (/ALTNAME|HOSTNAME/.test(verdict)) {
    return [`is not valid for "${host}": it lists ${hosts.join(", ") || "no host"}`];
  }
  // A runtime may call an authority unknown that is out of its time.
  const way = chainValidity(chain.map(({ raw }) => raw), { authorities, nowMs });
  if (way === null ? /EXPIRED/.test(verdict) : way.expiresAtMs <= nowMs) {
    return ["comes from an authority whose own certificate has expired", "authority_expired"];
  }
  if (way === null ? /NOT_YET_VALID/.test(verdict) : way.startsAtMs > nowMs) {
    return [
      `comes from an authority that is not valid yet: ${CLOCK_QUESTION}`,
      "certificate_not_yet_valid",
    ];
  }
  if (/ISSUER|SELF_SIGNED|UNABLE_TO_VERIFY|SIGNATURE/.test(verdict)) {
    const text = `comes from "${commonNameOf(shown.issuer)}", which is none of the trusted ` +
      `authorities; ${whatIsMissing(chain, authorities)}`;
    return [text, "untrusted_authority"];
  }
  const text = `was rejected (${verdict})`;
  return verdict === "CERT_NOT_YET_VALID" ? [text, "certificate_not_yet_valid"] : [text];
}

/** Who has shown an intermediate authority is not told to show it. */
function whatIsMissing(
  chain: readonly RawCertificate[],
  trusted: Handshake["authorities"],
): string {
  const [lowest, top] = [chain[0]!, chain.at(-1)!].map(({ issuer }) => commonNameOf(issuer));
  return lowest === top || trusted.some(({ subject }) => subject.split("\n").includes(`CN=${top}`))
    ? "if that is an intermediate CA, append its certificate to the certificate file"
    : `its root CA "${top}" is not trusted either: to trust the certificate, append one of the ` +
      "two CAs to ca.crt";
}

function timeOf(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, -5)}Z`;
}
