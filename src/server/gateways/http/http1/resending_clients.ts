/**
 * Recognizes the HTTP clients that send a POST again if a reused connection closes before the
 * response. The node may have applied the first request before it crashed, so a load balancer would
 * then have another node apply it twice. Such a client must therefore never reuse a connection.
 *
 * @module
 */

const RUNTIME = /^(Bun|Deno)\/(\d+)\.(\d+)\.(\d+)/;

type Version = readonly [major: number, minor: number, patch: number];

const FIRST_SAFE_BUN: Version = [1, 3, 14];
/**
 * No later Deno is known to be safe. Versions before 2.9.6 also resend on a new connection, which
 * the node cannot prevent.
 */
const FIRST_RESENDING_DENO: Version = [2, 7, 6];

export function resendsPosts(userAgent: string = ""): boolean {
  const match = RUNTIME.exec(userAgent);
  if (match === null) return false;
  const version: Version = [Number(match[2]), Number(match[3]), Number(match[4])];
  if (match[1] === "Bun") return isBefore(version, FIRST_SAFE_BUN);
  return !isBefore(version, FIRST_RESENDING_DENO);
}

function isBefore(version: Version, other: Version): boolean {
  const at = version.findIndex((part, index) => part !== other[index]);
  return at >= 0 && version[at]! < other[at]!;
}
