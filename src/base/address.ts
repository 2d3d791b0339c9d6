/**
 * The two parts of an address.
 *
 * @module
 */
import type { Address } from "./types.ts";

/** A host (IPv6 without brackets) and a port. */
export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/** The largest port there is. */
export const PORT_MAX = 65_535;

/** The parts of an address as they are written; null where no port is. */
export function splitAtPort(text: string): HostAndPort & { readonly isBracketed: boolean } | null {
  const match = /^(?:\[([^\]]*)\]|(.*)):(\d+)$/.exec(text);
  if (match === null) return null;
  const isBracketed = match[1] !== undefined;
  return { host: match[1] ?? match[2] ?? "", port: Number(match[3]), isBracketed };
}

/**
 * Splits `HOST:PORT`, where HOST is a name, an IPv4 address or a bracketed IPv6 address.
 *
 * @param address What to split.
 * @returns The parts, or null if it is no address.
 */
export function splitAddress(address: Address): HostAndPort | null {
  const parts = splitAtPort(address);
  if (parts === null) return null;
  const { host, port, isBracketed } = parts;
  const isHost = (isBracketed ? /^[0-9A-Fa-f:.%]+$/ : /^[^\s:[\]]+$/).test(host);
  return isHost && port >= 1 && port <= PORT_MAX ? { host, port } : null;
}

/** The host of an address; all of what has no port. */
export function hostOf(address: string): string {
  return splitAtPort(address)?.host ?? address;
}

/** Removes the final dot that marks a name as absolute. */
export function withoutFinalDot(host: string): string {
  return host.replace(/\.$/, "");
}

/** What `localhost` stands for. */
export const LOOPBACKS: readonly string[] = ["127.0.0.1", "::1"];

/** Whether a host is `localhost`, however that is written. */
export function isLocalhost(host: string): boolean {
  return /^localhost\.?$/i.test(host);
}

/** Whether only programs of the same machine reach a host. */
export function isLoopbackHost(host: string): boolean {
  return isLocalhost(host) || host === "::1" || /^(?:::ffff:)?127\./i.test(host);
}

/** Whether whoever wrote a host meant loopback, as with `ip6-localhost`: it names no machine. */
export function isNameOfLoopback(host: string): boolean {
  return isLoopbackHost(host) || /(?:^|[.-])(?:localhost|loopback)\d?(?:\.|$)/i.test(host);
}

/** `HOST:PORT`, with brackets where the host is an IPv6 address. */
export function joinAddress({ host, port }: HostAndPort): Address {
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}
