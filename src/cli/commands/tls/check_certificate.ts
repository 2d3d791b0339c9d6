/**
 * Checks certificates and keys by the rules that nodes and clients apply: the holder's identity,
 * the allowed usage, the chain of trust and the validity period.
 *
 * @module
 */
import { clockFix, renewalCommand } from "../../../base/advice/security_advice.ts";
import { roleOf } from "../../../server/node/clients/caller.ts";
import type { PrivateKeyForms } from "../../../adapters/tls/private_key.ts";
import { shellQuote } from "../../../base/text/shell_quote.ts";
import {
  formatTimeLeft,
  formatUtcDate,
  isRenewalDue,
} from "../../../wire/security/certificate_expiry.ts";
import { certificateFaults, describeKey } from "../../../wire/security/certificate_rules.ts";
import {
  hostNamedBy,
  hostProblem,
  isForAnyNode,
  nodeNamedBy,
} from "../../../wire/security/node_identity.ts";
import type { Address } from "../../../base/types.ts";
import { type CheckResult, ok, problem, warning } from "../checks/check.ts";
import { ExitCode } from "../../errors/exit_codes.ts";
import type { Certificate } from "../../../server/x509/certificate.ts";
import { authorityFaults, findChain } from "./certificate_chain.ts";

export interface CheckOptions {
  /** The label of the check results, such as `node.crt`. */
  readonly name: string;
  readonly nowMs: number;
  /** Default: derived from the certificate. */
  readonly holder?: "node" | "client" | undefined;
  /** If set, the certificate must be valid for this address's host. */
  readonly address?: Address | undefined;
}

/** A problem that would make a peer reject the connection. */
function deniedCheck(name: string, message: string, ...fix: readonly string[]): CheckResult {
  return problem(name, { message, fix, exit: ExitCode.denied });
}

function describeHolder(certificate: Certificate): string {
  const { commonName, organization, hosts, isForServers } = certificate;
  const id = nodeNamedBy(certificate);
  const cluster = organization === "" ? "" : ` of "${organization}"`;
  const forHosts = hosts.length === 0 ? "" : ` for ${hosts.join(", ")}`;
  if (id !== null) return `node ${id}${cluster}${forHosts}`;
  if (isForAnyNode(certificate) || hostNamedBy(certificate) !== null) {
    return `any node${cluster}${forHosts}`;
  }
  const role = roleOf(certificate) ?? "no role";
  const orNode = isForServers && hosts.length > 0 ? `; also valid as a node${forHosts}` : "";
  return `client "${commonName}"${cluster}, ${role}${orNode}`;
}

function timeLeft({ expiresAtMs }: Certificate, nowMs: number): string {
  if (new Date(expiresAtMs).getUTCFullYear() === 9999) return "never expires";
  return `${formatTimeLeft(expiresAtMs - nowMs)} left, until ${formatUtcDate(expiresAtMs)}`;
}

function renewalAdvice(certificate: Certificate): string {
  const { commonName, isAuthority } = certificate;
  const node = isAuthority ? null : nodeNamedBy(certificate) ?? hostNamedBy(certificate);
  const other = `raft tls ${isAuthority ? "ca" : `client ${shellQuote(commonName)}`} --renew`;
  return `renew it: ${node === null ? other : renewalCommand(node)}; or ask its issuer for a new ` +
    "certificate";
}

function checkValidityPeriod(
  certificate: Certificate,
  { name, nowMs }: CheckOptions,
  holder: string,
): CheckResult {
  const { startsAtMs, expiresAtMs } = certificate;
  if (expiresAtMs <= nowMs) {
    const message = `${holder}: expired on ${formatUtcDate(expiresAtMs)}`;
    return deniedCheck(name, message, renewalAdvice(certificate), clockFix(nowMs));
  }
  if (startsAtMs > nowMs) {
    return deniedCheck(
      name,
      `${holder}: not valid before ${new Date(startsAtMs).toISOString()}`,
      clockFix(nowMs),
    );
  }
  const text = `${holder}; ${timeLeft(certificate, nowMs)}`;
  const isDue = isRenewalDue(certificate, { nowMs, isAuthority: certificate.isAuthority });
  return isDue ? warning(name, text, [renewalAdvice(certificate)]) : ok(name, text);
}

