/**
 * Advice for where a node refuses a client, or is refused by it.
 *
 * @module
 */
import { clockFix, commandWords, EXPIRED_AUTHORITY_FIX } from "../../advice.ts";
import { requestReportOf } from "../../client/pending/request_report.ts";
import type { DeniedError } from "../../errors.ts";
import { isAboutDates, type ReasonCode } from "../../reason_codes.ts";
import { SystemClock } from "../../runtime/system_clock.ts";

/** The advice for each reason. If endpoints give several reasons, the first listed here wins. */
const WAYS_OUT: readonly (readonly [code: ReasonCode, fix: readonly string[]])[] = [
  ["tls_required", [
    "give a certificate: --tls-dir DIR or RAFT_TLS_DIR",
    "there is none for you? make one where ca.key is: raft tls client NAME",
  ]],
  ["tls_unsupported", [
    "leave out --tls-dir and RAFT_TLS_DIR, or start the nodes with certificates: see raft help tls",
    "is the port that of another program?",
  ]],
  ["untrusted_authority", [
    "take a certificate from the authority of the cluster, made where its ca.key is: raft tls " +
    "client NAME",
    "each raft tls ca makes another authority, although its name is the same: raft tls check DIR",
  ]],
  ["certificate_not_yet_valid", [
    "compare the clocks (date -u) of this machine and the node, and set the one that is wrong",
  ]],
  ["authority_expired", [commandWords(EXPIRED_AUTHORITY_FIX)]],
  ["certificate_expired", [
    "renew it where ca.key is: raft tls client NAME --renew, that of a node: raft tls issue ID " +
    "--renew",
    "is it not that old? then a clock is wrong, perhaps that of the node: see date -u there",
  ]],
  ["wrong_cluster", [
    "name that cluster, or leave out --cluster; or ask a node of the one that you mean: -e " +
    "HOST:PORT",
  ]],
];

/** For a reason that nobody here knows. */
const CHECK =
  "check that endpoint, id, cluster name and certificate (--tls-dir) are those you mean";

/** The way out of a refusal, by the reasons that were given. */
export function denialAdvice(reasons: readonly (ReasonCode | undefined)[]): readonly string[] {
  const known = WAYS_OUT.find(([code]) => reasons.includes(code));
  const fix = known?.[1] ?? [CHECK];
  // A handshake goes by the clock of the system, whichever one the runtime has.
  return reasons.some(isAboutDates) ? [...fix, clockFix(new SystemClock().wallMs())] : fix;
}

/** The advice for a denied request, by the reasons of the error and of every endpoint. */
export function denialAdviceFor(error: DeniedError): readonly string[] {
  const observations = requestReportOf(error)?.observations ?? [];
  const reasons = observations.map(({ failure }) => failure?.reasonCode);
  return denialAdvice([error.reasonCode, ...reasons]);
}
