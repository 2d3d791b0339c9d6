/**
 * The certificates that the runtime has trusted in a whole handshake. Deno hands out sessions
 * whatever it is told, also to whoever it does not trust, and trusts everybody who resumes one: so
 * only these may. A session is good at every port of the process, and so is this list.
 *
 * @module
 */
import { createHash, type X509Certificate } from "node:crypto";
import { VERIFIED_CERTIFICATES_MAX } from "../../limits.ts";
import type { Side } from "./peer_certificate.ts";

/** A certificate as it was shown. */
export interface Showing {
  /** DER. */
  readonly raw: Uint8Array;
  readonly side: Side;
  /** Those that were trusted then. */
  readonly authorities: readonly X509Certificate[];
}

/** A digest of the authorities by one of the certificate; that seen longest ago is the first. */
const verified = new Map<string, string>();

/** Notes that it was trusted. */
export function noteVerified(showing: Showing): void {
  const key = keyOf(showing);
  verified.delete(key);
  verified.set(key, authoritiesOf(showing));
  if (verified.size > VERIFIED_CERTIFICATES_MAX) verified.delete(verified.keys().next().value!);
}

/** Whether it was, by whichever authorities. */
export function wasVerified(showing: Showing): boolean {
  return verified.has(keyOf(showing));
}

/** Whether it was, the last time by these very authorities. */
export function wasVerifiedAlike(showing: Showing): boolean {
  return verified.get(keyOf(showing)) === authoritiesOf(showing);
}

function keyOf({ side, raw }: Showing): string {
  return createHash("sha256").update(side).update(raw).digest("base64");
}

function authoritiesOf({ authorities }: Showing): string {
  const sum = createHash("sha256");
  for (const { raw } of authorities) sum.update(raw);
  return sum.digest("base64");
}