function checkUsage(
  certificate: Certificate,
  { name, holder, address }: CheckOptions,
): CheckResult[] {
  const isNode = holder === "node" || nodeNamedBy(certificate) !== null;
  const hostFault = address === undefined || isForAnyNode(certificate)
    ? null
    : hostProblem(certificate, address);
  const checks = certificateFaults(certificate, isNode ? "node" : "client")
    .map(({ message, fix }) => deniedCheck(name, message, fix));
  if (hostFault === null) return checks;
  const fix = "reissue the certificate with that host, or connect through a host that the " +
    "certificate lists";
  return [...checks, deniedCheck(name, hostFault, fix)];
}

/**
 * Checks the certificate of a node or client. `presented` holds the leaf and any intermediates. If
 * `trusted` is null, the chain is not checked.
 */
export async function checkCertificate(
  presented: readonly Certificate[],
  trusted: readonly Certificate[] | null,
  options: CheckOptions,
): Promise<CheckResult[]> {
  const own = presented[0]!;
  const checks = [
    checkValidityPeriod(own, options, describeHolder(own)),
    ...checkUsage(own, options),
  ];
  return trusted === null ? checks : [...checks, ...await checkChain(presented, trusted, options)];
}

async function checkChain(
  presented: readonly Certificate[],
  trusted: readonly Certificate[],
  options: CheckOptions,
): Promise<CheckResult[]> {
  const name = "chain";
  const chain = await findChain({ presented, trusted });
  const { certificates, untrustedReason } = chain;
  if (untrustedReason !== null) {
    return [deniedCheck(
      name,
      untrustedReason,
      "if an intermediate CA is missing, append its certificate to the node or client certificate",
      "if the root CA is missing, append its certificate to ca.crt on all nodes and clients",
    )];
  }
  const [fault] = authorityFaults(chain);
  if (fault !== undefined) {
    return [deniedCheck(name, fault, "contact the operator of that certificate authority")];
  }
  // `checkAuthorities` checks the dates of the trusted CAs.
  const times = certificates.slice(1).filter((one) => !trusted.includes(one))
    .map((one) => checkValidityPeriod(one, { ...options, name }, `authority "${one.commonName}"`))
    .filter(({ status }) => status !== "ok");
  const strict = certificates.flatMap((one) =>
    one.rfcViolations.map((found) =>
      warning(name, `"${one.commonName}": ${found}`, [
        "raft accepts this certificate, but strict tools such as openssl verify -x509_strict " +
        "reject it",
      ])
    )
  );
  if (times.length + strict.length > 0) return [...times, ...strict];
  const authorities = certificates.slice(1).map(({ commonName }) => `"${commonName}"`);
  return [ok(name, `signed by ${authorities.join(", by ")}, which is trusted`)];
}

export function checkAuthorities(
  trusted: readonly Certificate[],
  options: CheckOptions,
): CheckResult[] {
  return trusted.map((one) => {
    if (one.isAuthority) return checkValidityPeriod(one, options, `authority "${one.commonName}"`);
    return deniedCheck(
      options.name,
      `"${one.commonName}" is not a certificate authority`,
      "replace it with the certificate of the CA that signs the node and client certificates",
    );
  });
}

/** Checks that a private key belongs to one of the certificates. */
export function checkKey(
  { publicKey }: PrivateKeyForms,
  certificates: readonly Certificate[],
  { name, file }: { readonly name: string; readonly file: string },
): CheckResult {
  const own = certificates.find((one) => one.hasKey(publicKey));
  if (own !== undefined) return ok(name, `the key of ${file}, ${describeKey(own)}`);
  return problem(name, {
    message: `this private key does not match ${file}`,
    fix: ["use the certificate and key that were created together"],
    exit: ExitCode.badData,
  });
}
