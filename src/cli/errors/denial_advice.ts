/**
 * Advice for where a node refuses a client, or is refused by it. It goes by what was said of the
 * reason, which may come from a node of another version.
 *
 * @module
 */
import { clockFix, commandWords, EXPIRED_AUTHORITY_FIX, TLS_ONLY } from "../../advice.ts";
import { SystemClock } from "../../runtime/system_clock.ts";
import {
  CLOCK_QUESTION,
  EXPIRED_AT,
  EXPIRED_AUTHORITY,
  isAboutDates,
  UNTRUSTED_AUTHORITY,
} from "../../runtime/tls_words.ts";

/** What the reason has in it, and the way out. */
const WAYS_OUT: readonly (readonly [reason: string, fix: readonly string[]])[] = [
  [TLS_ONLY, [
    "give a certificate: --tls-dir DIR or RAFT_TLS_DIR",
    "there is none for you? make one where ca.key is: raft tls client NAME",
  ]],
  ["speaks no TLS", [
    "leave out --tls-dir and RAFT_TLS_DIR, or start the nodes with certificates: see raft help tls",
    "is the port that of another program?",
  ]],
  [UNTRUSTED_AUTHORITY, [
    "take a certificate from the authority of the cluster, made where its ca.key is: raft tls " +
    "client NAME",
    "each raft tls ca makes another authority, although its name is the same: raft tls check DIR",
  ]],
  [CLOCK_QUESTION, [
    "compare the clocks (date -u) of this machine and the node, and set the one that is wrong",
  ]],
  [EXPIRED_AUTHORITY, [commandWords(EXPIRED_AUTHORITY_FIX)]],
  [EXPIRED_AT, [
    "renew it where ca.key is: raft tls client NAME --renew, that of a node: raft tls issue ID " +
    "--renew",
    "is it not that old? then a clock is wrong, perhaps that of the node: see date -u there",
  ]],
  ["the node belongs to cluster", [
    "name that cluster, or leave out --cluster; or ask a node of the one that you mean: -e " +
    "HOST:PORT",
  ]],
];

/** For a reason that nobody here knows. */
const CHECK =
  "check that endpoint, id, cluster name and certificate (--tls-dir) are those you mean";

/** The way out of a refusal, by the reasons that were given. */
export function denialAdvice(reasons: readonly string[]): readonly string[] {
  const known = WAYS_OUT.find(([part]) => reasons.some((reason) => reason.includes(part)));
  const fix = known?.[1] ?? [CHECK];
  // A handshake goes by the clock of the system, whichever one the runtime has.
  return reasons.some(isAboutDates) ? [...fix, clockFix(new SystemClock().wallMs())] : fix;
}
