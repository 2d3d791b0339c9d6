/**
 * Parses addresses from user input. The syntax is that of src/base/address.ts. This file adds the
 * default port, lists, and messages for typing mistakes.
 *
 * @module
 */
import {
  type HostAndPort,
  hostFault,
  INVALID_HOST_NAME,
  isLoopbackHost,
  joinAddress,
  NOT_IPV6,
  PORT_MAX,
  splitAtPort,
} from "../address.ts";
import { MEMBERS_MAX } from "../limits.ts";
import type { Address, NodeId } from "../types.ts";
import { UsageError } from "../usage_error.ts";

export const ADDRESS_FORMS = "HOST:PORT, as in 127.0.0.1:7238, node-1.example:7238 or [::1]:7238";

const PORT_DEFAULT = 7238;

export class AddressError extends UsageError {
  readonly reason: string;

  constructor(text: string, reason: string) {
    super(`Cannot use "${text}" as an address: ${reason}`, { fix: [`expected ${ADDRESS_FORMS}`] });
    this.reason = reason;
  }
}

/**
 * Returns the reason why a valid host is probably mistyped, or null. Only user input is checked for
 * this, because a cluster must still reach a member whose stored address is unusual.
 */
function hostTypo(host: string, isBracketed: boolean): string | null {
  if (isBracketed) return host.includes(":") ? null : NOT_IPV6;
  if (!/^[\d.]+$/.test(host)) return /^\w([\w.-]*\w)?\.?$/.test(host) ? null : INVALID_HOST_NAME;
  const numbers = host.split(".");
  const isIpv4 = numbers.length === 4 && numbers.every((n) => n !== "" && Number(n) <= 255);
  return isIpv4 ? null : "the host is not an IPv4 address";
}

function checkHost(text: string, host: string, isBracketed: boolean): void {
  const reason = hostFault(host, isBracketed) ?? hostTypo(host, isBracketed);
  if (reason !== null) throw new AddressError(text, reason);
}

export function parseAddress(text: string): HostAndPort {
  const trimmed = text.trim();
  const url = /^([a-z][a-z0-9+.-]*):\/\/([^/]*)/i.exec(trimmed);
  if (url !== null) throw new AddressError(text, `it is a URL; remove ${url[1]}://`);
  if (/:\d+\//.test(trimmed)) throw new AddressError(text, "a path follows the port");
  if (/:\d+(?:\s|;)+\S/.test(trimmed)) {
    throw new AddressError(text, "separate multiple addresses with commas");
  }
  const parts = splitAtPort(trimmed);
  if (parts === null) {
    const looksLikePort = /^:?\d+$/.test(trimmed);
    const port = /^(?:\[[^\]]*\]|[^:]*):([^:]+)$/.exec(trimmed)?.[1];
    const missing = port === undefined
      ? "the port is missing"
      : `the port "${port}" is not a number`;
    throw new AddressError(text, looksLikePort ? "the host is missing" : missing);
  }
  const { host, port, isBracketed } = parts;
  checkHost(text, host, isBracketed);
  if (port > PORT_MAX) throw new AddressError(text, `the port is above ${PORT_MAX}`);
  return { host, port };
}

/** True if the host means "all interfaces". Clients cannot connect to such an address. */
export function isWildcard(address: Address): boolean {
  const { host } = parseAddress(address);
  return host === "0.0.0.0" || /^[0:]+$/.test(host) || host === "*";
}

export function isLoopback(address: Address): boolean {
  return isLoopbackHost(parseAddress(address).host);
}

export function normalizeAddress(text: string): Address {
  return joinAddress(parseAddress(text));
}

/** Like `normalizeAddress`, but adds the default port if the text has no port. */
function addressWithDefaultPort(text: string): Address {
  const host = text.trim();
  const isHost = /^(?:\[[^\]]*\]|[\w.-]*[A-Za-z.][\w.-]*)$/.test(host);
  if (!isHost) return normalizeAddress(text);
  checkHost(text, host.replace(/^\[|\]$/g, ""), host.startsWith("["));
  return normalizeAddress(`${host}:${PORT_DEFAULT}`);
}

