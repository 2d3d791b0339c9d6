/**
 * Recognizes IP addresses like `net.isIP`, but loads node:net only for text that may be IPv6.
 *
 * @module
 */
import { net } from "../../base/runtime/lazy_builtins.ts";

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)\.){3}(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)$/;

/** Returns 4 or 6, or 0 if `host` is not an IP address. */
export function ipFamily(host: string): number {
  if (host.includes(":")) return net.isIP(host);
  return IPV4.test(host) ? 4 : 0;
}
