/**
 * The certificates that the runtime has trusted in a whole handshake. Deno hands out sessions
 * whatever it is told, also to whoever it does not trust, and trusts everybody who resumes one: so
 * only these may. A session is good at every port of the process, and so is this list.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { VERIFIED_CERTIFICATES_MAX } from "../../limits.ts";
import type { Side } from "./peer_certificate.ts";

/** The one that was seen longest ago is the first. */
const verified = new Set<string>();

/** Notes that the runtime has trusted a certificate, DER, on that side. */
export function noteVerified(side: Side, certificate: Uint8Array): void {
  const key = keyOf(side, certificate);
  verified.delete(key);
  verified.add(key);
  if (verified.size > VERIFIED_CERTIFICATES_MAX) verified.delete(verified.values().next().value!);
}

/** Whether it has. */
export function wasVerified(side: Side, certificate: Uint8Array): boolean {
  return verified.has(keyOf(side, certificate));
}

function keyOf(side: Side, certificate: Uint8Array): string {
  return createHash("sha256").update(side).update(certificate).digest("base64");
}
