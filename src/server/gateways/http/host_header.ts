/**
 * Prevents DNS rebinding. A website can point its own name at this server. The browser then lets
 * that website read the responses, but the `Host` header still has the website's name.
 *
 * @module
 */
import { withoutFinalDot } from "../../../base/address.ts";

const IP_ADDRESS = /^(?:\d{1,3}(?:\.\d{1,3}){3}|\[[\da-f:.]+(?:%[\w.-]+)?\])(?::\d*)?$/i;

/**
 * Returns the reason to reject a request with this `Host` header, or null to accept it. `knownHosts`
 * is called only for a host name.
 */
export function hostHeaderProblem(
  header: string | null,
  knownHosts: () => readonly string[],
): string | null {
  // Browsers always send the header, but HTTP/1.0 health checks may omit it.
  if (header === null || IP_ADDRESS.test(header)) return null;
  const host = normalizeHost(header.replace(/:\d*$/, ""));
  if (host === "localhost") return null;
  if (knownHosts().some((known) => normalizeHost(known) === host)) return null;
  return `The host name "${host}" is not allowed`;
}

function normalizeHost(host: string): string {
  return withoutFinalDot(host.toLowerCase());
}