export function parseAddressList(text: string): Address[] {
  const addresses = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
  if (addresses.length === 0) {
    throw new UsageError("Cannot use an empty list of addresses", {
      fix: [`expected a comma-separated list of ${ADDRESS_FORMS}`],
    });
  }
  return [...new Set(addresses.map(addressWithDefaultPort))];
}

function hostError(text: string, reason: string): UsageError {
  return new UsageError(`Cannot use "${text}" as a host: ${reason}`, {
    fix: ["list the names and IP addresses that clients connect to, as in node-1.example,10.0.0.1"],
  });
}

/** Validates a host, and returns it in lower case without a port or IPv6 brackets. */
function parseHost(text: string): string {
  const isIpv6 = text.split(":").length > 2;
  const host = isIpv6
    ? text.replace(/^\[(.*)\](?::\d+)?$/, "$1").replace(/%.*/, "")
    : text.replace(/:\d+$/, "");
  if (isIpv6 ? !URL.canParse(`http://[${host}]`) : !/^(?:\*\.)?[\w-]+(?:\.[\w-]+)*$/.test(host)) {
    throw hostError(text, "it is neither a host name nor an IP address");
  }
  const url = `http://${host}`;
  if (/^[\d.]+$/.test(host) && (!URL.canParse(url) || new URL(url).hostname !== host)) {
    throw hostError(text, "it is not an IPv4 address");
  }
  if (/^(?:0\.0\.0\.0|[0:]+)$/.test(host)) throw hostError(text, "it is a wildcard address");
  return host.toLowerCase();
}

export function parseHostList(text: string): string[] {
  const hosts = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
  if (hosts.length === 0) throw hostError(text, "it is empty");
  return [...new Set(hosts.map(parseHost))];
}

/** One entry of `--peers`. */
export interface Peer {
  readonly id: NodeId;
  readonly address: Address;
}

function peersError(text: string, reason: string): UsageError {
  return new UsageError(`Cannot use "${text}" as --peers: ${reason}`, {
    fix: [
      "expected ID=HOST:PORT for every node, as in 1=10.0.0.1:7238,2=10.0.0.2:7238,3=10.0.0.3:7238",
    ],
  });
}

function parseNodeId(text: string): NodeId | null {
  const id = /^[0-9]{1,16}$/.test(text.trim()) ? Number(text) : 0;
  return id > 0 && Number.isSafeInteger(id) ? id : null;
}

export function parsePeers(text: string): Peer[] {
  const parts = text.split(",").map((part) => part.trim()).filter((part) => part !== "");
  if (parts.length === 0) throw peersError(text, "it is empty");
  if (parts.length > MEMBERS_MAX) {
    throw peersError(text, `it lists ${parts.length} nodes, but the maximum is ${MEMBERS_MAX}`);
  }
  const peers = parts.map((part): Peer => {
    const at = part.indexOf("=");
    const id = at < 0 ? null : parseNodeId(part.slice(0, at));
    if (id === null) throw peersError(text, `"${part}" does not begin with an id and "="`);
    return { id, address: addressWithDefaultPort(part.slice(at + 1)) };
  });
  const ids = new Set<NodeId>();
  const addresses = new Set<Address>();
  for (const { id, address } of peers) {
    if (ids.has(id)) throw peersError(text, `the id ${id} is listed twice`);
    if (addresses.has(address)) throw peersError(text, `the address ${address} is listed twice`);
    ids.add(id);
    addresses.add(address);
  }
  return peers.sort((a, b) => a.id - b.id);
}

/** Returns an IPv6 address without brackets and without a zone, or null for any other text. */
export function bareIpv6(text: string): string | null {
  const address = text.replace(/^\[(.*)\]$/, "$1").replace(/%.*/, "");
  return /^[\da-f:.]+$/i.test(address) && URL.canParse(`http://[${address}]`) ? address : null;
}
