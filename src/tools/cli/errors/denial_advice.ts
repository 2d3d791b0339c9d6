/**
 * Advice for "denied" errors, in which a node rejects the client or the client rejects the node's
 * certificate.
 *
 * @module
 */
import { cliText } from "../../../base/advice.ts";
import { clockFix, EXPIRED_AUTHORITY_FIX } from "../../../base/security_advice.ts";
import { requestReportOf } from "../../../client/pending/request_report.ts";
import type { DeniedError } from "../../../base/errors.ts";
import { isValidityCode, type ReasonCode } from "../../../base/reason_codes.ts";
import { SystemClock } from "../../../base/runtime/system_clock.ts";

/** If endpoints give several reasons, the first one listed here wins. */
const FIXES: readonly (readonly [code: ReasonCode, fix: readonly string[]])[] = [
  ["tls_required", [
    "connect with a client certificate: --tls-dir DIR or RAFT_TLS_DIR",
    "if you have none, create one on the machine that has ca.key: raft tls client NAME --role ROLE",
  ]],
  ["tls_unsupported", [
    "omit --tls-dir and unset RAFT_TLS_DIR, or start the nodes with certificates: see raft help " +
    "tls",
    "check that the port does not belong to another program",
  ]],
  ["untrusted_authority", [
    "use a certificate from the cluster's certificate authority (CA); create it on the " +
    "machine that has ca.key: raft tls client NAME --role ROLE",
    "each run of raft tls ca creates a different CA with the same name; check yours: raft tls " +
    "check DIR",
  ]],
  ["certificate_revoked", [
    "issue a certificate with a new key on the machine that has ca.key: raft tls client NAME " +
    "--renew, or for a node: raft tls issue ID --renew",
  ]],
  ["certificate_not_yet_valid", [
    "compare the clocks of this machine and the node (date -u), and correct the wrong one",
  ]],
  ["authority_expired", [cliText(EXPIRED_AUTHORITY_FIX)]],
  ["certificate_expired", [
    "renew the certificate on the machine that has ca.key: raft tls client NAME --renew, " +
    "or for a node: raft tls issue ID --renew",
    "if the certificate should still be valid, a clock is wrong: run date -u here and on the node",
  ]],
  ["wrong_cluster", [
    "correct or omit --cluster, or connect to a node of the intended cluster: -e HOST:PORT",
  ]],
];

const DEFAULT_FIX = "check the endpoint, node id, cluster name and certificate (--tls-dir)";

export function denialAdvice(reasons: readonly (ReasonCode | undefined)[]): readonly string[] {
  const known = FIXES.find(([code]) => reasons.includes(code));
  const fix = known?.[1] ?? [DEFAULT_FIX];
  // The TLS handshake uses the system clock, even if the runtime has a different clock.
  return reasons.some(isValidityCode) ? [...fix, clockFix(new SystemClock().wallMs())] : fix;
}

export function denialAdviceFor(error: DeniedError): readonly string[] {
  const observations = requestReportOf(error)?.observations ?? [];
  const reasons = observations.map(({ failure }) => failure?.reasonCode);
  return denialAdvice([error.reasonCode, ...reasons]);
}
