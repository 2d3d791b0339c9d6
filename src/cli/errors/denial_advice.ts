/**
 * Advice for "denied" errors, in which a node rejects the client or the client rejects the node's
 * certificate.
 *
 * @module
 */
import { cliText } from "../../base/advice.ts";
import {
  clockFix,
  EXPIRED_AUTHORITY_FIX,
  OTHER_USER_FIX,
} from "../../base/advice/security_advice.ts";
import { requestReportOf } from "../../client/pending/request_report.ts";
import type { DeniedError } from "../../base/errors.ts";
import { isValidityCode, type ReasonCode } from "../../base/reason_codes.ts";
import { SystemClock } from "../../adapters/system_clock.ts";

/** If endpoints give several reasons, the first one listed here wins. */
const FIXES: readonly (readonly [code: ReasonCode, fix: readonly string[]])[] = [
  ["tls_required", [
    "as an operator, set RAFT_SECRET to the cluster secret, or add --secret-file FILE",
    "or connect with a client certificate from raft tls client: --tls-dir DIR or RAFT_TLS_DIR",
  ]],
  ["tls_unsupported", [
    "connect without credentials: unset RAFT_SECRET, RAFT_SECRET_FILE and RAFT_TLS_DIR, and omit " +
    "their flags",
    "or start the nodes with the same credentials: see raft help secret",
    "check that the port does not belong to another program",
  ]],
  ["wrong_secret", [
    "use this cluster's secret, or a credential that it has signed; raft tls check shows the id " +
    "of your secret or certificate",
    "check that the endpoint belongs to the intended cluster: -e HOST:PORT",
  ]],
  ["untrusted_authority", [
    "use a certificate from the cluster's certificate authority (CA); create it on the " +
    "machine that has ca.key: raft tls client NAME --role ROLE",
    "each run of raft tls ca creates a different CA with the same name; check yours: raft tls " +
    "check DIR",
  ]],
  ["certificate_revoked", [
    "issue a certificate with a new key, with the cluster secret or ca.key: raft tls client " +
    "NAME --renew --new-key, or for a node: raft tls issue ID --renew --new-key",
  ]],
  ["certificate_not_yet_valid", [
    "compare the clocks of this machine and the node (date -u), and correct the wrong one",
  ]],
  ["authority_expired", [cliText(EXPIRED_AUTHORITY_FIX)]],
  ["certificate_expired", [
    "renew the certificate with the cluster secret or ca.key: raft tls client NAME --renew, " +
    "or for a node: raft tls issue ID --renew",
    "if the certificate should still be valid, a clock is wrong: run date -u here and on the node",
  ]],
  ["other_user", [OTHER_USER_FIX]],
  ["release_unsupported", ["until the nodes are upgraded, use the binary of their release"]],
  ["wrong_cluster", [
    "correct or omit --cluster, or connect to a node of the intended cluster: -e HOST:PORT",
    "the name can also come from RAFT_CLUSTER or the configuration file: raft config show --explain",
  ]],
];

const DEFAULT_FIX = "check the endpoint, node id, cluster name and credentials";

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
