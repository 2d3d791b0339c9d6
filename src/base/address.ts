/**
 * Parsing and formatting of `HOST:PORT` addresses.
 *
 * @module
 */
import type { Address } from "./types.ts";

/** A parsed address. An IPv6 host is stored without brackets. */
export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

export const PORT_MAX = 65_535;

/**
 * Splits `text` into host and port without validating them. Returns null if it has no `:PORT`
 * suffix.
 */
export function splitAtPort(text: string): HostAndPort & { readonly isBracketed: boolean } | null {
  const match = /^(?:\[([^\]]*)\]|(.*)):(\d+)$/.exec(text);
  if (match === null) return null;
  const isBracketed = match[1] !== undefined;
  return { host: match[1] ?? match[2] ?? "", port: Number(match[3]), isBracketed };
}

/**
 * Parses `HOST:PORT`, in which HOST is a name, an IPv4 address or a bracketed IPv6 address. Returns
 * null if the address is invalid.
 */
export function splitAddress(address: Address): HostAndPort | null {
  const parts = splitAtPort(address);
  if (parts === null) return null;
  const { host, port, isBracketed } = parts;
  const isHost = (isBracketed ? /^[0-9A-Fa-f:.%]+$/ : /^[^\s:[\]]+$/).test(host);
  return isHost && port >= 1 && port <= PORT_MAX ? { host, port } : null;
}

/** Returns the host part of `address`, or the whole string if it has no port. */
export function hostOf(address: string): string {
  return splitAtPort(address)?.host ?? address;
}

/** Removes the trailing dot of a fully qualified DNS name. */
export function withoutFinalDot(host: string): string {
  return host.replace(/\.$/, "");
}

/** The IP addresses that `localhost` resolves to. */
export const LOOPBACKS: readonly string[] = ["127.0.0.1", "::1"];

/** True if `host` is `localhost`, ignoring case and a trailing dot. */
export function isLocalhost(host: string): boolean {
  return /^localhost\.?$/i.test(host);
}

/** True if `host` is `localhost` or a loopback IP address. */
export function isLoopbackHost(host: string): boolean {
  return isLocalhost(host) || host === "::1" || /^(?:::ffff:)?127\./i.test(host);
}

/**
 * Like `isLoopbackHost`, but also true for conventional loopback aliases such as `ip6-localhost`.
 */
export function isNameOfLoopback(host: string): boolean {
  return isLoopbackHost(host) || /(?:^|[.-])(?:localhost|loopback)\d?(?:\.|$)/i.test(host);
}

/** Formats an address as `HOST:PORT`, with brackets around an IPv6 host. */
export function joinAddress({ host, port }: HostAndPort): Address {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
