/**
 * Parsing and formatting of `HOST:PORT` addresses.
 *
 * @module
 */
import type { Address } from "./types.ts";

/** An IPv6 host is stored without brackets. */
export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

export const PORT_MAX = 65_535;

export const NOT_IPV6 = "the text in brackets is not an IPv6 address";
export const INVALID_HOST_NAME = "the host name contains an invalid character";

/** Splits `text` without validating the parts. Returns null if it has no `:PORT` suffix. */
export function splitAtPort(text: string): HostAndPort & { readonly isBracketed: boolean } | null {
  const match = /^(?:\[([^\]]*)\]|(.*)):(\d+)$/.exec(text);
  if (match === null) return null;
  const isBracketed = match[1] !== undefined;
  return { host: match[1] ?? match[2] ?? "", port: Number(match[3]), isBracketed };
}

/** Returns the reason why `host` cannot be the host of an address, or null if it can. */
export function hostFault(host: string, isBracketed: boolean): string | null {
  if (host === "") return "the host is missing";
  if (isBracketed) return /^[0-9A-Fa-f:.]+(?:%[\w.-]+)?$/.test(host) ? null : NOT_IPV6;
  if (host.includes(":")) return "an IPv6 address needs brackets";
  return /[\s[\]]/.test(host) ? INVALID_HOST_NAME : null;
}

/**
 * Splits `HOST:PORT` into its host and port. Returns null if the address is invalid. An IPv6 host
 * must be in brackets.
 */
export function splitAddress(address: Address): HostAndPort | null {
  const parts = splitAtPort(address);
  if (parts === null) return null;
  const { host, port, isBracketed } = parts;
  const isValid = hostFault(host, isBracketed) === null && port >= 1 && port <= PORT_MAX;
  return isValid ? { host, port } : null;
}

/** Returns the host of `HOST:PORT`, or the whole string if it has no port. */
export function hostOf(address: string): string {
  return splitAtPort(address)?.host ?? address;
}

/** True if `text` has only characters that a host name may contain. An IPv4 address passes too. */
export function isHostName(text: string): boolean {
  return /^[\w.-]+$/.test(text);
}

export function withoutFinalDot(host: string): string {
  return host.replace(/\.$/, "");
}

export const LOOPBACKS: readonly string[] = ["127.0.0.1", "::1"];

export function isLocalhost(host: string): boolean {
  return /^localhost\.?$/i.test(host);
}

const IPV4_LOOPBACK = /^(?:::ffff:)?127(?:\.(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)){3}$/i;
const IPV6_LOOPBACK = /^(?:0*:){2,7}0*1$/;

/**
 * True for a loopback IP address and for `localhost`. Any other name, even `127.example`, can
 * resolve to a network address.
 */
export function isLoopbackHost(host: string): boolean {
  return isLocalhost(host) || IPV4_LOOPBACK.test(host) || IPV6_LOOPBACK.test(host);
}

/** Like `isLoopbackHost`, but also true for aliases such as `ip6-localhost`. */
export function isLoopbackOrAlias(host: string): boolean {
  return isLoopbackHost(host) || /(?:^|[.-])(?:localhost|loopback)\d?(?:\.|$)/i.test(host);
}

export function joinAddress({ host, port }: HostAndPort): Address {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
